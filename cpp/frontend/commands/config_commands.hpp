// CONFIG: the settings of this node, and those of the cluster (kv/state/cluster_settings.hpp).
#pragma once

#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

[[nodiscard]] Answer run_config(const CommandCall& call);

}  // namespace kvcluster::frontend
