// CLIENT: the connections of this node, by name and by number.
#pragma once

#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

[[nodiscard]] kv::Reply run_client(const CommandCall& call);

}  // namespace kvcluster::frontend
