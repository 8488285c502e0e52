// Becoming leader, check-quorum (dissertation, 6.2) and leadership transfer (3.10). Transfers also
// start automatically, based on priority, free disk space and slowness.
#include <algorithm>
#include <tuple>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "raft/core_impl.hpp"

namespace kvcluster::raft {
namespace {

constexpr int kMaxTransferBackoffFactor = 64;  // multiple of Config::priority_transfer_delay
constexpr unsigned kMaxSnapshotFailures = 3;

}  // namespace

void Core::Impl::become_leader() {
  KV_CHECK(role() == Role::kCandidate && hard_state_durable(),
           "only a candidate with a durable vote may become leader");
  state = Leader{};
  leader = config.self;
  quick_retries = 0;
  campaigns_early = false;
  match_progress_to_configuration();
  leader_state().heartbeat_deadline = now + config.heartbeat_interval;
  trace(Trace::Kind::kBecameLeader, kNoNode, log.last_index().value());
  // Append a no-op. Until an entry of this term commits, the leader can neither commit entries of
  // earlier terms (3.6.2) nor serve reads (6.4).
  leader_state().noop_index = log.last_index().next();
  propose(EntryKind::kNoop, Slice());
  advance_commit();
}

void Core::Impl::match_progress_to_configuration() {
  std::vector<Progress> next;
  for (const Member& member : configuration().members) {
    if (member.id == config.self) continue;
    // A member with a new data directory starts with no acknowledged entries.
    Progress* const existing = find_progress(member.id);
    bool keeps_progress = existing != nullptr && existing->incarnation == member.incarnation;
    if (mutated(Mutant::kMatchInherited)) keeps_progress = existing != nullptr;
    if (keeps_progress) {
      next.push_back(std::move(*existing));
      continue;
    }
    Progress added;
    added.id = member.id;
    added.incarnation = member.incarnation;
    added.next_index = log.last_index().next();
    added.last_active = now;  // allow one election timeout for the first reply
    next.push_back(std::move(added));
  }
  leader_state().progress = std::move(next);
}

bool Core::Impl::ready() const {
  return role() == Role::kLeader && commit_index >= leader_state().noop_index;
}

void Core::Impl::tick_leader() {
  bool stalled = disk_stalled();
  if (mutated(Mutant::kDiskHangKeepsLead)) stalled = false;
  if (stalled) {
    // The followers would otherwise wait for their election timeout.
    if (const NodeId successor = best_transfer_target(); successor != kNoNode)
      send_now(successor, TimeoutNow{});
    become_follower(term, kNoNode, "local disk stalled");
    return;
  }
  if (config.check_quorum && !has_active_quorum()) {
    become_follower(term, kNoNode, "lost contact with a quorum");
    return;
  }
  if (config.check_quorum && is_blocked_by_failing_snapshot()) {
    become_follower(term, kNoNode, "quorum depends on a failing snapshot transfer");
    return;
  }
  Leader& leadership = leader_state();
  if (leadership.transfer_to != kNoNode && now >= leadership.transfer_deadline) abort_transfer();
  for (Progress& peer : leadership.progress) {
    if (peer.state == Progress::State::kReplicate && !peer.inflight.empty() &&
        now >= peer.busy_until &&
        now - peer.inflight_since >=
            config.election_timeout_max + transfer_allowance(peer.inflight_bytes)) {
      peer.become_probe(peer.match_index.next());
    }
    tick_snapshot(peer);
    update_health(peer);
  }
  if (leadership.transfer_to == kNoNode) maybe_auto_transfer();
  advance_membership();
  if (now >= leadership.heartbeat_deadline) {
    heartbeat_due = true;
    leadership.heartbeat_deadline = now + config.heartbeat_interval;
  }
}

bool Core::Impl::recently_active(const Progress& peer) const {
  return peer.active &&
         (now - peer.last_active < config.election_timeout_max || now < peer.busy_until);
}

bool Core::Impl::has_active_quorum() const {
  return quorum_value([this](NodeId voter) {
    return voter == config.self || recently_active(*find_progress(voter));
  });
}

// Returns true if nothing can commit until a snapshot is installed, and its transfer keeps failing.
// The leader then steps down, because a voter that it cannot reach may have a better link to the
// follower. Stepping down interrupts reads, so this returns false if another sender would not help:
// the follower rejects the snapshot, the follower lost its log and may be unable to vote, or there
// is no quorum without this node.
bool Core::Impl::is_blocked_by_failing_snapshot() {
  const auto has_quorum_of = [this](const auto& predicate) {
    return quorum_value([&](NodeId voter) {
      if (voter == config.self) return true;
      const Progress& peer = *find_progress(voter);
      return recently_active(peer) && predicate(peer);
    });
  };
  const auto accepts_entries = [](const Progress& peer) {
    return peer.state != Progress::State::kSnapshot;
  };
  if (has_quorum_of(accepts_entries)) {
    for (Progress& peer : leader_state().progress) peer.snapshot_failures = 0;
    return false;
  }
  const auto should_wait_for = [this](const Progress& peer) {
    const auto known = std::ranges::find(known_peers, peer.id, &KnownPeer::id);
    return peer.snapshot_failures < kMaxSnapshotFailures ||
           (known != known_peers.end() && known->log_lost);
  };
  return !has_quorum_of(should_wait_for) &&
         quorum_value([this](NodeId voter) { return voter != config.self; });
}

void Core::Impl::update_health(Progress& peer) {
  // A learner on a high-latency link always lags slightly.
  const bool is_caught_up =
      is_voter(peer.id) ? peer.match_index >= commit_index : is_nearly_caught_up(peer);
  const bool healthy =
      recently_active(peer) && peer.state == Progress::State::kReplicate && is_caught_up;
  if (!healthy) {
    // Lag alone does not end a healthy period.
    if (!recently_active(peer) || peer.state != Progress::State::kReplicate) {
      peer.healthy_since.reset();
    }
  } else if (!peer.healthy_since) {
    peer.healthy_since = now;
  }
}

bool Core::Impl::in_auto_transfer_backoff() const {
  return last_auto_transfer && now - *last_auto_transfer < auto_transfer_backoff;
}

// Returns true in three cases:
//   - This leader and its active followers include a quorum with free disk space.
//   - The followers alone might form such a quorum, assuming that the unreachable ones have space.
//   - This leader has no active quorum, so it is about to step down anyway.
bool Core::Impl::quorum_may_have_space() const {
  if (role() != Role::kLeader) return true;
  const auto quorum_has_space = [&](bool with_self) {
    return quorum_value([&](NodeId voter) {
      if (voter == config.self) return with_self && !storage_full;
      const Progress& peer = *find_progress(voter);
      return recently_active(peer) ? !peer.storage_full : !with_self;
    });
  };
  return quorum_has_space(true) || quorum_has_space(false) || !has_active_quorum();
}

// A transfer is useless if a majority of the disks is known to be full. A leader that is being
// removed from the cluster always transfers leadership.
bool Core::Impl::is_preferred(const Progress& peer) const {
  if (!stays_voter(peer.id)) return false;
  if (!stays_voter(config.self)) return true;
  if (peer.storage_full) return false;
  bool is_fast = !is_slow(peer.id);
  if (mutated(Mutant::kPriorityOfSlowVoter)) is_fast = true;
  if (!storage_full) return is_fast && priority_of(peer.id) > config.priority;
  // Do not transfer as soon as the disk is full. A checkpoint often frees enough space, and the
  // other disks may be about to fill too.
  return now - storage_full_since >= config.priority_transfer_delay && quorum_may_have_space();
}

// Writes stop until the target has the whole log, so it must not lag.
bool Core::Impl::can_relieve(const Progress& peer) const {
  if (mutated(Mutant::kSlowLeaderStays)) return false;
  return std::ranges::count(slow.successors, peer.id) > 0 && stays_voter(peer.id) &&
         recently_active(peer) && !peer.storage_full && peer.match_index >= commit_index;
}

void Core::Impl::on(StorageFull event) {
  if (event.full && !storage_full) storage_full_since = now;
  storage_full = event.full;
  storage_low = event.low_space;
  max_log_bytes = event.max_log_bytes;
  if (storage_low) compact();
}

void Core::Impl::maybe_auto_transfer() {
  // A membership change waits for the transfer of an outgoing leader, which must not back off.
  if (!ready() || (stays_voter(config.self) && in_auto_transfer_backoff())) return;
  const auto rank = [this](NodeId id) { return std::pair(!is_slow(id), priority_of(id)); };
  NodeId best = kNoNode;
  for (const Progress& peer : followers()) {
    const bool is_stable =
        peer.healthy_since && now - *peer.healthy_since >= config.priority_transfer_delay;
    if (!(is_stable && is_preferred(peer)) && !can_relieve(peer)) continue;
    if (best == kNoNode || rank(peer.id) > rank(best)) best = peer.id;
  }
  if (best == kNoNode) return;
  // Back off exponentially. A preferred node that can reach only this leader would otherwise win
  // and lose leadership repeatedly.
  const Duration max_backoff = kMaxTransferBackoffFactor * config.priority_transfer_delay;
  const bool reset_backoff = !last_auto_transfer || now - *last_auto_transfer > 2 * max_backoff;
  auto_transfer_backoff = reset_backoff ? 2 * config.priority_transfer_delay
                                        : std::min(2 * auto_transfer_backoff, max_backoff);
  last_auto_transfer = now;
  start_transfer(best, slow.successors.empty() ? "" : "a majority finds this node slow");
}

NodeId Core::Impl::best_transfer_target() const {
  const Progress* best = nullptr;
  for (const Progress& peer : followers()) {
    if (!stays_voter(peer.id) || !recently_active(peer) ||
        peer.state == Progress::State::kSnapshot) {
      continue;
    }
    const auto rank = [this](const Progress& candidate) {
      return std::tuple(!candidate.storage_full, !is_slow(candidate.id), candidate.match_index,
                        priority_of(candidate.id));
    };
    if (best == nullptr || rank(peer) > rank(*best)) best = &peer;
  }
  return best == nullptr ? kNoNode : best->id;
}

void Core::Impl::on(TransferLeadership event) {
  if (role() != Role::kLeader || leader_state().transfer_to != kNoNode) return;
  if (event.to == kNoNode && configuration().voter_count() < 2) return;  // no other voter
  const NodeId target = event.to == kNoNode ? best_transfer_target() : event.to;
  if (target == kNoNode || target == config.self || !is_voter(target)) {
    trace(Trace::Kind::kTransferAborted, target, 0, "no eligible voter");
    return;
  }
  start_transfer(target);
}

void Core::Impl::start_transfer(NodeId to, const char* reason) {
  leader_state().transfer_to = to;
  leader_state().transfer_deadline = now + config.election_timeout_max;
  leader_state().timeout_now_sent = false;
  trace(Trace::Kind::kTransferStarted, to, 0, reason);
  advance_transfer();
}

void Core::Impl::abort_transfer() {
  const NodeId target = std::exchange(leader_state().transfer_to, kNoNode);
  trace(Trace::Kind::kTransferAborted, target, 0, "the target did not take over in time");
  if (Progress* peer = find_progress(target)) peer->healthy_since.reset();
}

void Core::Impl::advance_transfer() {
  Leader& leadership = leader_state();
  if (leadership.transfer_to == kNoNode || leadership.timeout_now_sent) return;
  const Progress* target = find_progress(leadership.transfer_to);
  if (target == nullptr || target->match_index < log.last_index()) return;
  leadership.timeout_now_sent = true;
  leadership.lease_revoked = true;  // the target may now win an election at any time
  send_now(leadership.transfer_to, TimeoutNow{});
}

void Core::Impl::receive(NodeId from, const TimeoutNow&) {
  if (role() != Role::kFollower || !may_campaign()) return;
  // Skip the pre-vote, because voters with an active leader would reject it (3.10).
  trace(Trace::Kind::kAskedToCampaign, from);
  become_candidate(/*transfer=*/true);
}

}  // namespace kvcluster::raft
