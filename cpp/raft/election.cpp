// Elections: timeouts, pre-vote, candidacy (dissertation, 3.4 and 9.6).
#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "raft/core_impl.hpp"

namespace kvcluster::raft {
namespace {

constexpr Duration kQuickRetryMin = std::chrono::milliseconds(10);
constexpr Duration kQuickRetryMax = std::chrono::milliseconds(20);
constexpr int kPrimaryTimeoutDivisor = 10;

std::uint64_t ticks(Duration duration) { return static_cast<std::uint64_t>(duration.count()); }

}  // namespace

void Core::Impl::restart_election_timer() {
  election_timeout = Duration(
      random.between(ticks(config.election_timeout_min), ticks(config.election_timeout_max)));
  election_deadline = now + election_timeout;
  if (auto* const follower = std::get_if<Follower>(&state)) follower->leader_lost = false;
}

// Only the pre-vote starts early. The election itself has the normal timeout.
void Core::Impl::maybe_campaign_early() {
  if (!campaigns_early || role() == Role::kLeader) return;
  const Duration delay = Duration(random.between(ticks(config.election_timeout_min),
                                                 ticks(config.election_timeout_max))) /
                         kPrimaryTimeoutDivisor;
  election_deadline = std::min(election_deadline, std::max(now + delay, promised_until()));
}

void Core::Impl::on_leader_contact(NodeId from) {
  KV_CHECK(role() != Role::kLeader, "two leaders in one term");
  KV_CHECK(leader == kNoNode || leader == from, "two leaders in one term");
  campaigns_early = false;
  if (role() != Role::kFollower || leader != from) {
    become_follower(term, from, "heard from the leader");
    if (uncommitted_since) uncommitted_since = now;  // give the new leader a full timeout
  }
  postpone_election();
}

void Core::Impl::postpone_election() {
  if (leader_cannot_commit()) return;
  last_heard = now;
  election_deadline = std::max(now, leader_busy_until) + election_timeout;
  std::get<Follower>(state).leader_lost = false;
  quick_retries = 0;
}

bool Core::Impl::has_active_leader() const {
  if (role() == Role::kLeader) return true;  // check-quorum deposes an isolated leader
  return leader != kNoNode && now - last_heard < config.election_timeout_min;
}

Duration Core::Impl::stall_timeout() const {
  return config.disk_stall_timeout + transfer_allowance(pending_bytes());
}

bool Core::Impl::disk_stalled() const {
  const auto since = tracker.waiting_since();
  return since && now - *since >= stall_timeout();
}

void Core::Impl::track_commit_progress(Index commit_before) {
  if (commit_index >= log.last_index()) {
    uncommitted_since.reset();
  } else if (!uncommitted_since || commit_index != commit_before || apply_is_backlogged()) {
    uncommitted_since = now;
  }
}

// A leader can pass check-quorum and still be unable to commit. For example, one follower's disk is
// stalled, and other followers are reachable only from this voter. Heartbeats from such a leader do
// not reset the election timer. This cannot depose a working leader, because voters that see
// commits reject the pre-vote.
bool Core::Impl::leader_cannot_commit() const {
  return uncommitted_since && now - *uncommitted_since >= stall_timeout();
}

bool Core::cannot_commit() const { return impl_->leader_cannot_commit(); }

bool Core::Impl::may_campaign() const {
  return is_voter(config.self) && !repair_floor && !disk_stalled();
}

void Core::Impl::become_follower(Term new_term, NodeId new_leader, const char* reason) {
  const Role old_role = role();
  const bool term_advanced = new_term > term;
  if (new_term > term) set_hard_state(new_term, kNoNode);
  if (old_role == Role::kLeader) fail_reads();
  if (old_role != Role::kFollower) state = Follower{.since = now};
  leader = new_leader;
  if (old_role == Role::kLeader) {
    trace(Trace::Kind::kSteppedDown, new_leader, 0, reason);
  } else if (old_role != Role::kFollower || new_leader != kNoNode) {
    trace(Trace::Kind::kBecameFollower, new_leader, 0, reason);
  }
  // A follower that only learns of a newer term keeps its timer. Only contact with a leader or a
  // granted vote resets it.
  if (old_role != Role::kFollower) restart_election_timer();
  // The pre-vote used a stale term, so retry with the new term.
  if (old_role == Role::kPreCandidate && term_advanced && new_leader == kNoNode)
    schedule_quick_retry();
}

void Core::Impl::on_election_timeout() {
  KV_CHECK(!has_lease_promise(), "cannot campaign during a lease promise");
  const auto* const follower = std::get_if<Follower>(&state);
  if (follower != nullptr && !follower->leader_lost) {
    const auto silence = std::chrono::duration_cast<std::chrono::milliseconds>(
        now - std::max(last_heard, follower->since));
    trace(Trace::Kind::kElectionTimeout, leader, static_cast<std::uint64_t>(silence.count()));
  }
  leader = kNoNode;
  restart_election_timer();
  if (!may_campaign()) {
    state = Follower{.since = now};
    return;
  }
  if (mutated(Mutant::kNoPreVote)) return become_candidate(/*transfer=*/false);
  if (config.pre_vote) {
    become_pre_candidate();
  } else {
    become_candidate(/*transfer=*/false);
  }
}

void Core::Impl::become_pre_candidate() {
  state = Candidate{.pre_vote = true, .votes = {{config.self, true}}};
  trace(Trace::Kind::kPreCandidate);
  if (has_won_election()) {
    become_candidate(/*transfer=*/false);
    return;
  }
  for_each_other_voter([this](NodeId voter) {
    out.messages_now.push_back(
        {config.self, voter, term.next(), RequestVote{.last_log = log.last(), .pre_vote = true}});
  });
}

void Core::Impl::become_candidate(bool transfer) {
  NodeId own_vote = config.self;
  if (mutated(Mutant::kSelfVoteUnrecorded)) own_vote = kNoNode;
  set_hard_state(term.next(), own_vote);
  // The self-vote is counted, and the requests are sent, only once the vote is durable (3.8).
  state = Candidate{.votes = {}, .self_vote_sequence = hard_state_sequence};
  leader = kNoNode;
  campaigns_early = false;
  restart_election_timer();
  trace(Trace::Kind::kCandidate);
  for_each_other_voter([this, transfer](NodeId voter) {
    send_after_persist(voter, RequestVote{.last_log = log.last(), .transfer = transfer});
  });
}

void Core::Impl::count_vote(NodeId from, bool granted) {
  auto& [pre_vote, votes, self_vote_sequence, quick_retry_due] = std::get<Candidate>(state);
  if (std::ranges::find(votes, from, &Vote::from) != votes.end()) return;
  votes.push_back({from, granted});
  if (!granted) {
    on_vote_rejected();
    return;
  }
  const auto granted_count =
      static_cast<std::uint64_t>(std::ranges::count(votes, true, &Vote::granted));
  trace(Trace::Kind::kVoteReceived, from, granted_count, pre_vote ? "pre-vote" : "vote");
  // Other votes may arrive before the self-vote is known to be durable.
  if (!has_won_election() || self_vote_sequence != 0) return;
  if (pre_vote) {
    become_candidate(/*transfer=*/false);
  } else {
    become_leader();
  }
}

bool Core::Impl::has_won_election() const {
  const std::vector<Vote>& votes = std::get<Candidate>(state).votes;
  return quorum_value([&votes](NodeId voter) {
    const auto vote = std::ranges::find(votes, voter, &Vote::from);
    return vote != votes.end() && vote->granted;
  });
}

void Core::Impl::on_vote_rejected() {
  // The voter may not have noticed the leader's closed connection yet, or the vote may be split.
  // Retry quickly a few times before waiting for a full election timeout.
  bool& due = std::get<Candidate>(state).quick_retry_due;
  if (!std::exchange(due, true)) schedule_quick_retry();
}

void Core::Impl::schedule_quick_retry() {
  if (quick_retries == 0) return;
  --quick_retries;
  const Instant retry_at =
      now + Duration(random.between(ticks(kQuickRetryMin), ticks(kQuickRetryMax)));
  election_deadline = std::min(election_deadline, std::max(retry_at, promised_until()));
}

}  // namespace kvcluster::raft
