// The subcommands of CLIENT that set up client-side caching. session_tracking.cpp does the
// tracking.
#pragma once

#include "session/command_dispatch.hpp"

namespace kvcluster::session {

[[nodiscard]] kv::Reply client_tracking(const LocalCall& call);
[[nodiscard]] kv::Reply client_caching(const LocalCall& call);
[[nodiscard]] kv::Reply client_get_redirection(const LocalCall& call);
[[nodiscard]] kv::Reply client_tracking_info(const LocalCall& call);

}  // namespace kvcluster::session
