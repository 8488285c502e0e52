#include "frontend/listeners/key_watches.hpp"

#include <fmt/format.h>

#include <algorithm>

#include "kv/error_line.hpp"

namespace kvcluster::frontend {

void TrackedKeys::track(BytesView key, std::uint64_t reply, std::size_t limit) {
  if (replies.size() >= limit + kMaxToEvict) overflow();
  const auto [it, is_new] = replies.try_emplace(Bytes(key));
  if (is_new) {
    key_bytes += key.size();
    reader.follow_key(it->first, it->second.interest);
  }
  // A script reports its keys with its reply, when later commands may have tracked them already.
  it->second.first = std::min(it->second.first, reply);
  it->second.last = std::max(it->second.last, reply);
  if (replies.size() > limit) reader.wake();
}

void TrackedKeys::overflow() {
  replies.clear();
  key_bytes = 0;
  invalidate_all = true;
  due_through = Index{};  // sent after all pending replies
  reader.wake();
}

void TrackedKeys::invalidate_before(std::uint64_t next_reply, const node::ChangeRing& ring) {
  invalidate_all = true;
  reader.wake();
  reader.cursor = {.next = due_through = ring.last()};
  due_before_reply = next_reply;
}

bool TrackedKeys::tracks_next_read() const {
  return tracking.mode != Tracking::Mode::kBroadcast &&
         caching == (tracking.mode == Tracking::Mode::kOptIn);
}

std::vector<Bytes> TrackedKeys::evict(std::size_t count, std::uint64_t first_unsent) {
  std::vector<Bytes> evicted;
  for (; count > 0; --count) {
    auto next = replies.upper_bound(last_evicted);
    if (next == replies.end()) next = replies.begin();
    last_evicted = next->first;
    if (next->second.last >= first_unsent) continue;
    key_bytes -= last_evicted.size();
    evicted.push_back(last_evicted);
    replies.erase(next);
  }
  return evicted;
}

void TrackedKeys::record_own_write(Index revision) {
  // Beyond this limit, a lagging client gets invalidations for its own writes, which is harmless.
  constexpr std::size_t kMaxRevisions = 10'000;
  if (tracking.no_loop && own_revisions.size() < kMaxRevisions) own_revisions.insert(revision);
}

const Bytes* Tracking::prefix_of(BytesView key) const {
  const auto after = prefixes.upper_bound(key);
  if (after == prefixes.begin()) return nullptr;
  const Bytes& candidate = *std::prev(after);
  return key.starts_with(candidate) ? &candidate : nullptr;
}

bool TrackedKeys::may_be_stale(BytesView key) const {
  const auto found = replies.find(key);
  return (found != replies.end() && found->second.first < due_before_reply) ||
         tracking.prefix_of(key) != nullptr;
}

void TrackedKeys::untrack(BytesView key) {
  const auto found = replies.find(key);
  if (found == replies.end()) return;
  if (found->second.last >= due_before_reply) {
    found->second.first = due_before_reply;
    return;
  }
  key_bytes -= key.size();
  replies.erase(found);
}

void TrackedKeys::untrack_all() {
  std::erase_if(replies, [this](const auto& key) {
    const bool sent = key.second.last < due_before_reply;
    if (sent) key_bytes -= key.first.size();
    return sent;
  });
}

void KeyWatches::add(std::uint64_t connection, const node::ChangeRing& ring, BytesView prefix,
                     Index from, kv::Database database) {
  auto reader = std::make_unique<ChangeReader>(index_, ring, connection, from);
  reader->follow_prefix(prefix);
  by_connection_[connection].push_back({.prefix = Bytes(prefix),
                                        .reader = std::move(reader),
                                        .reported = from.prev(),
                                        .database = database});
}

bool KeyWatches::has(std::uint64_t connection, BytesView prefix) const {
  const auto found = by_connection_.find(connection);
  return found != by_connection_.end() &&
         std::ranges::any_of(found->second, [prefix](const KeyWatch& watch) {
           return watch.tracked == nullptr && watch.prefix == prefix;
         });
}

template <typename Predicate>
std::size_t KeyWatches::remove_if(std::uint64_t connection, const Predicate& predicate) {
  const auto found = by_connection_.find(connection);
  if (found == by_connection_.end()) return 0;
  const std::size_t count = std::erase_if(found->second, predicate);
  if (found->second.empty()) by_connection_.erase(found);
  return count;
}

std::size_t KeyWatches::remove(std::uint64_t connection, BytesView prefix) {
  return remove_if(connection, [prefix](const KeyWatch& watch) {
    return watch.tracked == nullptr && watch.prefix == prefix;
  });
}

std::size_t KeyWatches::remove_prefixes(std::uint64_t connection) {
  return remove_if(connection, [](const KeyWatch& watch) { return watch.tracked == nullptr; });
}

void KeyWatches::stop_tracking(std::uint64_t connection) {
  tracking_.erase(connection);
  remove_if(connection, [](const KeyWatch& watch) { return watch.tracked != nullptr; });
}

void KeyWatches::track(std::uint64_t connection, const node::ChangeRing& ring, Tracking tracking) {
  TrackedKeys* keys = tracked(connection);
  if (keys == nullptr) {
    KeyWatch& watch = by_connection_[connection].emplace_back();
    watch.reader = std::make_unique<ChangeReader>(index_, ring, connection, ring.last().next());
    watch.tracked = std::make_unique<TrackedKeys>(*watch.reader);
    keys = watch.tracked.get();
    tracking_.insert(connection);
  }
  keys->caching = false;
  for (const Bytes& prefix : tracking.prefixes) keys->reader.follow_prefix(prefix);
  keys->tracking = std::move(tracking);
}

TrackedKeys* KeyWatches::tracked(std::uint64_t connection) {
  const auto found = by_connection_.find(connection);
  if (found == by_connection_.end()) return nullptr;
  for (KeyWatch& watch : found->second) {
    if (watch.tracked != nullptr) return watch.tracked.get();
  }
  return nullptr;
}

std::size_t KeyWatches::size() const {
  std::size_t count = 0;
  for (const auto& [connection, watches] : by_connection_) count += watches.size();
  return count;
}

KeyWatches::TrackingTotals KeyWatches::tracking_totals() const {
  TrackingTotals totals;
  for (const auto& [connection, watches] : by_connection_) {
    for (const KeyWatch& watch : watches) {
      if (watch.tracked == nullptr) continue;
      totals.keys += watch.tracked->replies.size();
      totals.prefixes += watch.tracked->tracking.prefixes.size();
    }
  }
  return totals;
}

std::size_t KeyWatches::memory_bytes(std::uint64_t connection) const {
  const auto found = by_connection_.find(connection);
  if (found == by_connection_.end()) return 0;
  std::size_t bytes = found->second.capacity() * sizeof(KeyWatch);
  for (const KeyWatch& watch : found->second) {
    bytes += 2 * watch.prefix.size() + watch.reader->memory_bytes();
    if (watch.tracked == nullptr) continue;
    const std::size_t entries = watch.tracked->replies.size() +
                                watch.tracked->own_revisions.size() +
                                watch.tracked->tracking.prefixes.size();
    bytes += entries * TrackedKeys::kEntryBytes + watch.tracked->key_bytes +
             2 * watch.tracked->tracking.prefix_bytes + watch.tracked->last_evicted.capacity();
  }
  return bytes;
}

std::vector<KeyWatch>& KeyWatches::of(std::uint64_t connection) {
  const auto found = by_connection_.find(connection);
  no_watches_.clear();
  return found == by_connection_.end() ? no_watches_ : found->second;
}

std::vector<std::uint64_t> KeyWatches::connections() const {
  std::vector<std::uint64_t> found;
  found.reserve(by_connection_.size());
  for (const auto& [connection, watches] : by_connection_) found.push_back(connection);
  return found;
}

std::string compacted_error(Index from, Index oldest) {
  return kv::error_line("COMPACTED", {{"oldest", oldest.value()}},
                        fmt::format("revision {} has been compacted on this node. Read the keys "
                                    "again, then watch from the current revision.",
                                    from.value()));
}

}  // namespace kvcluster::frontend
