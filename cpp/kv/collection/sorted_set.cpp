#include "kv/collection/sorted_set.hpp"

#include <algorithm>

#include "base/codec.hpp"
#include "kv/collection/collection.hpp"

namespace kvcluster::kv {

std::uint64_t dictionary_page(BytesView stored) {
  const RootPages pages = pages_of({.type = RecordType::kSortedSet, .value = stored});
  return pages.empty() ? 0 : pages.back();
}

void ChangingSortedSet::encode(Bytes& out) const {
  if (order_.root() == 0) return order_.encode(out);
  Encoder encoder(out);
  for (const std::uint64_t number : {size(), order_.root(), scores_.root()}) encoder.varint(number);
  append_name_hash(scores_.name_hash(), out);
}

void ChangingSortedSet::add_dictionary() {
  std::vector<std::pair<Bytes, Bytes>> copies;
  order_.visit(Direction::kForward, 0, [&](const Item& item) {
    copies.emplace_back(scored(item).member, item.key.substr(0, sizeof(double)));
    return true;
  });
  const std::vector<Item> items = items_of_pairs(copies);
  assign_names(scores_, items, true);
}

void ChangingSortedSet::set(BytesView member, double score, const Member& old) {
  if (old.score == score) return;
  const bool was_short = order_.root() == 0;
  if (old.place.found) scores_.replace(old.place, {Bytes(old.place.item.key), score_key(score)});
  const Bytes key = score_key(score).append(member);
  // First the new one, so that the set is never empty.
  order_.insert(order_.find(key), {key, {}});
  if (old.score) order_.erase(order_.find(score_key(*old.score).append(member)));
  if (order_.root() == 0) return;
  if (was_short) {
    add_dictionary();
  } else if (!old.score) {
    set_name(scores_, member, score_key(score));
  }
}

void ChangingSortedSet::erase(BytesView member, double score) {
  if (order_.root() != 0) erase_name(scores_, member);
  order_.erase(order_.find(score_key(score).append(member)));
}

void ChangingSortedSet::erase_ranks(std::uint64_t first, std::uint64_t count) {
  if (order_.root() != 0 && count == size()) {
    scores_.erase(0, count);
  } else if (order_.root() != 0) {
    std::vector<Bytes> members;
    members.reserve(count);
    order_.visit(Direction::kForward, first, [&](const Item& item) {
      members.emplace_back(scored(item).member);
      return members.size() < count;
    });
    for (const Bytes& member : members) erase_name(scores_, member);
  }
  order_.erase(first, count);
}

void ChangingSortedSet::assign(std::span<const Scored> members) {
  erase_ranks(0, size());
  std::vector<Bytes> keys;
  keys.reserve(members.size());
  for (const Scored& each : members) keys.push_back(score_key(each.score).append(each.member));
  std::ranges::sort(keys);
  std::size_t bytes = Page::kHeadBytes;
  std::vector<Item> items;
  items.reserve(keys.size());
  for (const Bytes& key : keys) bytes += encoded_bytes(items.emplace_back(key, BytesView()));
  if (bytes > Sequence::kOwnPageBytes) {
    order_.assign_pages(items);
    return add_dictionary();
  }
  for (const Item& item : items) order_.insert(order_.at(order_.size()), item);
}

Reply store_members(const Writing& writing, BytesView key, std::span<const Scored> members) {
  replace_all(writing, key);
  if (members.empty()) return Reply::integer(0);
  ChangingSortedSet set(writing.keyspace, {});
  set.assign(members);
  store(writing, key, RecordType::kSortedSet, set);
  return Reply::integer(std::ssize(members));
}

}  // namespace kvcluster::kv
