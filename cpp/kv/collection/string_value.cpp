#include "kv/collection/string_value.hpp"

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "kv/big_endian.hpp"
#include "kv/collection/sequence.hpp"

namespace kvcluster::kv {
namespace {

// The key of the chunk that contains the byte at `offset`.
Bytes chunk_key(std::size_t offset) {
  constexpr std::size_t kKeyBytes = 3;
  static_assert(kMaxStringBytes / kStringChunkBytes < 1U << (8 * kKeyBytes));
  Bytes key;
  append_big_endian(offset / kStringChunkBytes, kKeyBytes, key);
  return key;
}

// Requires: count <= kStringChunkBytes.
BytesView zero_bytes(std::size_t count) {
  static constexpr std::array<char, kStringChunkBytes> kZeros{};
  return {kZeros.data(), count};
}

BytesView without_trailing_zeros(BytesView chunk) {
  if (chunk == zero_bytes(chunk.size())) return {};  // much faster than the search below
  return chunk.substr(0, chunk.find_last_not_of('\0') + 1);
}

// Like substr(), but `offset` may be past the end.
BytesView clamped_substr(BytesView bytes, std::size_t offset, std::size_t count) {
  return bytes.substr(std::min(offset, bytes.size()), count);
}

// Moves `pos` to the chunk with `key`, and returns its stored bytes. The next entry of the same
// leaf needs no search.
BytesView advance_to_chunk(const Sequence& chunks, BytesView key, Sequence::Position& pos) {
  ++pos.index;
  const bool is_next = pos.found && pos.index < pos.leaf.size() && pos.leaf.key(pos.index) == key;
  if (!is_next) pos = chunks.locate(key);
  return chunks.load(pos).value;
}

Bytes encode_chunks(std::size_t size, const MutableSequence& chunks) {
  Bytes value = encode(ChunkedString{.size = size});
  chunks.encode(value);
  return value;
}

// Requires: the write does not cross a chunk boundary.
void write_in_chunk(MutableSequence& chunks, std::size_t offset, BytesView bytes) {
  const Bytes key = chunk_key(offset);
  const Sequence::Position pos = chunks.find(key);
  const std::size_t start = offset % kStringChunkBytes;
  Bytes chunk(pos.item.value);
  chunk.resize(std::max(chunk.size(), start + bytes.size()));
  bytes.copy(&chunk[start], bytes.size());
  const Item item{.key = key, .value = without_trailing_zeros(chunk)};
  if (item.value == pos.item.value) return;
  if (item.value.empty()) {
    chunks.erase(pos);
  } else if (pos.found) {
    chunks.replace(pos, item);
  } else {
    chunks.insert(pos, item);
  }
}

}  // namespace

Bytes split_into_chunks(Keyspace& keyspace, BytesView bytes) {
  std::vector<std::pair<Bytes, BytesView>> items;
  for (std::size_t offset = 0; offset < bytes.size(); offset += kStringChunkBytes) {
    const BytesView chunk = without_trailing_zeros(bytes.substr(offset, kStringChunkBytes));
    if (!chunk.empty()) items.emplace_back(chunk_key(offset), chunk);
  }
  keyspace.meter().tick_bytes(bytes.size());
  MutableSequence chunks(keyspace, {});
  if (!items.empty()) chunks.assign_pages(items_from_pairs(items));
  return encode_chunks(bytes.size(), chunks);
}

void StringValue::visit(std::size_t offset, std::size_t count, Visitor visitor) const {
  if (offset >= size_) return;
  if (const auto bytes = inline_bytes()) {
    visitor(bytes->substr(offset, count));
    return;
  }
  const Sequence chunks(keyspace_, stored_);
  Sequence::Position pos;
  for (const std::size_t end = offset + std::min(count, size_ - offset); offset < end;) {
    const std::size_t start = offset % kStringChunkBytes;
    const std::size_t length = std::min(kStringChunkBytes - start, end - offset);
    keyspace_.meter().tick_bytes(length);  // a hole needs no table access
    const BytesView chunk = advance_to_chunk(chunks, chunk_key(offset), pos);
    const BytesView piece = clamped_substr(chunk, start, length);
    if (!visitor(piece) || !visitor(zero_bytes(length - piece.size()))) return;
    offset += length;
  }
}

Bytes StringValue::read(std::size_t offset, std::size_t count) const {
  count = std::min(count, size_ - std::min(offset, size_));
  keyspace_.meter().charge(count);
  Bytes bytes;
  bytes.reserve(count);
  visit(offset, count, [&](BytesView piece) {
    bytes += piece;
    return true;
  });
  return bytes;
}

bool StringValue::equals(BytesView other) const {
  if (other.size() != size_) return false;
  visit(0, size_, [&other](BytesView piece) {
    if (!other.starts_with(piece)) return false;
    other.remove_prefix(piece.size());
    return true;
  });
  return other.empty();
}

Reply StringValue::reply() const {
  if (const auto bytes = inline_bytes()) return keyspace_.meter().bulk(*bytes);
  return {BulkString{read()}};
}

Reply string_reply(const Keyspace& keyspace, const KeyLookup& lookup) {
  if (!lookup.live) return Reply::nil();
  if (is_wrong_type(lookup)) return wrong_type();
  return StringValue(keyspace, lookup.record).reply();
}

StringEditor::StringEditor(const WriteContext& context, const KeyLookup& lookup)
    : StringEditor(context, lookup.key) {
  if (!lookup.live) return;
  is_new_ = false;
  expire_at_ms_ = lookup.record.expire_at_ms;
  type_ = lookup.record.type;
  stored_ = lookup.record.value;
}

bool StringEditor::extend(std::size_t size) {
  if (size <= value().size()) return false;
  if (size <= kMaxInlineStringBytes) {
    stored_.resize(size);
    return true;
  }
  if (type_ == RecordType::kString) stored_ = split_into_chunks(context_.keyspace, stored_);
  type_ = RecordType::kChunkedString;
  stored_ = encode(ChunkedString{.size = size, .chunks = decode_chunked_string(stored_).chunks});
  return true;
}

void StringEditor::write(std::size_t offset, BytesView bytes) {
  context_.meter().tick_bytes(bytes.size());
  extend(offset + bytes.size());
  if (type_ == RecordType::kString) {
    bytes.copy(&stored_[offset], bytes.size());
    return;
  }
  const ChunkedString string = decode_chunked_string(stored_);
  MutableSequence chunks(context_.keyspace, string.chunks);
  while (!bytes.empty()) {
    const BytesView piece = bytes.substr(0, kStringChunkBytes - offset % kStringChunkBytes);
    write_in_chunk(chunks, offset, piece);
    offset += piece.size();
    bytes.remove_prefix(piece.size());
  }
  stored_ = encode_chunks(string.size, chunks);
}

void StringEditor::store() {
  context_.keyspace.write(context_.find(key_), record(), std::exchange(is_new_, false));
}

Record StringEditor::record() const {
  return {.type = type_,
          .revision = context_.index.value(),
          .expire_at_ms = expire_at_ms_,
          .value = stored_};
}

void put_string(const WriteContext& context, const KeyLookup& lookup, BytesView value,
                WallMillis expire_at_ms) {
  Record record{.type = RecordType::kString,
                .revision = context.index.value(),
                .expire_at_ms = expire_at_ms,
                .value = value};
  if (record.is_expired(context.now)) {
    context.keyspace.erase(lookup);
  } else if (value.size() <= kMaxInlineStringBytes) [[likely]] {
    context.keyspace.write(lookup, record);
  } else {
    const Bytes chunks =
        split_into_chunks(context.keyspace, value);  // invalidates the lookup's views
    record.type = RecordType::kChunkedString;
    record.value = chunks;
    context.keyspace.write(context.find(lookup.key), record, /*is_new_collection=*/true);
  }
}

}  // namespace kvcluster::kv
