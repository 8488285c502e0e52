// What a node tells of its own subscribers: PUBSUB, and the answer of PUBLISH.
#pragma once

#include "frontend/commands/local_commands.hpp"

namespace kvcluster::frontend {

[[nodiscard]] kv::Reply run_pubsub(const CommandCall& call);

// `publish`: the three words of a PUBLISH or an SPUBLISH.
[[nodiscard]] std::uint32_t receivers_of(const Context& context, Args publish);

}  // namespace kvcluster::frontend
