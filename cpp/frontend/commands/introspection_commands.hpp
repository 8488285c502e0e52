// What a node tells of itself in Redis's words: COMMAND, INFO, TIME.
#pragma once

#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

[[nodiscard]] kv::Reply run_command(const CommandCall& call);
[[nodiscard]] kv::Reply run_info(const CommandCall& call);
[[nodiscard]] kv::Reply run_time(const CommandCall& call);

}  // namespace kvcluster::frontend
