#include "kv/stream/stream.hpp"

#include <algorithm>
#include <utility>
#include <vector>

namespace kvcluster::kv {

Part ranks_of_ids(const Sequence& items, const Bytes& prefix, IdRange range) {
  const std::uint64_t first = items.rank_of(prefix + range.first.key());
  const Sequence::Place last = items.locate(prefix + range.last.key());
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
  if (slot.live) record_ = decode_stream(slot.record);
}

std::uint64_t Stream::size() const { return messages().size(); }

Part Stream::ranks(IdRange range) const { return ranks_of_ids(messages(), {}, range); }

void Stream::visit(Part part, const Visitor& visitor) const {
  visit_ranks(messages(), part,
              [&](const Item& item) { return visitor(StreamId::from_key(item.key), item.value); });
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

ChangingStream::ChangingStream(const Writing& writing, const Slot& slot)
    : Stream(writing.keyspace, slot),
      writing_(writing),
      replaces_expired_(slot.stored && !slot.live) {}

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
  edit(record_.messages, [&](ChangingSequence& items) {
    items.insert(items.locate_rank(items.size()), {.key = id.key(), .value = fields});
  });
  record_.last_id = id;
  ++record_.added;
}

void ChangingStream::erase_oldest(std::uint64_t count) {
  if (count == 0) return;
  edit(record_.messages, [&](ChangingSequence& items) { items.erase(0, count); });
}

void ChangingStream::assign(std::span<const Item> all) {
  edit(record_.messages, [&](ChangingSequence& items) { items.assign_pages(all); });
}

bool ChangingStream::erase(StreamId id) {
  const Sequence::Place place = messages().locate(id.key());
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
  edit(record_.groups, [&](ChangingSequence& items) { items.put(items.locate(item.key), item); });
}

void ChangingStream::erase_group_item(BytesView key) {
  edit(record_.groups, [&](ChangingSequence& items) {
    if (const Sequence::Place place = items.locate(key); place.found) items.erase(place);
  });
}

void ChangingStream::erase_group_items(Part part) {
  if (part.count == 0) return;
  edit(record_.groups, [&](ChangingSequence& items) { items.erase(part.first, part.count); });
}

void ChangingStream::save() {
  if (!std::exchange(changed_, false)) return;
  Bytes value;
  encode(record_, value);
  const Slot slot = writing_.find(key_);
  writing_.keyspace.write(slot, {.type = RecordType::kStream,
                                 .revision = writing_.index.value(),
                                 .expire_at_ms = slot.live ? slot.record.expire_at_ms : 0,
                                 .value = value});
}

}  // namespace kvcluster::kv
