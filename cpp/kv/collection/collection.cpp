#include "kv/collection/collection.hpp"

#include <algorithm>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "kv/collection/sequence.hpp"
#include "kv/operation.hpp"
#include "kv/stream/stream_record.hpp"

namespace kvcluster::kv {
namespace {

// A stream is two sequences. Each is stored as a list is.
Record part_of_stream(BytesView sequence) { return {.type = RecordType::kList, .value = sequence}; }

RootPages pages_of_stream(const StreamRecord& stream) {
  RootPages pages = pages_of(part_of_stream(stream.messages));
  for (const std::uint64_t page : pages_of(part_of_stream(stream.groups))) pages.push_back(page);
  return pages;
}

Bytes copy_of_stream(const Writing& writing, StreamRecord stream) {
  stream.messages = copy_of_collection(writing, part_of_stream(stream.messages));
  stream.groups = copy_of_collection(writing, part_of_stream(stream.groups));
  Bytes value;
  encode(stream, value);
  return value;
}

constexpr std::uint64_t kCopiedBytesOfARecord = ReplyBudget::kReplyBytes / ReplyBudget::kRecords;

Sequence row_below(const Keyspace& keyspace, std::uint64_t root) {
  const Page page = keyspace.pages().get(root);
  return {keyspace, page.items(0, page.size()), root};
}

struct Measured {
  std::uint64_t items = 0;
  std::uint64_t bytes = 0;
};

// It stops once there are more bytes than any command may copy.
Measured measure(const Sequence& items, Part part) {
  Measured seen;
  items.visit(Direction::kForward, part.first, [&](const Item& item) {
    seen.bytes += encoded_bytes(item);
    return ++seen.items < part.count && seen.bytes <= ReplyBudget::kReplyBytes;
  });
  return seen;
}

}  // namespace

RootPages pages_of(const Record& record) {
  if (!is_collection(record.type) || record.value.empty()) return {};
  if (is_stream(record.type)) return pages_of_stream(decode_stream(record));
  Decoder in(record.value);
  in.varint();
  const std::uint64_t root = in.varint();
  if (root == 0) return {};
  const std::uint64_t scores = record.type == RecordType::kSortedSet ? in.varint() : 0;
  if (name_hash_in(record.value) == NameHash::kSipHash) in.u8();
  KV_CHECK(in.finished(), "a stored collection is damaged");
  return scores == 0 ? RootPages{root} : RootPages{root, scores};
}

std::uint64_t items_of(const Record& record) {
  if (!is_stream(record.type)) return record.value.empty() ? 0 : Decoder(record.value).varint();
  const StreamRecord stream = decode_stream(record);
  return items_of(part_of_stream(stream.messages)) + items_of(part_of_stream(stream.groups));
}

bool is_other_type(const Slot& slot, RecordType wanted) {
  return slot.live && slot.record.type != wanted;
}

BytesView collection_in(const Slot& slot) { return slot.live ? slot.record.value : BytesView(); }

Slot slot_to_change(const Writing& writing, BytesView key) {
  Slot slot = writing.find(key);
  if (slot.stored && !slot.live) {
    writing.keyspace.erase(slot);
    slot = writing.find(key);
  }
  return slot;
}

Bytes& scratch_of(const Writing& writing) {
  Bytes& scratch = writing.keyspace.pages().scratch();
  scratch.clear();
  return scratch;
}

void store(const Writing& writing, BytesView key, RecordType type, std::uint64_t items,
           BytesView value) {
  const Slot slot = writing.find(key);  // the pages have changed since it was found before
  if (items == 0) {
    writing.keyspace.erase(slot, true);
    return;
  }
  writing.keyspace.write(slot, {.type = type,
                                .revision = writing.index.value(),
                                .expire_at_ms = slot.live ? slot.record.expire_at_ms : 0,
                                .value = value});
}

void replace_all(const Writing& writing, BytesView key) {
  writing.keyspace.erase(writing.find(key));
}

Bytes copy_of_collection(const Writing& writing, const Record& record) {
  const RootPages pages = pages_of(record);
  if (pages.empty()) return Bytes(record.value);
  if (is_stream(record.type)) return copy_of_stream(writing, decode_stream(record));
  Bytes value;
  Encoder encoder(value);
  encoder.varint(items_of(record));
  for (const std::uint64_t page : pages) {
    encoder.varint(ChangingSequence::copy(writing.keyspace, page));
  }
  append_name_hash(name_hash_in(record.value), value);
  return value;
}

Part part_of(std::int64_t first, std::int64_t last, std::uint64_t size) {
  const auto length = static_cast<std::int64_t>(size);
  if (first < 0) first = std::max<std::int64_t>(first + length, 0);
  if (last < 0) last += length;
  last = std::min(last, length - 1);
  if (first > last) return {};
  return {.first = static_cast<std::uint64_t>(first),
          .count = static_cast<std::uint64_t>(last - first + 1)};
}

bool may_look_at(ReplyBudget& budget, std::uint64_t items) {
  constexpr std::uint64_t kItemsOfARecord = 4;
  return items / kItemsOfARecord < ReplyBudget::kRecords &&
         budget.look(static_cast<std::size_t>(items / kItemsOfARecord));
}

bool may_change(ReplyBudget& budget, std::uint64_t items) {
  constexpr std::uint64_t kRecordsOfAnItem = 5;
  return items < ReplyBudget::kRecords / kRecordsOfAnItem &&
         budget.look(static_cast<std::size_t>(items * kRecordsOfAnItem));
}

bool may_copy(ReplyBudget& budget, const Sequence& items, Part part, std::uint64_t times) {
  if (part.count * times == 0) return true;
  if (part.count * times == 1) {  // a short one is free, whatever its entry has done before
    const Keyspace& keyspace = items.keyspace();
    const bool all_are_short =
        keyspace.longest_value() + sizeof(std::uint16_t) < kCopiedBytesOfARecord;
    if (keyspace.level() < kLongValuesLevel || all_are_short) return true;
    const std::uint64_t records = encoded_bytes(items.at(part.first).item) / kCopiedBytesOfARecord;
    return records == 0 || budget.look(records);
  }
  if (!budget.look(0)) return false;
  const Measured seen = measure(items, part);
  const std::uint64_t records = seen.bytes * times / kCopiedBytesOfARecord;
  budget.spend(std::min<std::uint64_t>(records, ReplyBudget::kRecords));
  return records <= ReplyBudget::kRecords;
}

bool may_copy(const Writing& writing, const Record& record) {
  return may_change(writing.budget, items_of(record) / kItemsBuiltAsOne) &&
         std::ranges::all_of(pages_of(record), [&](std::uint64_t root) {
           const Sequence row = row_below(writing.keyspace, root);
           return may_copy(writing.budget, row, {.count = row.size()});
         });
}

std::uint64_t bytes_in_pages(const Keyspace& keyspace, const Record& record,
                             std::uint64_t samples) {
  std::uint64_t bytes = 0;
  for (const std::uint64_t root : pages_of(record)) {
    const Sequence row = row_below(keyspace, root);
    const Measured seen = measure(row, {.count = samples});
    if (seen.items > 0) bytes += seen.bytes / seen.items * row.size();
  }
  return bytes;
}

}  // namespace kvcluster::kv
