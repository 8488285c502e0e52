// Checks the ACL rules and command names that come from a client or from the node's settings.
#pragma once

#include <array>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "frontend/acl/users_file.hpp"

namespace kvcluster::frontend {

inline constexpr auto kAllCategories = std::to_array<BytesView>(
    {"keyspace", "read",   "write",       "set",       "sortedset",  "list",        "hash",
     "string",   "bitmap", "hyperloglog", "geo",       "stream",     "pubsub",      "admin",
     "fast",     "slow",   "blocking",    "dangerous", "connection", "transaction", "scripting"});
[[nodiscard]] bool is_category(BytesView name);

// Checks that the commands in a rule exist here or in Redis, which the state machine cannot do.
// Returns the error, or an empty string. Requires: the rule comes from kv::join_selectors().
[[nodiscard]] BytesView validate_command_names(BytesView rule);
// Hashes a plaintext password so that it never reaches the log.
[[nodiscard]] Bytes hash_password_rule(const Bytes& rule);

// Errors of these two: kInvalidArgument, which never quotes a password.
[[nodiscard]] Result<UsersFile::Users> parse_users_file(const std::string& text);
[[nodiscard]] Status check_disabled_commands(BytesView list);

}  // namespace kvcluster::frontend
