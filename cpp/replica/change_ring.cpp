#include "replica/change_ring.hpp"

#include <algorithm>
#include <cstring>
#include <type_traits>
#include <utility>

#include "base/check.hpp"

namespace kvcluster::replica {
namespace {

// So much goes at once when the ring is full.
constexpr std::size_t kChunks = 16;
constexpr std::size_t kLargestChunk = std::size_t{1} << 20U;

// What is beyond the size at which a chunk is full.
constexpr std::size_t kUsualChangeBytes = std::size_t{4} << 10U;

// Of a change, as it lies in a chunk: of one size, because it is written for every write of a node,
// watched or not.
struct Head {
  std::uint64_t revision = 0;
  std::uint32_t key_bytes = 0;
  std::uint32_t value_bytes = 0;
  std::uint32_t kind = 0;
  std::uint32_t database = 0;
};
static_assert(std::has_unique_object_representations_v<Head>);

struct Row {
  Index revision;
  kv::Change change;
  std::size_t end = 0;  // where the next one begins
};

// nullopt: cut off.
std::optional<Row> row_at(BytesView data, std::size_t offset) {
  Head head;
  if (data.size() - offset < sizeof(Head)) return std::nullopt;
  std::memcpy(&head, data.data() + offset, sizeof(Head));
  const std::size_t key_at = offset + sizeof(Head);
  const std::size_t value_at = key_at + head.key_bytes;
  const std::size_t end = value_at + head.value_bytes;
  if (end > data.size()) return std::nullopt;
  return Row{Index(head.revision),
             {static_cast<kv::ChangeKind>(head.kind), data.substr(key_at, head.key_bytes),
              data.substr(value_at, head.value_bytes), static_cast<kv::Database>(head.database)},
             end};
}

}  // namespace

ChangeRing::ChangeRing(std::size_t max_bytes)
    : max_bytes_(max_bytes), chunk_bytes_(std::min(max_bytes / kChunks, kLargestChunk)) {}

void ChangeRing::changed(const kv::Change& change) {
  const Index open = last_.next();
  if (open < oldest_) return;  // what came before it in this revision is gone already
  if (max_bytes_ == 0) {
    oldest_ = open.next();
    return;
  }
  if (chunks_.empty() || chunks_.back().data->size() >= chunk_bytes_) add_chunk();
  Chunk& chunk = chunks_.back();
  Bytes& data = *chunk.data;
  const Head head{.revision = open.value(),
                  .key_bytes = static_cast<std::uint32_t>(change.key.size()),
                  .value_bytes = static_cast<std::uint32_t>(change.value.size()),
                  .kind = static_cast<std::uint32_t>(change.kind),
                  .database = change.database};
  const std::size_t begin = data.size();
  const std::size_t row_bytes = sizeof(Head) + change.key.size() + change.value.size();
  data.resize_and_overwrite(begin + row_bytes, [&](char* to, std::size_t /*room*/) {
    std::memcpy(to + begin, &head, sizeof(Head));
    char* const key = to + begin + sizeof(Head);
    change.value.copy(key + change.key.copy(key, change.key.size()), change.value.size());
    return begin + row_bytes;
  });
  chunk.last = open;
  bytes_ += row_bytes;
  if (bytes_ > max_bytes_) evict(open);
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

kv::KeptChanges ChangeRing::keep() {
  kv::KeptChanges kept{.oldest = oldest_, .last = last_, .rows = {}};
  for (Chunk& chunk : chunks_) {
    if (&chunk == &chunks_.back()) {
      kept.rows.push_back(Slice::copy_of(*chunk.data));
    } else {
      chunk.lent = true;
      kept.rows.emplace_back(chunk.data, *chunk.data);
    }
  }
  return kept;
}

void ChangeRing::refill(const kv::KeptChanges& kept) {
  const Index stand = last_;
  if (max_bytes_ == 0 || kept.last < stand || kept.oldest > stand) return;
  oldest_ = kept.oldest;
  for (const Slice& rows : kept.rows) {
    for (std::size_t offset = 0; offset < rows.size();) {
      const std::optional<Row> row = row_at(rows.view(), offset);
      if (!row) return restored(stand);
      if (row->revision > stand) break;
      last_ = Index(row->revision.value() - 1);
      changed(row->change);
      offset = row->end;
    }
  }
  last_ = stand;
}

void ChangeRing::add_chunk() {
  Chunk& chunk = chunks_.emplace_back();
  chunk.id = next_chunk_++;
  chunk.data = spare_ ? std::exchange(spare_, nullptr) : std::make_shared<Bytes>();
  chunk.data->reserve(chunk_bytes_ + kUsualChangeBytes);
}

void ChangeRing::evict(Index open) {
  while (bytes_ > max_bytes_ && chunks_.size() > 1) {
    Chunk& oldest = chunks_.front();
    oldest_ = std::max(oldest_, oldest.last.next());
    bytes_ -= oldest.data->size();
    if (!oldest.lent && oldest.data->capacity() <= 2 * (chunk_bytes_ + kUsualChangeBytes)) {
      oldest.data->clear();
      spare_ = std::move(oldest.data);
    }
    chunks_.pop_front();
  }
  if (bytes_ <= max_bytes_) return;
  chunks_.clear();  // one change alone is larger than the bound
  bytes_ = 0;
  oldest_ = open.next();
}

ChangeRing::Place ChangeRing::place_of(const Cursor& cursor) const {
  if (chunks_.empty()) return {};
  const std::uint64_t first = chunks_.front().id;
  if (cursor.chunk >= first && cursor.chunk - first < chunks_.size()) {
    return {static_cast<std::size_t>(cursor.chunk - first), cursor.offset};
  }
  const auto found = std::ranges::lower_bound(chunks_, cursor.next, {}, &Chunk::last);
  return {static_cast<std::size_t>(found - chunks_.begin()), 0};
}

std::optional<Index> ChangeRing::read(Cursor& cursor, const Visitor& visitor) const {
  KV_CHECK(cursor.next >= oldest_, "what is read is there");
  std::optional<Index> found;
  Place place = place_of(cursor);
  for (; place.chunk < chunks_.size(); ++place.chunk, place.offset = 0) {
    const BytesView data = *chunks_[place.chunk].data;
    while (place.offset < data.size()) {
      const std::optional<Row> row = row_at(data, place.offset);
      KV_CHECK(row.has_value(), "rows are written whole");
      if (found && row->revision != *found) {
        cursor = {found->next(), chunks_[place.chunk].id, place.offset};
        return found;
      }
      place.offset = row->end;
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

}  // namespace kvcluster::replica
