// SLOWLOG and LATENCY: what took long on this node.
#pragma once

#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

[[nodiscard]] kv::Reply run_latency(const CommandCall& call);
[[nodiscard]] kv::Reply run_slow_log(const CommandCall& call);

}  // namespace kvcluster::frontend
