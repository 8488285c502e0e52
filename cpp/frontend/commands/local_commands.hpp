// The table of the commands that the frontend handles itself: connection state, transactions,
// topology and introspection. All others are data commands (kv/commands/command_table.hpp). Each is
// defined in the LocalFamily at the end of the file that has its handler.
#pragma once

#include <span>

#include "frontend/admin/admin_commands.hpp"
#include "frontend/handler/local_command.hpp"

namespace kvcluster::frontend {

extern const LocalFamily kAclCommands, kClientCommands, kConnectionCommands, kIntrospectionCommands,
    kPubsubCommands, kSubscriberCommands, kTransactionCommands, kWaitCommands, kWatcherCommands;

// The argument for the constructor of Parts.
extern const Parts::Callbacks kPartsCallbacks;

// Returns all local commands, sorted by name.
[[nodiscard]] std::span<const LocalCommand> local_commands();
// Case-insensitive lookup. Returns nullptr for an unknown command.
[[nodiscard]] const LocalCommand* find_local_command(BytesView name);
// Returns the subcommand of a data command that the frontend handles itself, or nullptr.
[[nodiscard]] const LocalCommand* find_local_subcommand(Args args);

}  // namespace kvcluster::frontend
