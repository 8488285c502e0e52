// The writes that wait for a leader or for another attempt, in order of their original arrival. On
// a leader, these include writes from peers that cannot be appended yet.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <map>
#include <vector>

#include "base/time.hpp"
#include "replica/routing/queued_write.hpp"

namespace kvcluster::replica {

class WaitingWrites {
 public:
  [[nodiscard]] bool empty() const { return writes_.empty(); }
  // Keyed by Origin::sequence.
  [[nodiscard]] const std::map<std::uint64_t, QueuedWrite>& all() const { return writes_; }
  // Requires: the write is not here yet.
  void add(QueuedWrite write);
  // Removes and returns the writes in order, except those of the `held` connections.
  [[nodiscard]] std::vector<QueuedWrite> take_except(const Connections& held);
  // Visits the writes in order, and removes and returns those that `predicate` selects.
  [[nodiscard]] std::vector<QueuedWrite> take_if(absl::FunctionRef<bool(QueuedWrite&)> predicate);
  // The earliest QueuedWrite::leader_deadline. Requires: !empty().
  [[nodiscard]] Instant next_deadline() const;

 private:
  std::map<std::uint64_t, QueuedWrite> writes_;
};

}  // namespace kvcluster::replica
