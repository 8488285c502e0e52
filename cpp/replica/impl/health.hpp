// Describes the health of a leader for KV.WHY.
#pragma once

#include "replica/replica.hpp"

namespace kvcluster::replica {

[[nodiscard]] Health leader_health(const raft::CoreStatus& status,
                                   const raft::Configuration& configuration);

}  // namespace kvcluster::replica
