// Translates the user's settings into the options of the node's parts.
#pragma once

#include <cstdint>

#include "node/options.hpp"
#include "settings/node_options.hpp"

namespace kvcluster::frontend {

// An incarnation is the random ID of a data directory. `fresh_incarnation` is used only if the
// directory is new.
[[nodiscard]] node::Options make_node_config(const settings::NodeOptions& options,
                                             std::uint64_t seed,
                                             const raft::Incarnation& fresh_incarnation,
                                             const kv::SubscriberView& subscribers);

}  // namespace kvcluster::frontend
