// SLOWLOG and LATENCY: what took long on this node.
#pragma once

#include "session/command_dispatch.hpp"

namespace kvcluster::session {

[[nodiscard]] kv::Reply run_latency(const LocalCall& call);
[[nodiscard]] kv::Reply run_slow_log(const LocalCall& call);

}  // namespace kvcluster::session
