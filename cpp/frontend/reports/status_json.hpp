// Builds the JSON status document returned by /status and KV.STATUS.
#pragma once

#include <chrono>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>

#include "frontend/handler/parts.hpp"
#include "raft/effects.hpp"

namespace kvcluster::frontend {

[[nodiscard]] nlohmann::ordered_json status_json(const Parts& parts);

// Returns why clients should avoid this node, or nullopt if it is ready for them.
[[nodiscard]] std::optional<std::string> not_ready_reason(const NodeView& view);

// "leader", "follower", "candidate", "pre-candidate".
[[nodiscard]] const char* role_name(raft::Role role);
// Returns the time left on this node's read lease, rounded up, or zero if it has no lease.
[[nodiscard]] std::chrono::milliseconds lease_left(const NodeView& view, const NodeStatus& status);

// Returns 32 hex digits, or an empty string if the node has not joined a cluster yet.
[[nodiscard]] std::string cluster_id_text(const NodeStatus& status);

}  // namespace kvcluster::frontend
