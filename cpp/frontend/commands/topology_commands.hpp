// How cluster clients and sentinel clients learn who the members are and who leads: one range of
// hash slots, 0 to 16383, served by the leader, with all other members as its replicas.
#pragma once

#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

[[nodiscard]] kv::Reply run_cluster(const CommandCall& call);
[[nodiscard]] kv::Reply run_wait(const CommandCall& call);
[[nodiscard]] kv::Reply run_sentinel(const CommandCall& call);
[[nodiscard]] kv::Reply run_role(const CommandCall& call);

}  // namespace kvcluster::frontend
