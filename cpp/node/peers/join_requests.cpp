#include "node/peers/join_requests.hpp"

#include <fmt/format.h>

#include <chrono>
#include <utility>

namespace kvcluster::node {

Error JoinRequests::handle(Instant now, const raft::AddMember& request) {
  if (local_.replica() == nullptr) return {ErrorCode::kUnavailable, "this node has no cluster yet"};
  if (const std::string& reason = local_.options().join_refusal; !reason.empty())
    return {ErrorCode::kWrongIdentity, fmt::format("node {}: {}", local_.id().value(), reason)};
  if (local_.options().needs_peer_secret()) return {ErrorCode::kWrongIdentity, kMembersNeedSecret};
  const raft::Core& core = local_.replica()->core();
  const auto id = request.id.value();
  Error in_progress{ErrorCode::kBusy,
                    fmt::format("node {} is being added. The members will connect to it", id)};
  raft::MemberChange change = request;
  if (const raft::Member* const known = core.configuration().find(request.id)) {
    if (known->incarnation != request.incarnation) {
      return {ErrorCode::kBusy,
              fmt::format("node {} is already a member, with another data directory. If that "
                          "directory is lost, this node replaces it after {} s of silence. "
                          "Otherwise start this node with another --id",
                          id, local_.options().replace_lost_disk_after / std::chrono::seconds(1))};
    }
    if (known->address == request.address) return in_progress;
    // The joining node's first request may have had a wrong address.
    change = raft::MoveMember{request.id, request.address};
  }
  if (core.role() == raft::Role::kLeader) {
    // A single node may have moved since it formed its cluster, as a container does when it is
    // re-created. It records its current address first. The joining node repeats its request.
    const std::vector<raft::Member>& members = core.configuration().members;
    if (members.size() == 1 && members.front().id == local_.id() && request.id != local_.id() &&
        members.front().address != local_.peer_address()) {
      change = raft::MoveMember{local_.id(), local_.peer_address()};
    }
    const auto proposed = local_.replica()->change_members(now, change);
    return proposed ? in_progress : proposed.error();
  }
  if (!peers_[core.leader()].introduced) {
    return {ErrorCode::kUnavailable, fmt::format("cannot add node {}: no leader is known", id)};
  }
  handler_.send_join_request(core.leader(), {request});
  return {ErrorCode::kUnavailable,
          fmt::format("the request was forwarded to the leader, node {}. See its log if node {} is "
                      "not added",
                      core.leader().value(), id)};
}

void JoinRequests::handle_forwarded(Instant now, const raft::AddMember& request) {
  if (local_.replica()->core().role() != raft::Role::kLeader) return;
  const Error reply = handle(now, request);
  if (reply.code == ErrorCode::kBusy) {
    last_failure_.clear();
  } else if (std::exchange(last_failure_, reply.context) != reply.context) {
    handler_.on_membership_notice(
        request.id, fmt::format("cannot add node {}: {}", request.id.value(), reply.context));
  }
}

}  // namespace kvcluster::node
