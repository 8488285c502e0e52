// ACL: the users of the cluster, and what was refused on this node.
#pragma once

#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

// What it tells of users is this node's state: unless that is known to be the newest, the call's
// client is marked (CatchUp::kWanted), and the answer has no meaning.
[[nodiscard]] Answer answer_acl(const CommandCall& call);

}  // namespace kvcluster::frontend
