// KV.MEMBER: who belongs to the cluster, and changes of that.
#pragma once

#include "session/command_dispatch.hpp"

namespace kvcluster::session {

[[nodiscard]] kv::Reply run_member(const LocalCall& call);
// "voter", "learner", "incoming" or "outgoing".
[[nodiscard]] const char* role_name(raft::MemberRole role);

}  // namespace kvcluster::session
