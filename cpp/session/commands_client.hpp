// CLIENT: the connections of this node, by name and by number.
#pragma once

#include "session/command_dispatch.hpp"

namespace kvcluster::session {

[[nodiscard]] kv::Reply run_client(const LocalCall& call);

}  // namespace kvcluster::session
