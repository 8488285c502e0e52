// The commands that make a connection receive messages. A subscription is confirmed once this node
// has caught up with the cluster, so it never receives a message that was published earlier.
#pragma once

#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

// Delays the replies of this command until all reachable nodes have its subscription changes.
void hold_replies_for_peers(const CommandCall& call, Presence& presence);

// Encodes the header of a message with `count` elements.
void encode_message_head(std::size_t count, wire::RespVersion version, Bytes& out);

// Applies the restrictions of RESP2's subscriber mode. Returns true if it sent the reply.
[[nodiscard]] bool handle_subscriber_mode(const CommandCall& call, const kv::Command& command);

// Returns true if the user's permissions cover the client's subscriptions and MONITOR.
// Requires: a restricted user.
[[nodiscard]] bool subscriptions_allowed(NodeView& view, const Monitors& monitors,
                                         const ClientState& client);

// Returns true if a command that ends subscriptions must wait until this node has delivered the
// messages that were acknowledged before it. Libraries send such commands during their cleanup, so
// the command succeeds even if the wait fails.
[[nodiscard]] bool await_earlier_messages(const CommandCall& call);

}  // namespace kvcluster::frontend
