#include "node/peers/cluster_probe.hpp"

#include <fmt/format.h>

#include <algorithm>

namespace kvcluster::node {

void ClusterProbe::start() {
  if (!local_.is_alone() || local_.fenced_by()) return;
  for (const raft::Member& member : local_.options().initial_members)
    answered_[member.id] = member.id == local_.id();
}

bool ClusterProbe::active() const {
  return !status_ || std::ranges::any_of(answered_, [](const auto& each) { return !each.second; });
}

bool ClusterProbe::asks(NodeId peer) const {
  return answered_.contains(peer) && local_.replica() != nullptr &&
         local_.replica()->core().configuration().find(peer) == nullptr;
}

replica::Hello ClusterProbe::question(NodeId peer) const {
  replica::Hello hello = local_.hello_for(peer);
  hello.cluster_id = replica::kNoCluster;
  hello.log_end = {};
  hello.bound = true;
  hello.members.clear();
  return hello;
}

bool ClusterProbe::is_question(const replica::Hello& hello) {
  return hello.cluster_id == replica::kNoCluster && hello.bound && hello.members.empty();
}

Status ClusterProbe::answer(const replica::Hello& hello) const {
  if (!is_question(hello)) return {};
  if (local_.replica() != nullptr) {
    // A removed member may still list the sender's data directory.
    const raft::Member* const sender = local_.replica()->core().configuration().find(hello.from);
    if (sender == nullptr || sender->incarnation != hello.incarnation)
      return fail(ErrorCode::kBusy, "the peer has another cluster");
  }
  // Most other codes reach the sender as kBusy (wire/peer_hello.hpp).
  return fail(ErrorCode::kWrongIdentity, "the peer has no other cluster");
}

void ClusterProbe::on_answer(NodeId peer, bool has_other_cluster) {
  if (!active()) return;
  if (answered_.contains(peer)) answered_[peer] = true;
  if (has_other_cluster) on_other_cluster(peer);
}

void ClusterProbe::on_other_cluster(NodeId peer) {
  status_ = fail(
      ErrorCode::kWrongIdentity,
      fmt::format("this node ran alone and has data, but its peer node {0} has another cluster. "
                  "Nothing was changed. To keep this node's data, stop the members of that "
                  "cluster, move their data directories away, and start all nodes again. To keep "
                  "the data of node {0}, move this node's data directory away and start it again. "
                  "See docs/runbooks/members.md#form-or-join",
                  peer.value()));
}

}  // namespace kvcluster::node
