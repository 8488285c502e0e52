// Drops the queued writes of clients that have hung up, before these writes leave the node.
//
// Besides the abandoned writes (service_state.hpp), it drops those that are *late*. The service
// state does not show every delay: a former leader can still be in contact, and the input of a
// pause is read over several iterations. A write is late if it has waited and has arrived just
// after an outage, or if it has waited long for a leader.
//
// The later writes of such a client are dropped too. The sequencer drops those that have not
// started, so the writes that are applied form a prefix of the pipeline. The node's own requests
// (connection 0) count as having hung up, so that their senders can reconsider them.
#pragma once

#include "replica/context/context.hpp"
#include "replica/routing/forwarder.hpp"
#include "replica/routing/unrouted_writes.hpp"

namespace kvcluster::replica {

void drop_abandoned_writes(const Context& context, Forwarder& forwarder, UnroutedWrites& unrouted);

}  // namespace kvcluster::replica
