// Checks a connection's commands against this node's copy of the users, which may be out of date.
// A revocation nevertheless holds as soon as it is acknowledged:
//
// - A request carries a kv::AclCheck, so the state machine refuses it if its user may have
//   lost a permission since. The client receives that error.
// - A command that grants access without a request, such as AUTH or SUBSCRIBE, first waits for
//   CatchUp. It is checked again when it is parsed again.
#pragma once

#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

// Returns false if the command was rejected or waits for CatchUp.
[[nodiscard]] bool authorize(const CommandCall& call, const kv::Command& command,
                             AccessControl& access, AccessLog& access_log);

// Removes the keys that the user may not see from a reply to KEYS or SCAN.
[[nodiscard]] kv::Reply filter_keys(NodeView& view, const kv::UserPermissions& permissions,
                                    kv::Reply reply);

}  // namespace kvcluster::frontend
