#include "replica/routing/unrouted_writes.hpp"

#include <algorithm>
#include <iterator>
#include <set>

#include "base/check.hpp"

namespace kvcluster::replica {

void UnroutedWrites::put_back(std::vector<QueuedWrite> writes) {
  std::ranges::move(writes, std::back_inserter(writes_));
  std::ranges::sort(writes_, {}, [](const QueuedWrite& write) { return write.origin.sequence; });
}

void UnroutedWrites::defer_from(std::vector<QueuedWrite>& batch) {
  KV_CHECK(writes_.empty(), "a deferred write must stay ahead of newer writes");
  defer_excess(batch);
  if (context_.rehearser.is_active()) defer_cold(batch);
}

// The writes of one event loop iteration form one log batch of bounded size.
void UnroutedWrites::defer_excess(std::vector<QueuedWrite>& batch) {
  std::size_t bytes = 0;
  const auto excess = std::ranges::find_if(batch, [&](const QueuedWrite& write) {
    const bool first = bytes == 0;
    bytes += write.encoded.size();
    return bytes > context_.options.max_iteration_bytes && !first;
  });
  std::move(excess, batch.end(), std::back_inserter(writes_));
  batch.erase(excess, batch.end());
}

// In the log, a write that waits for the disk would delay all later writes and reads.
void UnroutedWrites::defer_cold(std::vector<QueuedWrite>& batch) {
  Rehearser& rehearser = context_.rehearser;
  rehearser.renew_budget();
  std::set<Origin::ConnectionKey> blocked;
  std::vector<QueuedWrite> deferred;
  for (QueuedWrite& write : std::exchange(batch, {})) {
    const bool must_follow = write.must_follow(blocked);
    const bool is_near = !must_follow || deferred.size() <= Rehearser::kLookahead * blocked.size();
    if (is_near &&
        rehearser.is_request_ready(write.cold_wait, write.encoded.view(), write.origin) &&
        !must_follow) {
      batch.push_back(std::move(write));
    } else {
      blocked.insert(write.origin.connection_key());
      deferred.push_back(std::move(write));
    }
  }
  // If nothing has left, the excess has to wait as well.
  cold_count_ = deferred.size() + (batch.empty() ? writes_.size() : 0);
  writes_.insert(writes_.begin(), std::move_iterator(deferred.begin()),
                 std::move_iterator(deferred.end()));
}

}  // namespace kvcluster::replica
