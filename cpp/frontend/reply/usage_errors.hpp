// Error replies for a local command that is used incorrectly.
#pragma once

#include <span>

#include "base/bytes.hpp"
#include "kv/commands/command.hpp"
#include "kv/reply.hpp"

namespace kvcluster::frontend {

using Args = std::span<const BytesView>;

// Returns "ERR wrong number of arguments for '<name>' command".
[[nodiscard]] kv::Reply wrong_arity(BytesView name);
// Returns the error for a command that is not allowed after MULTI. This includes local subcommands
// with side effects, because a local command runs when it is queued, not at EXEC.
[[nodiscard]] kv::Reply forbidden_in_transaction(BytesView name);
// Returns the error for args[1], which lists the `known` subcommands.
[[nodiscard]] kv::Reply unknown_subcommand(Args args, std::span<const kv::Subcommand> known);

}  // namespace kvcluster::frontend
