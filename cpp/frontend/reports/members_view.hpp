// The membership and this node's role, as reported to clients.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/ids.hpp"
#include "frontend/node_view.hpp"
#include "frontend/presence/presence.hpp"

namespace kvcluster::frontend {

struct VisibleMember {
  NodeId id;
  std::string host;
  std::uint16_t port = 0;
  bool is_leader = false;
  bool connected = false;
  bool is_self = false;
};

// Returns the members with a known client address, leader first. If the leader is unknown, this
// node comes first, so that clients always have a node to contact.
[[nodiscard]] std::vector<VisibleMember> visible_members(const NodeStatus& status);

struct ReplicaProgress {
  Index offset{};
  Duration lag{};
  bool installing_snapshot = false;  // known only on the leader
};

// Returns another member's progress: from Raft on the leader, otherwise from presence heartbeats.
[[nodiscard]] ReplicaProgress replica_progress(const NodeView& view, const Presence& presence,
                                               const NodeStatus& status, NodeId id);

// Returns true if this node knows no leader and is not part of a connected majority of voters.
[[nodiscard]] bool lacks_majority(const NodeStatus& status);

// Returns true if INFO and HELLO report "master". In proxy mode, that is every node that can serve.
// An election does not change the role, because commands wait for its result.
[[nodiscard]] bool is_primary(const NodeView& view);

// Returns the member's Redis Cluster node id: 40 hex digits, identical on every node.
[[nodiscard]] std::string node_name(NodeId id);

// "voter", "learner", "incoming" or "outgoing".
[[nodiscard]] const char* role_name(raft::MemberRole role);

}  // namespace kvcluster::frontend
