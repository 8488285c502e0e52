// What a node tells of itself in our own words: KV.STATUS, KV.WHY, KV.TRANSFER.
#pragma once

#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

[[nodiscard]] kv::Reply run_status(const CommandCall& call);
[[nodiscard]] kv::Reply run_transfer(const CommandCall& call);
[[nodiscard]] kv::Reply run_why(const CommandCall& call);

}  // namespace kvcluster::frontend
