// Optional lease reads (dissertation, 6.4.1). A leader that has recently heard from a quorum serves
// reads without a round trip.
//
// With each reply to the leader, a voter promises not to vote or campaign for its minimum election
// timeout. The voter measures the promise from when it received the message, and the leader from
// when it sent the message, which is no later. No newer leader can therefore exist while the leader
// holds unexpired promises from a quorum. Voters make no new promises to a leader that cannot
// commit (election.cpp).
//
// Every path that takes part in an election checks has_lease_promise():
//
//   - A promise outlasts a closed connection, because the leader may still be running.
//   - A restarted voter assumes that it made a promise just before the restart.
//   - Only a leadership transfer (3.10) overrides a promise. TimeoutNow may arrive at any
//     time, so a leader that has sent it holds no lease for the rest of its term.
//
// Leases assume that all clocks run at nearly the same rate (Config::lease_drift_percent). The
// clocks need not be synchronized.
#include <algorithm>

#include "base/check.hpp"
#include "raft/core_impl.hpp"

namespace kvcluster::raft {
namespace {

// Number of round start times to keep, spread evenly over twice the maximum lease duration.
constexpr std::size_t kMaxRounds = 64;

}  // namespace

Instant Core::Impl::promised_until() const {
  return config.lease_reads ? last_heard + config.election_timeout_min : Instant::min();
}

Duration Core::Impl::lease_promise() const {
  return config.lease_reads && !leader_cannot_commit() ? config.election_timeout_min
                                                       : Duration::zero();
}

void Core::Impl::open_lease_round() {
  if (!config.lease_reads || (!heartbeat_due && !leader_state().lease_rounds.empty())) return;
  ++read_round;
  record_round_start();
}

void Core::Impl::record_round_start() {
  if (!config.lease_reads) return;
  std::deque<LeaseRound>& lease_rounds = leader_state().lease_rounds;
  // An unrecorded round uses the start time of an earlier round, which can only shorten the lease.
  const Duration min_spacing = 2 * config.election_timeout_min / kMaxRounds;
  if (!lease_rounds.empty() && now - lease_rounds.back().opened_at < min_spacing) return;
  if (lease_rounds.size() >= kMaxRounds) lease_rounds.pop_front();
  lease_rounds.push_back({read_round, now});
}

void Core::Impl::record_lease_promise(Progress& peer, const AppendReply& reply) {
  if (!config.lease_reads || reply.lease_duration <= Duration::zero() ||
      reply.read_round > read_round) {
    return;
  }
  const std::deque<LeaseRound>& lease_rounds = leader_state().lease_rounds;
  const auto after =
      std::ranges::upper_bound(lease_rounds, reply.read_round, {}, &LeaseRound::number);
  if (after == lease_rounds.begin()) return;  // the round is too old or from another term
  const Duration promised = std::min(reply.lease_duration, config.election_timeout_min);
  const Duration drift_adjusted = promised * (100 - config.lease_drift_percent) / 100;
  peer.promised_until = std::max(peer.promised_until, std::prev(after)->opened_at + drift_adjusted);
}

Instant Core::Impl::lease_until() const {
  if (!config.lease_reads || role() != Role::kLeader || leader_state().lease_revoked)
    return Instant::min();
  // A single voter needs no lease.
  if (configuration().quorum() < 2) return Instant::min();
  return quorum_value([this](NodeId voter) {
    return voter == config.self ? Instant::max()  // a leader never votes for another node
                                : find_progress(voter)->promised_until;
  });
}

bool Core::Impl::has_valid_lease() const { return now < lease_until(); }

}  // namespace kvcluster::raft
