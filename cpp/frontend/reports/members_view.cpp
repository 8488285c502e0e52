#include "frontend/reports/members_view.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>

#include "base/endpoint.hpp"
#include "frontend/presence/presence.hpp"

namespace kvcluster::frontend {

std::vector<VisibleMember> visible_members(const NodeStatus& status) {
  std::vector<VisibleMember> members;
  for (const MemberStatus& member : status.members) {
    const auto endpoint = parse_endpoint(member.client_address);
    if (!endpoint) continue;
    members.push_back({.id = member.id,
                       .host = endpoint->host,
                       .port = endpoint->port,
                       .is_leader = member.id == status.core.leader,
                       .connected = member.connected,
                       .is_self = member.id == status.id});
  }
  const bool leader_known = std::ranges::any_of(members, &VisibleMember::is_leader);
  const auto first = std::ranges::find_if(members, [&](const VisibleMember& member) {
    return leader_known ? member.is_leader : member.is_self;
  });
  if (first != members.end()) std::rotate(members.begin(), first, std::next(first));
  return members;
}

ReplicaProgress replica_progress(const NodeView& view, const Presence& presence,
                                 const NodeStatus& status, NodeId id) {
  const auto peer = std::ranges::find(status.core.peers, id, &raft::PeerStatus::id);
  if (peer != status.core.peers.end())
    return {peer->match_index, peer->silence, peer->installing_snapshot};
  const auto position = presence.log_position(id);
  if (!position) return {};
  // Monitoring agents subtract the offset from this node's, and expect no negative result.
  return {.offset = std::min(position->durable, status.core.last_log.index),
          .lag = view.now() - position->received_at};
}

bool lacks_majority(const NodeStatus& status) {
  if (status.core.leader != kNoNode) return false;
  bool is_member = false;
  std::size_t voters = 0;
  std::size_t connected = 0;
  for (const MemberStatus& member : status.members) {
    if (member.id == status.id) is_member = true;
    if (member.role == raft::MemberRole::kLearner) continue;
    ++voters;
    if (member.connected) ++connected;
  }
  return !is_member || 2 * connected <= voters;
}

bool is_primary(const NodeView& view) {
  if (view.options().follower_mode != settings::FollowerMode::kProxy) return view.is_leader();
  // Checking the leader first spares HELLO the cost of status().
  return accepts_commands(view.phase()) &&
         (view.leader() != kNoNode || !lacks_majority(view.status()));
}

std::string node_name(NodeId id) { return fmt::format("{:040x}", id.value()); }

const char* role_name(raft::MemberRole role) {
  switch (role) {
    case raft::MemberRole::kVoter:
      return "voter";
    case raft::MemberRole::kLearner:
      return "learner";
    case raft::MemberRole::kIncoming:
      return "incoming";
    case raft::MemberRole::kOutgoing:
      break;
  }
  return "outgoing";
}

}  // namespace kvcluster::frontend
