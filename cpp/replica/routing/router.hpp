// Routes each write. A leader executes it, and a follower forwards it to the leader. Without a
// leader, the write waits (retries.hpp). ForwardOutcomes completes a forwarded write.
//
// Invariant: the writes of a connection execute in order. A retry that would break the order is
// refused.
// Invariant: the queues hold writes from peers only while this node is the leader.
#pragma once

#include <vector>

#include "replica/routing/forward_outcomes.hpp"

namespace kvcluster::replica {

class Router {
 public:
  Router(const Context& context, UnroutedWrites& unrouted, WaitingWrites& waiting, SentWrites& sent,
         Retries& retries, ForwardOutcomes& outcomes)
      : context_(context),
        unrouted_(unrouted),
        waiting_(waiting),
        sent_(sent),
        retries_(retries),
        outcomes_(outcomes) {}

  // Forwards or queues the unrouted writes. On a leader, returns them for local execution instead.
  // The writes of the `blocked` connections stay queued.
  [[nodiscard]] std::vector<QueuedWrite> route(Connections blocked);
  void on_role_changed();
  // On a leader, returns the queued writes of `peer` to it.
  void decline(NodeId peer);
  // `unproposed` holds the writes that this node had queued as leader but not yet appended
  // (writes/dry_run_queue.hpp).
  void on_stepped_down(std::vector<QueuedWrite> unproposed);
  [[nodiscard]] Instant next_deadline() const;

 private:
  void hold_connections(Connections& held);
  [[nodiscard]] std::vector<QueuedWrite> take_routable(Connections held);
  void forward(QueuedWrite write);
  void send_fence_if_due();
  void decline_if(absl::FunctionRef<bool(const Origin&)> predicate);

  Context context_;
  UnroutedWrites& unrouted_;
  WaitingWrites& waiting_;
  SentWrites& sent_;
  Retries& retries_;
  ForwardOutcomes& outcomes_;
  // When to stop waiting for outstanding replies from a former leader.
  Instant former_leader_deadline_ = Instant::max();
  Instant next_fence_{};
};

}  // namespace kvcluster::replica
