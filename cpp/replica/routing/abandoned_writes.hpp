// Drops the queued writes of clients that have hung up, before these writes leave the node.
//
// It drops a write that is overdue or late (service_state.hpp). The node's own outages do not show
// every delay: short interruptions can add up, and the input of a pause is read over
// several iterations. A write is late, and stays so, in these cases:
//
//   - It has waited for a leader for as long as an outage or an election takes.
//   - It has been on this node for as long as an outage takes, and the leader has changed.
//   - It has arrived just after an outage, and could not leave the node at once.
//   - A new leader has replaced its entry, or has taken over without it after
//   Options::election_wait.
//   - It was in flight when a later write of its connection was dropped.
//
// The later writes of such a client are dropped too. The sequencer drops those that have not
// started, so the writes that are applied form a prefix of the pipeline. The node's own requests
// (connection 0) count as having hung up, so that their senders can reconsider them.
#pragma once

#include "replica/context/context.hpp"
#include "replica/routing/sent_writes.hpp"
#include "replica/routing/unrouted_writes.hpp"

namespace kvcluster::replica {

void drop_abandoned_writes(const Context& context, UnroutedWrites& unrouted, WaitingWrites& waiting,
                           SentWrites& sent);

}  // namespace kvcluster::replica
