// Runs a script or a function against the keys, as one command of its user.
#pragma once

#include <vector>

#include "kv/command.hpp"
#include "kv/operation.hpp"
#include "kv/script_options.hpp"
#include "kv/scripts.hpp"

namespace kvcluster::kv {

// The data commands, and a few connection commands.
[[nodiscard]] std::vector<const Command*> commands_of_scripts();

struct Program {
  BytesView id;    // see Scripts::run()
  BytesView name;  // see ScriptCall
  Scripts::Loader load;
};

// The user may have been deleted since the request was made.
[[nodiscard]] bool has_user(const Reading& reading, const ScriptRequest& request);
[[nodiscard]] Reply user_was_deleted();

// `writing` is nullptr if the program may only read. Requires: has_user().
[[nodiscard]] Reply run_program(const Reading& reading, const Writing* writing,
                                const ScriptRequest& request, const Program& program);

}  // namespace kvcluster::kv
