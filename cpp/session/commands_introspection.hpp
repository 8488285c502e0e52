// What a node tells of itself in Redis's words: COMMAND, INFO, TIME.
#pragma once

#include "session/command_dispatch.hpp"

namespace kvcluster::session {

[[nodiscard]] kv::Reply run_command(const LocalCall& call);
[[nodiscard]] kv::Reply run_info(const LocalCall& call);
[[nodiscard]] kv::Reply run_time(const LocalCall& call);

}  // namespace kvcluster::session
