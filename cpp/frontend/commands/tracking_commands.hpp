// The subcommands of CLIENT that set up client-side caching (see watch/tracking.hpp).
#pragma once

#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

[[nodiscard]] kv::Reply client_tracking(const CommandCall& call);
[[nodiscard]] kv::Reply client_caching(const CommandCall& call);
[[nodiscard]] kv::Reply client_get_redirection(const CommandCall& call);
[[nodiscard]] kv::Reply client_tracking_info(const CommandCall& call);

}  // namespace kvcluster::frontend
