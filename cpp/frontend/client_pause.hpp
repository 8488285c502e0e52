// CLIENT PAUSE: a paused command stays in the input and is parsed again periodically.
#pragma once

#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

// Returns true and sets ClientState::paused_until if the command must wait. Requires:
// ClientRegistry::pause().
[[nodiscard]] bool delay_if_paused(const CommandCall& call, ClientRegistry& registry,
                                   Listeners& listeners);

}  // namespace kvcluster::frontend
