#include "replica/routing/waiting_writes.hpp"

#include <algorithm>
#include <utility>

#include "base/check.hpp"

namespace kvcluster::replica {

void WaitingWrites::add(QueuedWrite write) {
  const std::uint64_t sequence = write.origin.sequence;
  const auto after = writes_.lower_bound(sequence);
  KV_CHECK(after == writes_.end() || after->first != sequence, "a write must not be queued twice");
  if (after != writes_.end()) {  // a retry must not delay the timeouts behind it
    write.leader_deadline = std::min(write.leader_deadline, after->second.leader_deadline);
  }
  writes_.emplace_hint(after, sequence, std::move(write));
}

std::vector<QueuedWrite> WaitingWrites::take_except(const Connections& held) {
  return take_if([&held](const QueuedWrite& write) {
    return !write.origin.is_local() || !held.contains(write.origin.connection);
  });
}

std::vector<QueuedWrite> WaitingWrites::take_if(absl::FunctionRef<bool(QueuedWrite&)> predicate) {
  std::vector<QueuedWrite> taken;
  for (auto it = writes_.begin(); it != writes_.end();) {
    if (!predicate(it->second)) {
      ++it;
      continue;
    }
    taken.push_back(std::move(it->second));
    it = writes_.erase(it);
  }
  return taken;
}

Instant WaitingWrites::next_deadline() const {
  KV_CHECK(!empty(), "only a queued write has a leader deadline");
  return writes_.begin()->second.leader_deadline;
}

}  // namespace kvcluster::replica
