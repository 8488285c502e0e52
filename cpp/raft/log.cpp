#include "raft/log.hpp"

#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"

namespace kvcluster::raft {
namespace {

constexpr std::size_t kMaxChunkBytes = 64U << 10U;
constexpr std::size_t kMinCachedChunks = 16;
// At most an eighth of a buffer is unused.
constexpr std::size_t kWasteDivisor = 8;

// Returns `payload`, copied if necessary so that it does not pin a much larger buffer.
Slice copy_if_wasteful(const Slice& payload) {
  const std::size_t waste = payload.owner()->size() - payload.size();
  return waste <= payload.size() / kWasteDivisor ? payload : Slice::copy_of(payload.view());
}

}  // namespace

Entry Log::Chunk::at(Index index) const {
  const std::size_t i = index.value() - first.value();
  const BytesView payload = BytesView(*buffer).substr(offsets[i], offsets[i + 1] - offsets[i]);
  return {term, index, kind, Slice(buffer, payload)};
}

std::uint64_t Log::Chunk::bytes_through(Index index) const {
  const std::size_t count = index.next().value() - first.value();
  if (buffer) return begin_bytes + (offsets[count] - offsets[0]) + count * kEntryOverheadBytes;
  return begin_bytes + (end_bytes - begin_bytes) * count / (last.next().value() - first.value());
}

Log::Log(EntryId base, std::vector<Entry> entries, const LogCacheOptions& cache)
    : cache_(cache),
      chunk_bytes_(std::min(kMaxChunkBytes, cache.max_bytes / kMinCachedChunks)),
      base_(base) {
  // Releases the source buffers while copying, so that the log is not in memory twice.
  for (Entry& entry : entries) append(std::exchange(entry, {}));
}

EntryId Log::last() const {
  if (!chunks_.empty()) return {chunks_.back().term, chunks_.back().last};
  if (mutated(Mutant::kTermZeroAfterCompaction)) return {Term(0), base_.index};
  return base_;
}

const Log::Chunk& Log::chunk_of(Index index) const {
  KV_CHECK(index > base_.index && index <= last_index(), "log index out of range");
  if (index >= chunks_.back().first) return chunks_.back();
  return *std::ranges::lower_bound(chunks_, index, {}, &Chunk::last);
}

std::optional<Term> Log::term_at(Index index) const {
  if (index == base_.index) return base_.term;
  if (index < base_.index || index > last_index()) return std::nullopt;
  return chunk_of(index).term;
}

std::optional<EntryId> Log::largest_at_most(EntryId limit) const {
  if (limit.index < base_.index || limit.term < base_.term) return std::nullopt;
  const auto above = std::ranges::upper_bound(chunks_, limit.term, {}, &Chunk::term);
  const Index boundary = above == chunks_.end() ? last_index() : above->first.prev();
  const Index index = std::min(limit.index, boundary);
  return EntryId{*term_at(index), index};
}

std::optional<Entry> Log::at(Index index) const {
  const Chunk& chunk = chunk_of(index);
  return chunk.buffer ? chunk.at(index) : read_evicted({chunk.term, index});
}

void Log::copy(Index first, Index last, std::vector<Entry>& out) const {
  if (last < first) return;
  out.reserve(out.size() + (last.next().value() - first.value()));
  const Chunk* chunk = &chunk_of(first);
  for (Index index = first; index <= last; index = index.next()) {
    if (index > chunk->last) chunk = &chunk_of(index);
    auto entry = chunk->buffer ? chunk->at(index) : read_evicted({chunk->term, index});
    if (!entry) return;
    out.push_back(*std::move(entry));
  }
}

// By log matching (dissertation, 3.5), a stored entry with the same id is the same entry.
std::optional<Entry> Log::read_evicted(EntryId id) const {
  const auto is_next = [&] { return !read_ahead_.empty() && read_ahead_.back().id() == id; };
  if (!is_next()) {
    read_ahead_ = cache_.reader->read(id.index);
    std::ranges::reverse(read_ahead_);
    if (!is_next()) return std::nullopt;
  }
  Entry entry = std::move(read_ahead_.back());
  read_ahead_.pop_back();
  return entry;
}

std::uint64_t Log::bytes_through(Index index) const {
  // The base's size must be interpolated like that of the other entries in its chunk.
  if (index == base_.index) return chunks_.empty() ? 0 : chunks_.front().bytes_through(index);
  return chunk_of(index).bytes_through(index);
}

std::size_t Log::bytes_between(Index after, Index last) const {
  return bytes_through(last) - bytes_through(after);
}

Index Log::first_reaching(std::uint64_t bytes) const {
  if (bytes <= bytes_through(base_.index)) return base_.index;
  if (bytes > bytes_through(last_index())) return last_index().next();
  const Chunk& chunk = *std::ranges::lower_bound(chunks_, bytes, {}, &Chunk::end_bytes);
  Index index = chunk.first;
  while (chunk.bytes_through(index) < bytes) index = index.next();
  return index;
}

Index Log::last_within(Index first, std::size_t max_bytes) const {
  return std::max(first, first_reaching(bytes_through(first.prev()) + max_bytes + 1).prev());
}

Index Log::last_before(std::size_t max_bytes, Index last) const {
  const std::uint64_t through = bytes_through(last);
  return first_reaching(through - std::min<std::uint64_t>(through, max_bytes));
}

std::size_t Log::memory_bytes() const {
  if (evicted_chunks_ == chunks_.size()) return 0;
  return chunks_.back().end_bytes - chunks_[evicted_chunks_].begin_bytes;
}

// Small payloads are packed into a shared buffer. A large one has a buffer of its own.
Slice Log::store(const Slice& payload) {
  if (payload.size() > chunk_bytes_ / kWasteDivisor) return copy_if_wasteful(payload);
  if (!open_buffer_ || open_buffer_->size() + payload.size() > chunk_bytes_) {
    open_buffer_ = std::make_shared<Bytes>();
    open_buffer_->reserve(chunk_bytes_);
  }
  const std::size_t offset = open_buffer_->size();
  open_buffer_->append(payload.view());
  return {open_buffer_, BytesView(*open_buffer_).substr(offset)};
}

void Log::append(const Entry& entry) {
  const EntryId before = last();
  KV_CHECK(entry.index == before.index.next(), "log indices must be consecutive");
  KV_CHECK(entry.term >= before.term, "entry terms must not decrease");
  const Slice stored = store(entry.payload);
  const auto offset = static_cast<std::uint32_t>(stored.view().data() - stored.owner()->data());
  const auto continues = [&](const Chunk& chunk) {
    return chunk.term == entry.term && chunk.kind == entry.kind && chunk.buffer == stored.owner() &&
           chunk.offsets.back() == offset;
  };
  if (chunks_.empty() || !continues(chunks_.back())) {
    const std::uint64_t bytes = bytes_through(before.index);
    chunks_.push_back(
        {entry.term, entry.kind, entry.index, entry.index, bytes, bytes, stored.owner(), {offset}});
  }
  Chunk& chunk = chunks_.back();
  chunk.last = entry.index;
  chunk.end_bytes += stored.size() + kEntryOverheadBytes;
  chunk.offsets.push_back(offset + static_cast<std::uint32_t>(stored.size()));
}

void Log::truncate(Index from) {
  KV_CHECK(from > base_.index, "cannot truncate a compacted entry");
  if (from > last_index()) return;
  KV_CHECK(chunk_of(from).buffer != nullptr, "cannot truncate an applied entry");
  if (from == base_.index.next()) return reset(base_);
  while (chunks_.back().first >= from) chunks_.pop_back();
  Chunk& chunk = chunks_.back();
  if (chunk.last < from) return;
  chunk.last = from.prev();
  chunk.end_bytes = chunk.bytes_through(chunk.last);
  chunk.offsets.resize(from.value() - chunk.first.value() + 1);
}

void Log::compact(Index index) {
  base_ = {*term_at(index), index};
  while (!chunks_.empty() && chunks_.front().last <= index) {
    chunks_.pop_front();
    if (evicted_chunks_ > 0) --evicted_chunks_;
  }
}

void Log::evict(Index last) {
  if (cache_.reader == nullptr) return;
  const std::uint64_t through = bytes_through(last);
  for (; evicted_chunks_ < chunks_.size(); ++evicted_chunks_) {
    Chunk& chunk = chunks_[evicted_chunks_];
    if (chunk.last > last || through - chunk.begin_bytes <= cache_.max_bytes) return;
    chunk.buffer.reset();
    chunk.offsets = std::vector<std::uint32_t>();
  }
}

void Log::reset(EntryId base) {
  chunks_.clear();
  evicted_chunks_ = 0;
  base_ = base;
}

}  // namespace kvcluster::raft
