// KV.UPGRADE: goes on to the next feature level when every member runs a program that knows it.
#pragma once

#include "session/command_dispatch.hpp"

namespace kvcluster::session {

[[nodiscard]] kv::Reply run_upgrade(const LocalCall& call);

}  // namespace kvcluster::session
