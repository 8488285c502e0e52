// ACL: the users of the cluster, and what was refused on this node.
#pragma once

#include "session/command_dispatch.hpp"

namespace kvcluster::session {

// What it tells of users is this node's state: unless that is known to be the newest, the call's
// client is marked (CatchUp::kWanted), and the answer has no meaning.
[[nodiscard]] Answer answer_acl(const LocalCall& call);

}  // namespace kvcluster::session
