// Runs a script or a function against the keys, as one command of its user.
#pragma once

#include <cstdint>
#include <vector>

#include "kv/command.hpp"
#include "kv/operation.hpp"
#include "kv/script/interpreter.hpp"
#include "kv/script_options.hpp"

namespace kvcluster::kv {

// The data commands, and a few of a connection.
[[nodiscard]] std::vector<const Command*> commands_of_scripts();

// What scripts may still do in an entry, and what one did, in the steps of ScriptWork.
[[nodiscard]] std::uint64_t steps_left(const ReplyBudget& budget);
void spend_steps(ReplyBudget& budget, std::uint64_t steps);

// The user may have been deleted since the request was made.
[[nodiscard]] bool has_user(const Reading& reading, const ScriptRequest& asked);
[[nodiscard]] Reply user_was_deleted();

// `writing`: nullptr if it may only read. If it is cut off, its changes are undone.
// Requires: has_user().
[[nodiscard]] Reply run_program(const Reading& reading, const Writing* writing,
                                const ScriptRequest& asked, const Program& program);

}  // namespace kvcluster::kv
