// Builds the replies of COMMAND and its subcommands, for both local and data commands. Clients use
// this metadata for routing and help.
#pragma once

#include <vector>

#include "frontend/commands/local_commands.hpp"
#include "kv/reply.hpp"

namespace kvcluster::frontend {

[[nodiscard]] std::vector<const kv::Command*> all_commands();
// Case-insensitive lookup. Returns nullptr for an unknown command.
[[nodiscard]] const kv::Command* find_command(BytesView name);

// Returns [name, arity, [flags], first key, last key, step, ...] for every command.
[[nodiscard]] kv::Reply all_command_infos();
// Returns the same fields for one command, or nil if it is unknown.
[[nodiscard]] kv::Reply command_info(BytesView name);
[[nodiscard]] std::int64_t command_count();
// Returns a map from name to {summary, since, group, arguments}. Covers all commands if `names` is
// empty. Skips unknown names.
[[nodiscard]] kv::Reply command_docs(Args names);
// Extracts the keys from a command's arguments, each optionally paired with its flags.
[[nodiscard]] kv::Reply command_keys(Args args, bool with_flags);

struct FlaggedKey {
  BytesView key;
  // RO, RW, OW (overwritten) or RM (removed), then "access" if the value is revealed, and then
  // "insert", "update" or "delete" for a write.
  std::vector<BytesView> flags;
};

// Requires: `args` starts with the command name and has a valid arity.
[[nodiscard]] std::vector<FlaggedKey> flagged_keys(const kv::Command& command, Args args);

}  // namespace kvcluster::frontend
