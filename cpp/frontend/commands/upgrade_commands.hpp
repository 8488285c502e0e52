// KV.UPGRADE: goes on to the next feature level when every member runs a program that knows it.
#pragma once

#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

[[nodiscard]] kv::Reply run_upgrade(const CommandCall& call);

}  // namespace kvcluster::frontend
