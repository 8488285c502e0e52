#include "node/change_ring.hpp"

#include <algorithm>
#include <cstring>
#include <type_traits>
#include <utility>

#include "base/check.hpp"

namespace kvcluster::node {
namespace {

// A full ring evicts one chunk at a time.
constexpr std::size_t kMinChunks = 16;
constexpr std::size_t kMaxChunkBytes = std::size_t{1} << 20U;

// Extra capacity for the last change of a chunk, which may exceed the chunk size.
constexpr std::size_t kChunkSlackBytes = std::size_t{4} << 10U;

// The header has a fixed size for speed. It is written for every change, even without watchers.
struct ChangeHeader {
  std::uint64_t revision = 0;
  std::uint32_t key_bytes = 0;
  std::uint32_t value_bytes = 0;
  std::uint32_t kind = 0;
  std::uint32_t database = 0;
};
static_assert(std::has_unique_object_representations_v<ChangeHeader>);

struct Row {
  Index revision;
  kv::Change change;
  std::size_t end = 0;  // offset of the next row
};

// Returns nullopt if the row is truncated.
std::optional<Row> row_at(BytesView data, std::size_t offset) {
  ChangeHeader header;
  if (data.size() - offset < sizeof(ChangeHeader)) return std::nullopt;
  std::memcpy(&header, data.data() + offset, sizeof(ChangeHeader));
  const std::size_t key_offset = offset + sizeof(ChangeHeader);
  const std::size_t value_offset = key_offset + header.key_bytes;
  const std::size_t end = value_offset + header.value_bytes;
  if (end > data.size()) return std::nullopt;
  return Row{
      Index(header.revision),
      {static_cast<kv::ChangeKind>(header.kind), data.substr(key_offset, header.key_bytes),
       data.substr(value_offset, header.value_bytes), static_cast<kv::Database>(header.database)},
      end};
}

}  // namespace

ChangeRing::ChangeRing(std::size_t max_bytes)
    : max_bytes_(max_bytes), chunk_bytes_(std::min(max_bytes / kMinChunks, kMaxChunkBytes)) {}

void ChangeRing::changed(const kv::Change& change) {
  const Index current_revision = last_.next();
  if (current_revision < oldest_) return;  // part of this revision was already evicted
  if (max_bytes_ == 0) {
    oldest_ = current_revision.next();
    return;
  }
  if (chunks_.empty() || chunks_.back().data->size() >= chunk_bytes_) add_chunk();
  Chunk& chunk = chunks_.back();
  Bytes& data = *chunk.data;
  const ChangeHeader header{.revision = current_revision.value(),
                            .key_bytes = static_cast<std::uint32_t>(change.key.size()),
                            .value_bytes = static_cast<std::uint32_t>(change.value.size()),
                            .kind = static_cast<std::uint32_t>(change.kind),
                            .database = change.database};
  const std::size_t begin = data.size();
  const std::size_t row_bytes = sizeof(ChangeHeader) + change.key.size() + change.value.size();
  data.resize_and_overwrite(begin + row_bytes, [&](char* out, std::size_t /*capacity*/) {
    std::memcpy(out + begin, &header, sizeof(ChangeHeader));
    char* const key = out + begin + sizeof(ChangeHeader);
    change.value.copy(key + change.key.copy(key, change.key.size()), change.value.size());
    return begin + row_bytes;
  });
  chunk.last = current_revision;
  bytes_ += row_bytes;
  added_bytes_ += row_bytes;
  if (bytes_ > max_bytes_) evict(current_revision);
}

void ChangeRing::flushed() {
  restored(last_);
  oldest_ = last_.next().next();
}

void ChangeRing::applied(Index index) { last_ = index; }

void ChangeRing::restored(Index index) {
  chunks_.clear();
  bytes_ = 0;
  last_ = index;
  oldest_ = index.next();
}

kv::WatchHistory ChangeRing::save() {
  kv::WatchHistory saved{.oldest = oldest_, .last = last_, .rows = {}, .added_bytes = added_bytes_};
  for (Chunk& chunk : chunks_) {
    if (&chunk == &chunks_.back()) {
      saved.rows.push_back(Slice::copy_of(*chunk.data));
    } else {
      chunk.shared = true;
      saved.rows.emplace_back(chunk.data, *chunk.data);
    }
  }
  return saved;
}

void ChangeRing::load(const kv::WatchHistory& saved) {
  const Index applied_index = last_;
  if (max_bytes_ == 0 || saved.last < applied_index || saved.oldest > applied_index) return;
  oldest_ = saved.oldest;
  for (const Slice& rows : saved.rows) {
    for (std::size_t offset = 0; offset < rows.size();) {
      const std::optional<Row> row = row_at(rows.view(), offset);
      if (!row) return restored(applied_index);
      if (row->revision > applied_index) break;
      last_ = Index(row->revision.value() - 1);
      changed(row->change);
      offset = row->end;
    }
  }
  last_ = applied_index;
}

void ChangeRing::add_chunk() {
  Chunk& chunk = chunks_.emplace_back();
  chunk.id = next_chunk_++;
  chunk.data = spare_ ? std::exchange(spare_, nullptr) : std::make_shared<Bytes>();
  chunk.data->reserve(chunk_bytes_ + kChunkSlackBytes);
}

void ChangeRing::evict(Index current_revision) {
  while (bytes_ > max_bytes_ && chunks_.size() > 1) {
    Chunk& oldest = chunks_.front();
    oldest_ = std::max(oldest_, oldest.last.next());
    bytes_ -= oldest.data->size();
    if (!oldest.shared && oldest.data->capacity() <= 2 * (chunk_bytes_ + kChunkSlackBytes)) {
      oldest.data->clear();
      spare_ = std::move(oldest.data);
    }
    chunks_.pop_front();
  }
  if (bytes_ <= max_bytes_) return;
  chunks_.clear();  // a single change exceeds the limit
  bytes_ = 0;
  oldest_ = current_revision.next();
}

ChangeRing::Position ChangeRing::locate(const Cursor& cursor) const {
  if (chunks_.empty()) return {};
  const std::uint64_t first = chunks_.front().id;
  KV_CHECK(cursor.chunk < next_chunk_, "a cursor must belong to this ring");
  if (cursor.chunk >= first) return {static_cast<std::size_t>(cursor.chunk - first), cursor.offset};
  const auto found = std::ranges::lower_bound(chunks_, cursor.next, {}, &Chunk::last);
  return {static_cast<std::size_t>(found - chunks_.begin()), 0};
}

std::optional<Index> ChangeRing::read(Cursor& cursor, const Visitor& visitor) const {
  KV_CHECK(cursor.next >= oldest_, "cursor points to an evicted revision");
  std::optional<Index> found;
  Position position = locate(cursor);
  for (; position.chunk < chunks_.size(); ++position.chunk, position.offset = 0) {
    const BytesView data = *chunks_[position.chunk].data;
    while (position.offset < data.size()) {
      const std::optional<Row> row = row_at(data, position.offset);
      KV_CHECK(row.has_value(), "truncated row in the change ring");
      if (found && row->revision != *found) {
        cursor = {found->next(), chunks_[position.chunk].id, position.offset};
        return found;
      }
      position.offset = row->end;
      if (row->revision < cursor.next) continue;
      found = row->revision;
      visitor(row->change);
    }
  }
  cursor.next = std::max(cursor.next, last_.next());
  if (!chunks_.empty()) {
    cursor.chunk = chunks_.back().id;
    cursor.offset = chunks_.back().data->size();
  }
  if (found) cursor.next = found->next();
  return found;
}

}  // namespace kvcluster::node
