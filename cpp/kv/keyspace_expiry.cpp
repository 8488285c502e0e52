// The expiry index, and the purge of what it names: records that are due, timers, the pages of
// deleted collections and the keys of flushed databases.
#include <algorithm>
#include <array>
#include <bit>
#include <iterator>
#include <limits>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "base/digest.hpp"
#include "kv/big_endian.hpp"
#include "kv/collection/collection.hpp"
#include "kv/collection/page.hpp"
#include "kv/keyspace.hpp"
#include "kv/stream/legacy_record.hpp"

namespace kvcluster::kv {
namespace {

constexpr WallMillis kNever = std::numeric_limits<WallMillis>::max();
constexpr std::size_t kTimeBytes = sizeof(WallMillis);
constexpr std::size_t kKeyHashBytes = 16;  // in a key of kExpiry
// What a purge takes has seldom been used for long: it may have to come from the disk.
constexpr std::uint64_t kPurgedInBytes = 16U << 10U;
constexpr WallMillis kAbandoned = 1;  // long ago
// To put a page into the index takes as long as to hash so many.
constexpr std::uint64_t kIndexedInBytes = 512;

// The leaves of a set lie all over the checkpoint. To erase them branch by branch would read them
// one by one from the disk, and have each checkpoint write the whole file again. So they are
// collected first, in runs of numbers, and due after all branches.
constexpr WallMillis kLeavesAbandoned = 2;
constexpr std::size_t kFewLeaves = 16;  // they go at once, with their branch
constexpr std::uint64_t kLeavesOfARun = 64;
// In the index a run is: u8 kStream | key of its first page | u64 a bit for each, big-endian.
constexpr std::size_t kRunNameBytes = 1 + Pages::kKeyBytes;
// To note so many takes as long as to erase one.
constexpr std::size_t kLeavesNotedAsOne = 4;

// u8 space | key
Bytes located(Space space, BytesView key) {
  Bytes bytes;
  bytes.reserve(1 + key.size());
  Encoder encoder(bytes);
  encoder.u8(static_cast<std::uint8_t>(space));
  encoder.raw(key);
  return bytes;
}

bool is_page(BytesView located_key) {
  return located_key.starts_with(static_cast<char>(Space::kStream)) &&
         Pages::is_key(located_key.substr(1));
}

bool is_partition(BytesView located_key) {
  return located_key.starts_with(static_cast<char>(Space::kStream)) && located_key.size() == 2;
}

// The time; then as much of a hash as tells records of the same time apart, because a key with a
// time before it could pass 511 bytes. A run of leaves stands under its name.
Bytes expiry_key(WallMillis time, BytesView located_key) {
  Bytes key;
  append_big_endian(time, kTimeBytes, key);
  if (time == kLeavesAbandoned && is_page(located_key)) {
    key.append(located_key.substr(0, kRunNameBytes)).resize(kTimeBytes + kKeyHashBytes);
    return key;
  }
  key.append(blake2b_256(located_key).view().substr(0, kKeyHashBytes));
  return key;
}

WallMillis expiry_time(BytesView key) {
  KV_CHECK(key.size() == kTimeBytes + kKeyHashBytes, "an entry of the expiry index is damaged");
  return big_endian(key.substr(0, kTimeBytes));
}

void append_children(const Page& page, std::vector<std::uint64_t>& out) {
  for (std::size_t at = 0; !page.is_leaf() && at < page.size(); ++at) out.push_back(page.child(at));
}

void append_leaves(BytesView run, std::vector<std::uint64_t>& out) {
  const std::uint64_t first = Pages::number_in(run.substr(1, Pages::kKeyBytes));
  for (std::uint64_t bits = big_endian(run.substr(kRunNameBytes)); bits != 0; bits &= bits - 1) {
    out.push_back(first + static_cast<std::uint64_t>(std::countr_zero(bits)));
  }
}

// In kStream a key begins with the length of a stream's key, which is never 511.
// The value: u64 time, big-endian | request.
constexpr BytesView kTimerPrefix = "\x01\xFF";

Bytes timer_key(std::uint64_t id) {
  Bytes key(kTimerPrefix);
  append_big_endian(id, sizeof(id), key);
  return key;
}

}  // namespace

void Keyspace::index_expiry(WallMillis time, Space space, BytesView key) {
  put_in_index(time, located(space, key));
}

void Keyspace::put_in_index(WallMillis time, BytesView place) {
  const Bytes entry = expiry_key(time, place);
  table_.put(Space::kExpiry, entry, place);
  if (entry < expiry_start_.key) expiry_start_ = {time, entry};
}

void Keyspace::unindex_expiry(WallMillis time, Space space, BytesView key) {
  table_.erase(Space::kExpiry, expiry_key(time, located(space, key)));
}

Keyspace::ExpiryStart Keyspace::nothing_expires() {
  return {.time = kNever, .key = Bytes(kTimeBytes, '\xFF')};
}

void Keyspace::set_timer(std::uint64_t id, WallMillis at, BytesView request) {
  cancel_timer(id);
  fresh_.clear();
  append_big_endian(at, kTimeBytes, fresh_);
  replace(Space::kStream, timer_key(id), std::nullopt, 0, fresh_.append(request), at);
}

void Keyspace::cancel_timer(std::uint64_t id) { take_timer(timer_key(id)); }

Bytes Keyspace::take_timer(BytesView key) {
  const auto stored = table_.get_noted(Space::kStream, key);
  if (!stored) return {};
  Bytes request(stored->value.substr(kTimeBytes));
  remove(Space::kStream, key, *stored, big_endian(stored->value.substr(0, kTimeBytes)));
  return request;
}

std::vector<Bytes> Keyspace::timer_keys(std::size_t most) const {
  std::vector<Bytes> keys;
  table_.scan(Space::kStream, kTimerPrefix, [&](BytesView key, BytesView) {
    if (!key.starts_with(kTimerPrefix)) return false;
    keys.emplace_back(key);
    return keys.size() < most;
  });
  return keys;
}

Bytes Keyspace::purge_due(WallMillis now) {
  if (now < expiry_start_.time) return {};
  std::vector<std::pair<WallMillis, Bytes>> due;
  const Bytes from = std::exchange(expiry_start_, nothing_expires()).key;
  table_.scan(Space::kExpiry, from, [&](BytesView key, BytesView place) {
    const WallMillis time = expiry_time(key);
    if (time > now || due.size() == kMaxPurge) {
      expiry_start_ = {time, Bytes(key)};
      return false;
    }
    due.emplace_back(time, place);
    return true;
  });
  std::size_t work = kMaxPurge;
  for (const auto& [time, place] : due) {
    KV_CHECK(place.size() > 1, "an entry of the expiry index is damaged");
    const auto space = static_cast<Space>(place.front());
    const BytesView key = BytesView(place).substr(1);
    const bool is_timer = space == Space::kStream && key.starts_with(kTimerPrefix);
    const std::size_t before = work;
    const bool goes_on = !is_timer && purge(space, key, time, work);
    hashed_bytes_ += (before - work) * kPurgedInBytes;
    if (goes_on) continue;
    // What was abandoned meanwhile may stand before it.
    Bytes entry = expiry_key(time, place);
    if (entry < expiry_start_.key) expiry_start_ = {time, std::move(entry)};
    return is_timer ? take_timer(key) : Bytes();
  }
  return {};
}

bool Keyspace::has_freed_enough() const {
  return level_ >= kLongValuesLevel && freed_bytes_ >= frees_until_;
}

void Keyspace::abandon(std::uint64_t page) {
  if (!has_freed_enough()) {
    const Page content = pages_.get(page);
    if (content.bytes().empty()) return;  // damaged
    freed_bytes_ += content.bytes().size();
    if (content.is_leaf()) return pages_.erase(page);
  }
  freed_bytes_ += kIndexedInBytes;
  index_expiry(kAbandoned, Space::kStream, Pages::key_of(page));
}

bool Keyspace::collects_leaves(const Page& page) const {
  return page.level() == 1 && page.size() > kFewLeaves && level_ >= kLeavesInOrderLevel;
}

std::size_t Keyspace::work_to_purge(const Page& page) const {
  return 1 + (page.is_leaf() ? 0 : page.size()) / (collects_leaves(page) ? kLeavesNotedAsOne : 1);
}

void Keyspace::purge_page(BytesView key, std::size_t& work) {
  const std::uint64_t number = Pages::number_in(key);
  unindex_expiry(kAbandoned, Space::kStream, key);
  const Page page = pages_.get(number);
  const bool collects = collects_leaves(page);
  std::vector<std::uint64_t> children;
  append_children(page, children);
  work -= std::min(work, work_to_purge(page));
  freed_bytes_ += page.bytes().size();
  pages_.erase(number);
  for (const std::uint64_t child : children) collects ? abandon_leaf(child) : abandon(child);
}

void Keyspace::abandon_leaf(std::uint64_t page) {
  Bytes run = located(Space::kStream, Pages::key_of(page - page % kLeavesOfARun));
  const auto known = table_.get(Space::kExpiry, expiry_key(kLeavesAbandoned, run));
  const std::uint64_t others = known ? big_endian(known->substr(kRunNameBytes)) : 0;
  append_big_endian(others | std::uint64_t{1} << (page % kLeavesOfARun), sizeof(others), run);
  put_in_index(kLeavesAbandoned, run);
}

void Keyspace::purge_leaves(BytesView key, std::size_t& work) {
  // Read anew: the branches that this entry has purged may have added to the run.
  const Bytes entry = expiry_key(kLeavesAbandoned, located(Space::kStream, key));
  const auto run = table_.get(Space::kExpiry, entry);
  if (table_.damaged()) return;
  KV_CHECK(run, "a run of leaves is purged once");
  std::vector<std::uint64_t> leaves;
  append_leaves(*run, leaves);
  table_.erase(Space::kExpiry, entry);
  work -= std::min(work, leaves.size());
  for (const std::uint64_t leaf : leaves) abandon(leaf);
}

// In the expiry index a dropped partition is its number alone, which no record has as its key.
void Keyspace::drop(Partition partition) {
  index_expiry(kAbandoned, Space::kStream, Bytes(1, static_cast<char>(partition)));
  purged_up_to_ = {};
}

bool Keyspace::is_dropped(Partition partition) const {
  const Bytes place = located(Space::kStream, Bytes(1, static_cast<char>(partition)));
  return table_.get(Space::kExpiry, expiry_key(kAbandoned, place)).has_value();
}

void Keyspace::purge_partition(Partition partition, std::size_t& work) {
  if (purged_up_to_.first != partition) purged_up_to_ = {partition, {}};
  const std::vector<Bytes> keys = keys_from(partition, purged_up_to_.second, work);
  if (keys.empty())
    unindex_expiry(kAbandoned, Space::kStream, Bytes(1, static_cast<char>(partition)));
  for (const Bytes& key : keys) {
    purged_up_to_.second = key;
    if (work == 0 || has_freed_enough() || !purge_record(find(partition, key, 0), work)) break;
  }
}

bool Keyspace::purge(Space space, BytesView key, WallMillis expected_expiry, std::size_t& work) {
  if (work == 0 || has_freed_enough()) return false;
  const bool is_prefixed = space == Space::kStream;
  const auto partition =
      is_prefixed ? Partition{static_cast<std::uint8_t>(key[0])} : Partition::kData;
  if (partition > Partition::kLastPrefix) {
    expected_expiry == kLeavesAbandoned ? purge_leaves(key, work) : purge_page(key, work);
    return true;
  }
  if (is_prefixed && key.size() == 1) {
    purge_partition(partition, work);
    return false;  // it may have erased other keys that were found due
  }
  const auto stored = table_.get_noted(space, key);
  if (table_.damaged()) return true;  // index and records need not agree any more
  KV_CHECK(stored, "the expiry index names what is not there");
  const WallMillis expiry = space == Space::kSession
                                ? session_expiry_ms(decode_session(stored->value).last_used_ms)
                                : decode_record(stored->value).expire_at_ms;
  KV_CHECK(expiry == expected_expiry, "the expiry index names another time than the record");
  if (space == Space::kSession) {
    freed_bytes_ += stored->value.size();
    remove(space, key, *stored, expiry);
    --work;
    return true;
  }
  return purge_record({.key = key.substr(is_prefixed ? 1 : 0),
                       .stored = stored,
                       .record = decode_record(stored->value),
                       .live = false,
                       .partition = partition},
                      work);
}

bool Keyspace::purge_record(const Slot& slot, std::size_t& work) {
  const StreamHead head = head_in(slot);
  freed_bytes_ += slot.record.value.size();
  if (head.length() < work) {
    work -= 1 + static_cast<std::size_t>(head.length());
    erase(slot);
    return true;
  }
  // The oldest go first; what is left is a shorter stream, due as it was.
  Bytes shorter;
  encode(StreamHead{.first = head.first + work, .last = head.last}, shorter);
  Record record = slot.record;
  record.value = shorter;
  put(slot, record);
  erase_elements(slot.key, head.first, head.first + work);
  work = 0;
  return false;
}

std::optional<WallMillis> Keyspace::expiry_deadline(WallMillis now) const {
  if (expiry_start_.time <= now) {
    const Bytes from = std::exchange(expiry_start_, nothing_expires()).key;
    table_.scan(Space::kExpiry, from, [&](BytesView key, BytesView) {
      expiry_start_ = {expiry_time(key), Bytes(key)};
      return false;
    });
  }
  if (expiry_start_.time == kNever) return std::nullopt;
  return expiry_start_.time;
}

bool Keyspace::is_freeing() const {
  return expiry_deadline(kLeavesAbandoned).value_or(kNever) <= kLeavesAbandoned;
}

bool Keyspace::fetch_for_purge() const {
  if (expiry_start_.time > kLeavesAbandoned) return true;
  const BytesView start = expiry_start_.key;
  if (!table_.fetch(Space::kExpiry, std::array{start}, kMaxPurge + 1)) return false;
  std::vector<std::uint64_t> pages;
  std::size_t indexed = 0;  // the first of them stand in the index one by one
  std::optional<Partition> dropped;
  table_.scan(Space::kExpiry, start, [&](BytesView key, BytesView place) {
    const WallMillis time = expiry_time(key);
    if (time > kLeavesAbandoned) return false;
    if (!is_page(place)) {
      if (is_partition(place)) dropped = Partition{static_cast<std::uint8_t>(place[1])};
      return false;
    }
    if (time == kLeavesAbandoned) {
      append_leaves(place, pages);
    } else {
      pages.push_back(Pages::number_in(place.substr(1)));
      ++indexed;
    }
    return pages.size() < kMaxPurge;
  });
  return pages_.fetch(pages) && fetch_children(std::span(pages).first(indexed)) &&
         (!dropped || fetch_partition(*dropped));
}

bool Keyspace::fetch_children(std::span<const std::uint64_t> pages) const {
  std::vector<std::uint64_t> children;
  std::size_t work = 0;
  std::uint64_t bytes = 0;
  for (const std::uint64_t number : pages) {
    if (work >= kMaxPurge || bytes >= kMaxFreedBytes) break;
    const Page page = pages_.get(number);
    work += work_to_purge(page);
    bytes += page.bytes().size();
    if (!collects_leaves(page)) append_children(page, children);
  }
  return pages_.fetch(children);
}

bool Keyspace::fetch_partition(Partition partition) const {
  const bool has_begun = purged_up_to_.first == partition;
  const BytesView from = has_begun ? BytesView(purged_up_to_.second) : BytesView();
  const TableKey first(partition, from);
  if (!table_.fetch(first.space(), std::array{first.bytes()}, kMaxPurge + 1)) return false;
  std::vector<Bytes> expiries;
  std::vector<std::uint64_t> roots;
  std::size_t records = 0;
  std::uint64_t bytes = 0;
  scan(partition, from, [&](BytesView key, const Record& record) {
    if (record.expire_at_ms != 0) {
      const TableKey place(partition, key);
      expiries.push_back(expiry_key(record.expire_at_ms, located(place.space(), place.bytes())));
    }
    if (is_collection(record.type)) std::ranges::copy(pages_of(record), std::back_inserter(roots));
    bytes += record.value.size();
    return ++records < kMaxPurge && bytes < kMaxFreedBytes;
  });
  const std::vector<BytesView> in_index(expiries.begin(), expiries.end());
  return table_.fetch(Space::kExpiry, in_index, 1) && pages_.fetch(roots);
}

}  // namespace kvcluster::kv
