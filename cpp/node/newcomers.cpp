// Members that this node was never told of: those that want to join, those that joined while it was
// away, and those that were removed.
//
// Who wants to join dials any member, and is always refused: when the cluster has agreed on it, the
// members dial it, and offer it the genesis as to any empty member.
#include <fmt/format.h>

#include <chrono>
#include <iterator>

#include "node/peers.hpp"

namespace kvcluster::node {
namespace {

// No leader is out of touch with its quorum for so long and still leads.
constexpr Duration kSurelyRemoved = std::chrono::seconds(3);
// Of a peer that dials this node, and is not found where it should be.
constexpr Duration kWrongAddress = std::chrono::seconds(10);
// Of a peer that is no member, or that this node does not know to be one yet.
constexpr Duration kSurelyGone = std::chrono::seconds(15);

}  // namespace

Status Peers::take_in(Instant now, const raft::AddMember& newcomer) {
  if (replica_ == nullptr) {
    return fail(ErrorCode::kUnavailable, "this node has no cluster yet that could take it in");
  }
  const raft::Core& core = replica_->core();
  const raft::Member* const known = core.configuration().find(newcomer.id);
  const auto id = newcomer.id.value();
  std::string done = fmt::format("node {} is being taken in: the members dial it", id);
  if (known != nullptr && known->incarnation != newcomer.incarnation) {
    done = fmt::format(
        "node {} is a member already, and has another data directory: if that is lost, this one "
        "takes its place once nothing was heard of it for {} s; if not, start this one with "
        "another --id",
        id,
        std::chrono::duration_cast<std::chrono::seconds>(options_.replace_lost_disk_after).count());
  }
  // It may have given a wrong address at first.
  const bool moved = known != nullptr && known->incarnation == newcomer.incarnation &&
                     known->address != newcomer.address;
  if (known != nullptr && !moved) return fail(ErrorCode::kBusy, std::move(done));
  if (core.role() == raft::Role::kLeader) {
    const raft::MemberChange change =
        moved ? raft::MemberChange(raft::MoveMember{newcomer.id, newcomer.address})
              : raft::MemberChange(newcomer);
    const auto begun = replica_->change_members(now, change);
    return begun ? fail(ErrorCode::kBusy, std::move(done)) : Status(std::unexpected(begun.error()));
  }
  if (core.leader() == kNoNode || !introduced(core.leader())) {
    return fail(ErrorCode::kUnavailable, "no leader is known that could take it in");
  }
  handler_.send_join_request(core.leader(), {newcomer});
  return fail(
      ErrorCode::kUnavailable,
      fmt::format("node {} leads, and was asked to take node {} in; if it does not, its log "
                  "says why",
                  core.leader().value(), newcomer.id.value()));
}

void Peers::join_answered(const std::string& address, const std::string& sentence) {
  std::string answer = fmt::format("{}: {}", address, sentence);
  if (answer == join_answer_) return;
  join_answer_ = std::move(answer);
  handler_.on_refused(options_.self, address, sentence);
}

// It asks every few seconds, and does not hear the answer.
void Peers::join_requested(Instant now, const raft::AddMember& newcomer) {
  const Status taken = take_in(now, newcomer);
  const bool goes_on = taken || taken.error().code == ErrorCode::kBusy;
  const std::string sentence = goes_on ? std::string() : taken.error().context;
  if (std::exchange(join_refusal_, sentence) == sentence || goes_on) return;
  handler_.on_refused(newcomer.id, "this node", sentence);
}

// A newer configuration may name it. An empty node may have been told of nobody who is left.
bool Peers::may_be_member(const replica::Hello& theirs) const {
  if (theirs.to != options_.self || theirs.from == options_.self) return false;
  if (replica_ == nullptr) {
    return bootstrap_ && theirs.cluster_id != replica::kNoCluster &&
           peers_.size() < raft::kMaxMembers;
  }
  return theirs.cluster_id == cluster_id_ && theirs.bound;
}

bool Peers::was_removed(NodeId peer) const {
  if (replica_ == nullptr) return false;
  const raft::Core& core = replica_->core();
  return core.ready() && core.configured_at() <= core.commit_index() &&
         core.configuration().find(peer) == nullptr;
}

std::string Peers::address_said_by(Instant now, NodeId id) const {
  const auto found = peers_.find(id);
  if (found == peers_.end() || !found->second.session || found->second.connected) return {};
  const Peer& peer = found->second;
  return now - std::max(peer.absent_since, joined_at_) < kWrongAddress ? std::string()
                                                                       : peer.hello->peer_address;
}

bool Peers::removed(Instant now) const {
  return removed_since_ && now - *removed_since_ >= kSurelyRemoved;
}

// A leader ends the connections of one that was removed at once: when it dials anew, it is told.
void Peers::forget_the_gone(Instant now) {
  for (auto at = peers_.begin(); at != peers_.end();) {
    auto& [id, peer] = *at;
    const bool is_here =
        peer.session || now - std::max(peer.absent_since, joined_at_) < kSurelyGone;
    const bool is_member = replica_->core().configuration().find(id) != nullptr;
    if (is_member || (is_here && !was_removed(id))) {
      ++at;
      continue;
    }
    const NodeId gone = id;
    lose(now, id, peer, "it is no member any more");
    at = peers_.erase(at);
    handler_.on_member_gone(gone);
  }
}

}  // namespace kvcluster::node
