#include "kv/collection/sorted_set.hpp"

#include "base/codec.hpp"
#include "base/digest.hpp"
#include "kv/collection/collection.hpp"
#include "kv/collection/item_buffer.hpp"

namespace kvcluster::kv {
namespace {

bool member_overflows(BytesView member) {
  return sizeof(double) + member.size() > kMaxInlineKeyBytes;
}

Bytes dictionary_value(double score, Overflow member = {}) {
  Bytes value = score_key(score);
  if (member) Encoder(value).u64(member.page);
  return value;
}

}  // namespace

Bytes dictionary_key(const Keyspace& keyspace, BytesView member) {
  if (!member_overflows(member)) return hashed_name(keyspace, member);
  keyspace.meter().tick_bytes(member.size());
  Bytes key = hashed_name(keyspace, blake2b_256(member).view());
  key[0] ^= 1;  // avoids a collision with a short member that equals the digest
  return key;
}

ScoredMember decode_dictionary_entry(const Keyspace& keyspace, BytesView name, BytesView value) {
  if (value.size() > sizeof(double)) {
    const BytesView key = read_overflow(keyspace, Decoder(value.substr(sizeof(double))).u64());
    return decode_scored_member({key, {}});
  }
  return {.member = name, .score = decode_score(value)};
}

std::uint64_t dictionary_page(BytesView stored) {
  const RootPages pages = root_pages_of({.type = RecordType::kSortedSet, .value = stored});
  return pages.empty() ? 0 : pages.back();
}

void MutableSortedSet::encode(Bytes& out) const {
  if (order_.root() == 0) return order_.encode(out);
  Encoder encoder(out);
  for (const std::uint64_t number : {size(), order_.root(), scores_.root()}) encoder.varint(number);
}

void MutableSortedSet::rebuild_dictionary() {
  if (order_.root() == 0) return scores_.erase(0, scores_.size());
  const Keyspace& keyspace = order_.keyspace();
  ItemBuffer names(keyspace.meter(), size());
  order_.for_each(Direction::kForward, 0, size(), [&](const Item& item) {
    const auto [member, score] = decode_scored_member(item);
    Overflow overflow;
    if (member_overflows(member))
      overflow = order_.locate_rank(names.items().size()).entry().long_key;
    names.add({dictionary_key(keyspace, member), dictionary_value(score, overflow)});
  });
  names.sort_by_key();
  scores_.assign_pages(names.items());
}

void MutableSortedSet::set(BytesView member, double score, const Member& old) {
  if (old.score == score) return;
  const bool had_dictionary = order_.root() != 0;
  const Bytes name = had_dictionary ? dictionary_key(order_.keyspace(), member) : "";
  // Update the dictionary first, because any other write invalidates `old.pos`.
  if (had_dictionary && !member_overflows(member))
    scores_.put(old.pos, {name, dictionary_value(score)});
  const Bytes key = score_key(score).append(member);
  // Insert first, so that the set is never empty.
  const Overflow overflow = order_.insert(order_.locate(key), {key, {}});
  if (old.score) order_.erase(order_.locate(score_key(*old.score).append(member)));
  if (!had_dictionary) return rebuild_dictionary();
  if (overflow) scores_.put(scores_.locate(name), {name, dictionary_value(score, overflow)});
}

bool MutableSortedSet::erase(BytesView member) {
  const Member old = find(member);
  if (!old.score) return false;
  if (old.pos.found) scores_.erase(old.pos);
  order_.erase(order_.locate(score_key(*old.score).append(member)));
  return true;
}

void MutableSortedSet::erase_ranks(std::uint64_t first, std::uint64_t count) {
  if (order_.root() == 0 || count > size() / 2) {
    order_.erase(first, count);
    return rebuild_dictionary();
  }
  const Keyspace& keyspace = order_.keyspace();
  ItemBuffer names(keyspace.meter(), count);
  order_.for_each(Direction::kForward, first, count, [&](const Item& item) {
    names.add({dictionary_key(keyspace, decode_scored_member(item).member), {}});
  });
  names.sort_by_key();  // improves page locality
  for (const Item& name : names.items()) scores_.erase(scores_.locate(name.key));
  order_.erase(first, count);
}

void MutableSortedSet::assign(std::span<const ScoredMember> members) {
  {
    ItemBuffer keys(order_.keyspace().meter(), members.size());
    for (const ScoredMember& entry : members)
      keys.add({score_key(entry.score).append(entry.member), {}});
    keys.sort_by_key();
    order_.assign(keys.items());
  }
  rebuild_dictionary();
}

// The dictionary cannot be copied, because it refers to the overflow pages of the original.
Bytes MutableSortedSet::copy(Keyspace& keyspace, BytesView stored) {
  const Sequence original(keyspace, stored);
  MutableSortedSet set(keyspace, original.size(), MutableSequence::copy(keyspace, original.root()));
  set.rebuild_dictionary();
  Bytes value;
  set.encode(value);
  return value;
}

Reply store_members(const WriteContext& context, BytesView key,
                    std::span<const ScoredMember> members) {
  MutableSortedSet set(context.keyspace, {});
  set.assign(members);
  return store_result(context, key, RecordType::kSortedSet, set);
}

}  // namespace kvcluster::kv
