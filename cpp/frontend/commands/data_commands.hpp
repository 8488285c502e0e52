// Turns commands into requests for the replica.
#pragma once

#include "frontend/blocking/blocker.hpp"
#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

// Validates a data command, encodes it into the current request batch, and reserves its reply.
void submit_data_command(const CommandCall& call, Blocker& blocker, Listeners& listeners);
// Submits a change to users or settings. This node enforces its own copy of them, so the reply and
// the connection's next command wait until it has applied the change.
void submit_log_request(const CommandCall& call, const LogRequest& request);

// Detects a cross-protocol attack, in which a browser sends commands in the body of an HTTP
// request.
[[nodiscard]] inline bool looks_like_http(BytesView name) {
  return equals_ignoring_case(name, "post") || equals_ignoring_case(name, "host:");
}

}  // namespace kvcluster::frontend
