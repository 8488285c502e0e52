// Who is let in: what a node thinks of a peer's Hello, before anything else is believed.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "base/mutant.hpp"
#include "node/peers.hpp"

namespace kvcluster::node {
namespace {

using Verdict = replica::Admission::Verdict;

}  // namespace

Status Peers::was_member(NodeId id) {
  return fail(ErrorCode::kNotFound,
              fmt::format("node {} was removed from the cluster", id.value()));
}

replica::Admission Peers::judge(const replica::Hello& theirs) const {
  const raft::Core& core = replica_->core();
  if (const Status known = check_level(theirs); !known) {
    return {Verdict::kRefuse, known.error().context};
  }
  auto admission = replica::admit(theirs, options_.self, cluster_id_, core.configuration());
  if (core.configuration().find(theirs.from) == nullptr && may_be_member(theirs)) {
    if (!was_removed(theirs.from)) return {Verdict::kWelcome, {}};
    return {Verdict::kRefuse, was_member(theirs.from).error().context};
  }
  // Without the genesis this node knows nobody's data directory, and binds nobody to one.
  const bool lost = !genesis_ && theirs.cluster_id == cluster_id_;
  // So may one that was away when the others agreed on the peer's: without its vote there may be no
  // leader to tell it.
  if ((lost || theirs.bound) && admission.verdict == Verdict::kClaim) {
    admission.verdict = Verdict::kWelcome;
  }
  // Or it was away when the peer was given another data directory, and still knows the one before.
  const bool same_cluster = theirs.cluster_id == cluster_id_;
  const bool knows_more = theirs.committed > core.status().last_log;
  if (admission.verdict == Verdict::kRefuse && same_cluster && theirs.bound && knows_more &&
      theirs.to == options_.self && core.configuration().find(theirs.from) != nullptr) {
    admission.verdict = Verdict::kWelcome;
  }
  if (admission.verdict == Verdict::kReplace &&
      options_.replace_lost_disk_after == Duration::zero()) {
    admission.verdict = Verdict::kRefuse;
  }
  if (admission.verdict == Verdict::kWelcome && core.lacks(theirs.term, theirs.committed)) {
    admission = {Verdict::kRefuse,
                 fmt::format("node {} holds entry {} of term {}, which was committed, and node {} "
                             "was elected without it: their data directories are from different "
                             "moments, and neither is changed. Writes may be in one of them only: "
                             "see 'Directories that contradict each other' in the operations guide",
                             theirs.from.value(), theirs.committed.index.value(),
                             theirs.committed.term.value(), options_.self.value())};
  }
  return admission;
}

// Before anything else is believed: who does not know this level may have misread what is said.
Status Peers::check_level(const replica::Hello& theirs) const {
  const FeatureLevel level = replica_->core().configuration().level;
  if (theirs.levels.has(level)) return {};
  return fail(
      ErrorCode::kWrongIdentity,
      fmt::format("the cluster is at feature level {}, and the program of node {} knows the "
                  "levels {} to {}: start {} one there",
                  level, theirs.from.value(), theirs.levels.oldest, theirs.levels.newest,
                  level > theirs.levels.newest ? "a newer" : "an older"));
}

Status Peers::admit(Instant now, const Peer& peer, const replica::Hello& theirs) {
  if (replica_ != nullptr) {
    replica::Admission admission = judge(theirs);
    if (admission.verdict != Verdict::kRefuse) return {};
    if (may_be_member(theirs) && was_removed(theirs.from)) return was_member(theirs.from);
    return fail(ErrorCode::kWrongIdentity, std::move(admission.sentence));
  }
  if (theirs.to != options_.self) {
    return fail(ErrorCode::kWrongIdentity,
                fmt::format("this is node {}, not node {}; check --peers", options_.self.value(),
                            theirs.to.value()));
  }
  if (!bootstrap_) return {};
  KV_TRY(bootstrap_->peer_hello(theirs));
  // Who has just come may be about to form the cluster itself.
  if (options_.force && !peer.hello) force_at_ = now + kAllHaveAnswered;
  return {};
}

Status Peers::let_in(Instant now, Peer& peer, const replica::Hello& theirs) {
  peer.lost_disk = replica_ != nullptr && replica::admit(theirs, options_.self, cluster_id_,
                                                         replica_->core().configuration())
                                                  .verdict == Verdict::kReplace;
  const Status admitted = admit(now, peer, theirs);
  if (!admitted) {
    refused_by_us(theirs.from, peer, admitted.error().context);
    return admitted;
  }
  if (!peer.hello || !replica::is_outdated(theirs, *peer.hello)) peer.hello = theirs;
  return {};
}

std::string Peers::explain_lost_quorum() const {
  if (replica_ == nullptr || replica_->core().leader() != kNoNode) return {};
  std::set<std::uint64_t> empty;
  for (const auto& [id, peer] : peers_) {
    if (peer.lost_disk) empty.insert(id.value());
  }
  const auto may_have_data = [&empty](NodeId id) { return !empty.contains(id.value()); };
  if (empty.empty() || raft::reached_by_quorum(replica_->core().configuration(), may_have_data)) {
    return {};
  }
  return fmt::format(
      "the quorum is lost: node(s) {} came back with an empty data directory, and the other "
      "members "
      "are not a majority. Put the original directories back, or stop this node and run "
      "'kvcluster recover' (see 'A lost quorum' in the operations guide)",
      fmt::join(empty, ","));
}

void Peers::refused_by_us(NodeId id, Peer& peer, const std::string& sentence) {
  if (std::exchange(peer.refused_here, sentence) == sentence) return;
  handler_.on_refused(id, "this node", sentence);
}

}  // namespace kvcluster::node
