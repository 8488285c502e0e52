// Formats permission denials as Redis does.
#pragma once

#include <string>

#include "kv/commands/acl/user_permissions.hpp"

namespace kvcluster::frontend {

// Returns the text of the error reply.
[[nodiscard]] std::string denial_message(const kv::AccessDenial& denial);
// Returns the text of the ACL DRYRUN reply.
[[nodiscard]] std::string dry_run_message(const kv::AccessDenial& denial);

}  // namespace kvcluster::frontend
