// CONFIG: the settings of this node, and those of the cluster (kv/cluster_settings.hpp).
#pragma once

#include "session/command_dispatch.hpp"

namespace kvcluster::session {

[[nodiscard]] Answer run_config(const LocalCall& call);

}  // namespace kvcluster::session
