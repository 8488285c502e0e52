// Turns commands into requests for the replica.
#pragma once

#include "frontend/blocking/blocker.hpp"
#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

// Validates a data command, encodes it into the current request batch, and reserves its reply.
void submit_data_command(const CommandCall& call, Blocker& blocker, Listeners& listeners);

// Stops a cross-protocol attack, in which a browser sends commands in the body of an HTTP
// request.
inline void close_if_http(const CommandCall& call) {
  if (equals_ignoring_case(call.args[0], "post") || equals_ignoring_case(call.args[0], "host:"))
    call.client.close(CloseReason::kProtocolError);
}

// Returns true if this node has not applied the feature level that a request needs.
[[nodiscard]] inline bool lacks_level(const NodeView& view, const kv::RequestInfo& info) {
  return info.level > kFirstLevel && info.level > applied_level(view);
}
// Rejects such a request. The node catches up first, because the cluster may have the level
// already.
void reject_for_level(const CommandCall& call, const kv::RequestInfo& info);

}  // namespace kvcluster::frontend
