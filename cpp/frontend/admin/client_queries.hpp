// CLIENT LIST and CLIENT KILL. Each reachable node runs the command on its own connections, and the
// caller's node combines the results.
#pragma once

#include "frontend/handler/local_command.hpp"

namespace kvcluster::frontend {

[[nodiscard]] HandlerResult run_client_query(const CommandCall& call, AccessControl& access,
                                             ClientRegistry& registry, Presence& presence);
// Runs a peer's query. Returns the lines of CLIENT LIST, the count of CLIENT KILL, or an error.
[[nodiscard]] kv::Reply answer_client_query(NodeView& view, ClientRegistry& registry, Args words);

}  // namespace kvcluster::frontend
