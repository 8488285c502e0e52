#include "frontend/blocking/key_waits.hpp"

#include <algorithm>

#include "base/check.hpp"
#include "kv/collection/collection.hpp"
#include "kv/machine/state_machine.hpp"

namespace kvcluster::frontend {

std::uint64_t available_elements(const kv::StateMachine* state, const kv::AwaitedKey& key) {
  if (state == nullptr) return 0;
  if (key.type == kv::RecordType::kStream) return 1;
  const kv::KeyLookup lookup = state->keyspace().find(key.database, key.key, state->cluster_time());
  return lookup.live && lookup.record.type == key.type ? kv::record_item_count(lookup.record) : 0;
}

void KeyWaits::add(std::uint64_t connection, std::vector<kv::AwaitedKey> keys, Instant deadline) {
  const auto [it, added] =
      waits_.emplace(connection, Wait{std::move(keys), deadline, ++last_ticket_});
  KV_CHECK(added, "connection is already waiting");
  for (const kv::AwaitedKey& key : it->second.keys) queues_[key].emplace(last_ticket_, connection);
  by_deadline_.emplace(deadline, connection);
}

void KeyWaits::set_deadline(std::uint64_t connection, Instant deadline) {
  by_deadline_.erase({std::exchange(waits_.at(connection).deadline, deadline), connection});
  by_deadline_.emplace(deadline, connection);
}

void KeyWaits::remove(std::uint64_t connection) {
  const auto found = waits_.find(connection);
  if (found == waits_.end()) return;
  for (const kv::AwaitedKey& key : found->second.keys) {
    const auto queue = queues_.find(key);
    if (queue == queues_.end()) continue;  // duplicate key
    queue->second.erase(found->second.ticket);
    if (queue->second.empty()) queues_.erase(queue);
  }
  by_deadline_.erase({found->second.deadline, connection});
  waits_.erase(found);
}

void KeyWaits::key_changed(kv::Database database, BytesView key) {
  for (auto queue = queues_.lower_bound({database, Bytes(key), kv::RecordType{}});
       queue != queues_.end() && queue->first.database == database && queue->first.key == key;
       ++queue) {
    ready_.try_emplace(queue->first);
  }
}

void KeyWaits::mark_ready(std::uint64_t connection, Index from) {
  for (const kv::AwaitedKey& key : waits_.at(connection).keys) {
    Index& ready_index = ready_[key];
    ready_index = std::max(ready_index, from);
  }
}

void KeyWaits::mark_all_ready() {
  for (const auto& [key, queue] : queues_) ready_.try_emplace(key);
}

void KeyWaits::serve(Index applied, const CountAvailable& count_available,
                     const WakeCallback& wake) {
  for (auto next = ready_.begin(); next != ready_.end();) {
    const auto current = next++;
    if (current->second > applied) continue;
    const kv::AwaitedKey key = std::move(ready_.extract(current).key());
    if (queues_.contains(key)) serve_queue(key, count_available(key), wake);
  }
}

void KeyWaits::serve_queue(const kv::AwaitedKey& key, std::uint64_t remaining,
                           const WakeCallback& wake) {
  for (std::uint64_t ticket = 0; remaining > 0 || key.type == kv::RecordType::kStream;) {
    const auto queue = queues_.find(key);
    if (queue == queues_.end()) return;
    const auto next = queue->second.upper_bound(ticket);
    if (next == queue->second.end()) return;
    ticket = next->first;
    if (wake(next->second, remaining > 0) && remaining > 0) --remaining;
  }
}

std::size_t KeyWaits::queue_length(const kv::AwaitedKey& key) const {
  const auto queue = queues_.find(key);
  return queue == queues_.end() ? 0 : queue->second.size();
}

std::vector<std::uint64_t> KeyWaits::all() const {
  std::vector<std::uint64_t> connections;
  connections.reserve(waits_.size());
  for (const auto& [connection, wait] : waits_) connections.push_back(connection);
  return connections;
}

std::vector<std::uint64_t> KeyWaits::take_timed_out(Instant now) {
  std::vector<std::uint64_t> connections;
  while (next_deadline() <= now) {
    connections.push_back(by_deadline_.extract(by_deadline_.begin()).value().second);
  }
  return connections;
}

Instant KeyWaits::next_deadline() const {
  return by_deadline_.empty() ? Instant::max() : by_deadline_.begin()->first;
}

}  // namespace kvcluster::frontend
