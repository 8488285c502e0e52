// What a node tells of its own subscribers: PUBSUB, and the answer of PUBLISH.
#pragma once

#include "session/command_dispatch.hpp"

namespace kvcluster::session {

[[nodiscard]] kv::Reply run_pubsub(const LocalCall& call);

// `publish`: the three words of a PUBLISH or an SPUBLISH.
[[nodiscard]] std::uint32_t receivers_of(const SessionContext& context, Args publish);

}  // namespace kvcluster::session
