// Error replies for commands that did not complete. UNCERTAIN means that the outcome is unknown.
// Every other error guarantees that the command was not applied. The strings omit the leading '-'.
//
// A client that has never sent a KV.* command is assumed to understand only standalone Redis
// errors. It is disconnected instead of receiving UNCERTAIN, and receives LOADING for retryable
// errors.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "frontend/node_view.hpp"
#include "kv/reply.hpp"
#include "replica/replica.hpp"

namespace kvcluster::frontend {

// Returns a LOADING error, or nullopt if the node is serving.
[[nodiscard]] std::optional<std::string> not_serving_error(const NodeView& view);

// Returns a LOADING error. Requires: is_unavailable().
[[nodiscard]] std::string unavailable_error(const NodeView& view);

// Returns a CLUSTERDOWN error that explains why there is no leader.
[[nodiscard]] std::string no_leader_error(const NodeView& view);

// Returns a READONLY error with the leader's id and address, if known.
// Requires: this node is not the leader.
[[nodiscard]] std::string follower_error(const NodeView& view);

// Returns READONLY or TRYAGAIN depending on the follower mode. If the leader is unknown, returns
// CLUSTERDOWN, or MOVED on a node that was removed from the cluster.
[[nodiscard]] std::string not_leader_error(const NodeView& view, std::uint16_t hash_slot);

// Converts a completion with any outcome into a reply.
[[nodiscard]] kv::Reply completion_reply(const NodeView& view, replica::Completion completion,
                                         std::uint16_t hash_slot);

// Returns true for LOADING, TRYAGAIN and CLUSTERDOWN.
[[nodiscard]] bool is_retryable(BytesView error);

// Rewrites TRYAGAIN and CLUSTERDOWN errors as LOADING. Requires: `reply` is an error.
[[nodiscard]] kv::Reply as_loading(kv::Reply reply);

}  // namespace kvcluster::frontend
