// ReadIndex (dissertation, 6.4): linearizable reads without a log entry. After reads arrive, the
// leader sends a round of heartbeats. Replies from a quorum prove that it is still the leader. All
// waiting reads share one round. A follower's request can take the place of that round.
#include <algorithm>

#include "base/mutant.hpp"
#include "raft/core_impl.hpp"

namespace kvcluster::raft {

void Core::Impl::on(ReadRequest event) {
  if (role() != Role::kLeader || leader_state().reads.size() >= config.max_pending_reads) {
    out.reads.push_back({event.id, false});
    return;
  }
  leader_state().reads.push_back({.id = event.id, .round = 0, .index = Index(0)});
}

// Claim: if this returns true in term T, commit_index covers every entry that was committed before
// the follower's reads arrived.
//
//   1. After the reads had arrived, the follower still followed this node, so its term was at most
//      T. This node's term is still T. Neither had therefore voted in a later term at that time.
//   2. The first leader after T has all entries that this node has committed (3.6.3), so it is
//      elected in this node's committed configuration or a later one. Only one change of voters is
//      uncommitted at a time, so its quorum overlaps every quorum of the latest configuration
//      (4.3).
//   3. The two nodes are such a quorum. By 1 and 2, no leader after T existed when the reads
//      arrived.
//   4. This node has committed an entry of T, so commit_index covers the commits of all terms to T.
//
// No step depends on how long the request was delayed.
bool Core::Impl::is_confirmed_by(NodeId follower) const {
  const bool is_quorum =
      quorum_value([&](NodeId voter) { return voter == config.self || voter == follower; });
  if (mutated(Mutant::kAnyFollowerConfirms)) return ready();
  if (mutated(Mutant::kFollowerReadBeforeNoop)) return is_quorum;
  return ready() && is_quorum;
}

void Core::Impl::open_read_round() {
  std::vector<PendingRead>& reads = leader_state().reads;
  bool may_read = ready();
  if (mutated(Mutant::kReadBeforeNoop)) may_read = true;
  if (!may_read || reads.empty() || reads.back().round != 0) return;
  // A valid lease makes the round unnecessary (6.4.1).
  const bool leased = has_valid_lease();
  if (!leased) {
    ++read_round;
    round_opened = true;
    record_round_start();
  }
  for (PendingRead& read : reads) {
    read.confirmed = read.confirmed || leased;
    if (read.round != 0) continue;
    read.round = read_round;
    read.index = commit_index;
  }
}

void Core::Impl::record_round_ack(Progress& peer, std::uint64_t round) {
  if (mutated(Mutant::kReadRoundReused)) round = read_round;
  if (round <= read_round) peer.acked_round = std::max(peer.acked_round, round);
}

void Core::Impl::resolve_reads() {
  if (role() != Role::kLeader || leader_state().reads.empty()) return;
  std::vector<PendingRead>& reads = leader_state().reads;
  const std::uint64_t quorum_round = quorum_value([this](NodeId voter) {
    return voter == config.self ? read_round : find_progress(voter)->acked_round;
  });
  // Reads are sorted by round and by index, so the completed reads form a prefix.
  auto done = reads.begin();
  const auto is_done = [this, quorum_round](const PendingRead& read) {
    const bool is_confirmed = read.confirmed || (read.round != 0 && read.round <= quorum_round);
    return is_confirmed && read.index <= emitted;
  };
  while (done != reads.end() && is_done(*done)) {
    out.reads.push_back({done->id, true});
    ++done;
  }
  reads.erase(reads.begin(), done);
}

void Core::Impl::fail_reads() {
  for (const PendingRead& read : leader_state().reads) out.reads.push_back({read.id, false});
  leader_state().reads.clear();
}

}  // namespace kvcluster::raft
