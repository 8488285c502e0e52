#include "kv/stream/stream.hpp"

#include <algorithm>
#include <utility>
#include <vector>

namespace kvcluster::kv {

Part ranks_of_ids(const Sequence& items, const Bytes& prefix, IdRange range) {
  const std::uint64_t first = items.rank_of(prefix + range.first.key());
  const Sequence::Place last = items.find(prefix + range.last.key());
  const std::uint64_t end = items.rank_of(last) + (last.found ? 1 : 0);
  return {.first = first, .count = end - std::min(first, end)};
}

void visit_ranks(const Sequence& items, Part ranks, const Sequence::Visitor& visitor) {
  if (ranks.count == 0) return;
  items.visit(Direction::kForward, ranks.first,
              [&](const Item& item) { return visitor(item) && --ranks.count > 0; });
}

// --- reading ---

Stream::Stream(const Keyspace& keyspace, const Slot& slot) : keyspace_(keyspace), key_(slot.key) {
  if (!slot.live) return;
  record_ = decode_stream(slot.record);
  if (slot.record.type == RecordType::kStream) legacy_ = decode_stream_head(slot.record.value);
}

std::uint64_t Stream::size() const { return legacy_ ? legacy_->length() : messages().size(); }

Part Stream::ranks(IdRange range) const {
  if (!legacy_) return ranks_of_ids(messages(), {}, range);
  if (range.first > record_.last_id) return {};
  const std::uint64_t from = range.first.ms + (range.first.sequence > 0 ? 1 : 0);
  const std::uint64_t first = std::max(legacy_->first, from);
  const std::uint64_t last = std::min(legacy_->last, range.last.ms);
  if (first > last) return {};
  return {.first = first - legacy_->first, .count = last - first + 1};
}

void Stream::visit(Part part, const Visitor& visitor) const {
  if (!legacy_) {
    visit_ranks(messages(), part, [&](const Item& item) {
      return visitor(StreamId::from_key(item.key), item.value);
    });
  } else if (part.count > 0) {
    const std::uint64_t first = legacy_->first + part.first;
    keyspace_.scan_elements(
        key_, first, first + part.count - 1,
        [&](std::uint64_t number, BytesView fields) { return visitor({.ms = number}, fields); });
  }
}

StreamId Stream::first_id() const {
  StreamId first;
  visit({.count = size()}, [&](StreamId id, BytesView /*fields*/) {
    first = id;
    return false;
  });
  return first;
}

std::optional<BytesView> Stream::fields_of(StreamId id) const {
  const Sequence::Place place = messages().find(id.key());
  return place.found ? std::optional(place.item.value) : std::nullopt;
}

// --- changing ---

ChangingStream::ChangingStream(const Writing& writing, const Slot& slot, RecordType type_if_new)
    : Stream(writing.keyspace, slot),
      writing_(writing),
      replaces_expired_(slot.stored && !slot.live) {
  if (slot.live || type_if_new != RecordType::kStream) return;
  legacy_ = StreamHead();
  record_.numbered = true;
}

void ChangingStream::begin_change() {
  if (std::exchange(replaces_expired_, false)) replace_all(writing_, key_);
  changed_ = true;
}

template <typename Edit>
void ChangingStream::edit(Bytes& stored, const Edit& apply) {
  begin_change();
  ChangingSequence items(writing_.keyspace, stored);
  apply(items);
  Bytes edited;
  items.encode(edited);
  stored = std::move(edited);
}

void ChangingStream::append(StreamId id, BytesView fields) {
  if (legacy_) {
    begin_change();
    writing_.keyspace.add_element(key_, ++legacy_->last, fields);
  } else {
    edit(record_.messages, [&](ChangingSequence& items) {
      items.insert(items.at(items.size()), {.key = id.key(), .value = fields});
    });
  }
  record_.last_id = id;
  ++record_.added;
}

void ChangingStream::erase_oldest(std::uint64_t count) {
  if (count == 0) return;
  if (legacy_) {
    begin_change();
    writing_.keyspace.erase_elements(key_, legacy_->first, legacy_->first + count);
    legacy_->first += count;
  } else {
    edit(record_.messages, [&](ChangingSequence& items) { items.erase(0, count); });
  }
}

bool ChangingStream::convert() {
  if (!legacy_) return true;
  if (!may_change(writing_.budget, size())) return false;
  std::vector<std::pair<Bytes, Bytes>> all;
  std::size_t bytes = 0;
  visit({.count = size()}, [&](StreamId id, BytesView fields) {
    bytes += all.emplace_back(id.key(), fields).second.size();
    return bytes <= Keyspace::kFewBytes;
  });
  // As many bytes as an entry may change use up its budget.
  writing_.budget.spend(bytes / (Keyspace::kFewBytes / ReplyBudget::kRecords));
  if (bytes > Keyspace::kFewBytes) return false;
  assign(items_of_pairs(all));
  legacy_.reset();  // the keyspace erases the elements when their record is replaced
  return true;
}

void ChangingStream::assign(std::span<const Item> all) {
  edit(record_.messages, [&](ChangingSequence& items) { items.assign_pages(all); });
}

bool ChangingStream::erase(StreamId id) {
  const Sequence::Place place = messages().find(id.key());
  if (!place.found) return false;
  const std::uint64_t rank = messages().rank_of(place);
  edit(record_.messages, [&](ChangingSequence& items) { items.erase(rank, 1); });
  record_.max_deleted_id = std::max(record_.max_deleted_id, id);
  return true;
}

void ChangingStream::set_counters(StreamId last_id, std::uint64_t added, StreamId max_deleted_id) {
  begin_change();
  record_.last_id = last_id;
  record_.added = added;
  record_.max_deleted_id = max_deleted_id;
}

void ChangingStream::put_group_item(const Item& item) {
  edit(record_.groups, [&](ChangingSequence& items) {
    const Sequence::Place place = items.find(item.key);
    if (place.found) {
      items.replace(place, item);
    } else {
      items.insert(place, item);
    }
  });
}

void ChangingStream::erase_group_items(Part part) {
  if (part.count == 0) return;
  edit(record_.groups, [&](ChangingSequence& items) { items.erase(part.first, part.count); });
}

void ChangingStream::save() {
  if (!std::exchange(changed_, false)) return;
  Bytes value;
  if (legacy_) {
    encode(*legacy_, value);
  } else {
    encode(record_, value);
  }
  const Slot slot = writing_.find(key_);
  writing_.keyspace.write(slot, {.type = legacy_ ? RecordType::kStream : RecordType::kPagedStream,
                                 .revision = writing_.index.value(),
                                 .expire_at_ms = slot.live ? slot.record.expire_at_ms : 0,
                                 .value = value});
}

}  // namespace kvcluster::kv
