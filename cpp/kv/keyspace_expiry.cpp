// The expiry index, and the purge of the keys, sessions and timers that are due.
#include <limits>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "kv/big_endian.hpp"
#include "kv/keyspace.hpp"

namespace kvcluster::kv {
namespace {

constexpr WallMillis kNever = std::numeric_limits<WallMillis>::max();
constexpr WallMillis kGarbageDeadline = 1;
constexpr std::size_t kTimeBytes = sizeof(WallMillis);
// The cost of purging one record, in hashed bytes. It is high because the record is often on disk.
constexpr std::uint64_t kPurgedInBytes = 16U << 10U;

WallMillis expiry_time(BytesView key) {
  KV_CHECK(key.size() > kTimeBytes + 1, "an entry of the expiry index is damaged");
  return big_endian(key.substr(0, kTimeBytes));
}

// The value of a timer is `u64 time, big-endian | request`.
Bytes timer_key(std::uint64_t id) {
  Bytes key;
  append_big_endian(id, sizeof(id), key);
  return key;
}

}  // namespace

Bytes Keyspace::expiry_key(WallMillis time, Space space, BytesView key) {
  static_assert(kTimeBytes + 1 + TableKey::kMaxBytes <= kMaxKeyBytes);
  Bytes entry;
  entry.reserve(kTimeBytes + 1 + key.size());
  append_big_endian(time, kTimeBytes, entry);
  entry.append(1, static_cast<char>(space)).append(key);
  return entry;
}

void Keyspace::index_expiry(WallMillis time, Space space, BytesView key) {
  const Bytes entry = expiry_key(time, space, key);
  table_.put(Space::kExpiry, entry, "");
  if (entry < expiry_start_.key) expiry_start_ = {time, entry};
}

void Keyspace::unindex_expiry(WallMillis time, Space space, BytesView key) {
  table_.erase(Space::kExpiry, expiry_key(time, space, key));
}

void Keyspace::set_timer(std::uint64_t id, WallMillis at, BytesView request) {
  cancel_timer(id);
  fresh_.clear();
  append_big_endian(at, kTimeBytes, fresh_);
  replace(Space::kTimer, timer_key(id), std::nullopt, 0, fresh_.append(request), at);
}

void Keyspace::cancel_timer(std::uint64_t id) { take_timer(timer_key(id)); }

Bytes Keyspace::take_timer(BytesView key) {
  const auto stored = table_.get_noted(Space::kTimer, key);
  if (!stored) return {};
  Bytes request(stored->value.substr(kTimeBytes));
  remove(Space::kTimer, key, *stored, big_endian(stored->value.substr(0, kTimeBytes)));
  return request;
}

std::vector<Bytes> Keyspace::timer_keys(std::size_t most) const {
  std::vector<Bytes> keys;
  table_.scan(Space::kTimer, {}, [&](BytesView key, BytesView) {
    keys.emplace_back(key);
    return keys.size() < most;
  });
  return keys;
}

std::vector<Bytes> Keyspace::next_due(WallMillis now, std::size_t max_count) const {
  std::vector<Bytes> due;
  if (now < expiry_start_.time) return due;
  ExpiryStart start{.time = kNever, .key = Bytes(kTimeBytes, '\xFF')};
  table_.scan(Space::kExpiry, expiry_start_.key, [&](BytesView entry, BytesView) {
    const WallMillis time = expiry_time(entry);
    if (due.empty()) start = {time, Bytes(entry)};
    if (time > now || due.size() == max_count) return false;
    due.emplace_back(entry);
    return true;
  });
  expiry_start_ = std::move(start);
  return due;
}

Bytes Keyspace::purge_due(WallMillis now) {
  std::size_t work = kMaxPurge;
  purge_garbage(work);
  hashed_bytes_ += (kMaxPurge - work) * kPurgedInBytes;
  for (const Bytes& entry : next_due(now, work)) {
    const auto space = static_cast<Space>(entry[kTimeBytes]);
    const BytesView key = BytesView(entry).substr(kTimeBytes + 1);
    expiry_start_ = {expiry_time(entry), entry};
    if (space == Space::kTimer) return take_timer(key);
    if (has_freed_enough()) break;
    expire(space, key, expiry_start_.time);
    hashed_bytes_ += kPurgedInBytes;
  }
  return {};
}

void Keyspace::expire(Space space, BytesView key, WallMillis expected_expiry) {
  if (space == Space::kSession) erase_long_reply_of(key);
  const auto stored = table_.get_noted(space, key);
  if (table_.damaged()) return;  // index and records need not agree any more
  KV_CHECK(stored, "the expiry index names what is not there");
  const WallMillis expiry = space == Space::kSession
                                ? decode_session(stored->value).expire_at_ms
                                : decode_record(decode_pair(key, stored->value).value).expire_at_ms;
  KV_CHECK(expiry == expected_expiry, "the expiry index names another time than the record");
  freed_bytes_ += stored->value.size();
  if (space == Space::kSession) {
    remove(space, key, *stored, expiry);
  } else {
    erase_at(key, *stored, expiry);
  }
}

std::optional<WallMillis> Keyspace::expiry_deadline(WallMillis now) const {
  if (is_freeing()) return kGarbageDeadline;
  next_due(now, 0);
  if (expiry_start_.time == kNever) return std::nullopt;
  return expiry_start_.time;
}

}  // namespace kvcluster::kv
