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

// Starts an unconfirmed login (connection/login.hpp). Requires: the user exists.
void log_in(AccessControl& access, ClientState& client, const ReplyQueue& queue, BytesView user);
// The client is authenticated only if the default user needs no password.
void log_in_as_default(AccessControl& access, ClientState& client, const ReplyQueue& queue);

// Returns false if the command was rejected or waits for CatchUp.
[[nodiscard]] bool authorize(const CommandCall& call, const kv::Command& command,
                             AccessControl& access, AccessLog& access_log);

// Removes the keys that the user may not see from a reply to KEYS or SCAN.
[[nodiscard]] kv::Reply filter_keys(NodeView& view, const kv::UserPermissions& permissions,
                                    kv::Reply reply);

// Like kv::UserPermissions::check(), with the same preconditions, but also checks the command
// nested in KV.ONCE. `top_level` is false inside KV.ONCE or a transaction. The replies of KEYS and
// SCAN cannot be filtered there, so these commands require access to all keys.
[[nodiscard]] std::optional<kv::AccessDenial> check_command_access(
    const kv::UserPermissions& permissions, const kv::Command& command,
    std::span<const BytesView> args, kv::Meter& meter, bool top_level = true);

}  // namespace kvcluster::frontend
