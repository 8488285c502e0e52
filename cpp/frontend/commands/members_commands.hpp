// KV.MEMBER: who belongs to the cluster, and changes of that.
#pragma once

#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

[[nodiscard]] kv::Reply run_member(const CommandCall& call);
// "voter", "learner", "incoming" or "outgoing".
[[nodiscard]] const char* role_name(raft::MemberRole role);

}  // namespace kvcluster::frontend
