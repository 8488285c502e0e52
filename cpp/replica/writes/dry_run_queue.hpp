// The leader's queue of requests that wait for a dry run. A dry run evaluates a write without
// changing the state, before the write is logged (kv::DryRun).
//
// A dry run needs the state that its entries will be applied to, so it starts only when the whole
// log is applied. Until then all writes wait here, because new entries would keep the log from ever
// being fully applied. Writes also wait here during a write stall (Options::writes_must_wait).
//
// Writes leave in the order of arrival, unless one batch cannot take them all. The connections that
// had a dry run in that batch then move to the back. A write therefore waits for at most one batch
// per other connection, however many slow scripts these have pipelined.
//
// Invariant: the writes of a connection keep their order, and a fence stays behind the earlier
// writes of its node. SentWrites depends on this.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <set>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/time.hpp"
#include "replica/routing/queued_write.hpp"

namespace kvcluster::replica {

class DryRunQueue {
 public:
  using Connections = std::set<Origin::ConnectionKey>;

  // Returns the requests if none of them must wait. Otherwise queues them all.
  [[nodiscard]] std::vector<QueuedWrite> admit(std::vector<QueuedWrite> requests, bool is_stalled);
  // These four require !empty().
  [[nodiscard]] QueuedWrite pop();
  [[nodiscard]] const QueuedWrite& front() const { return queue_.front(); }
  void add_execution_time(Duration time) { queue_.front().origin.execution_time += time; }
  [[nodiscard]] bool needs_dry_run_after_front() const {
    return dry_runs_ > (front().needs_dry_run ? 1U : 0U);
  }

  // Removes and returns the writes that `node` has forwarded.
  [[nodiscard]] std::vector<QueuedWrite> take_from(NodeId node);
  // Moves the writes of these connections behind all others. Requires: !empty().
  void move_to_back(const Connections& connections);

  // The growth of the first request if it waits for evictions (evictor.hpp), or else 0.
  [[nodiscard]] std::uint64_t needed_bytes() const { return needed_bytes_; }
  void set_needed_bytes(std::uint64_t bytes) { needed_bytes_ = bytes; }

  // When the first request times out; Instant::max() if there is none.
  [[nodiscard]] Instant next_deadline() const {
    return empty() ? Instant::max() : queue_.front().origin.retry_deadline;
  }
  [[nodiscard]] bool empty() const { return queue_.empty(); }
  [[nodiscard]] std::size_t size() const { return queue_.size(); }

 private:
  std::deque<QueuedWrite> queue_;
  std::size_t dry_runs_ = 0;  // Invariant: counts the queued requests that need a dry run.
  std::uint64_t needed_bytes_ = 0;
};

}  // namespace kvcluster::replica
