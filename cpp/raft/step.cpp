// Dispatches an event to its handler and collects the resulting effects.
#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "raft/core_impl.hpp"

namespace kvcluster::raft {
namespace {

// Limits the log retained for a snapshot recipient, as a multiple of Config::retained_log_bytes.
constexpr std::size_t kSnapshotRetentionFactor = 8;

}  // namespace

Effects Core::Impl::step(Instant at, Event event) {
  KV_CHECK(at >= now, "time moved backwards");
  // A process that did not run, as after SIGSTOP, could not receive the completion of its sync.
  const Duration long_pause = config.disk_stall_timeout / 2;
  if (at - now > long_pause) {
    const Duration pause = at - std::clamp(next_deadline(), now, at);
    if (pause > long_pause) tracker.postpone(pause, at);
  }
  now = at;
  const PreviousState previous = capture_state();
  std::visit([this](auto& alternative) { on(std::move(alternative)); }, event);
  if (role() == Role::kLeader) {
    open_lease_round();
    open_read_round();
    replicate();
  }
  collect_committed();
  resolve_reads();
  collect_persist();
  track_commit_progress(previous.commit_index);
  out.role_changed = role() != previous.role || term != previous.term || leader != previous.leader;
  check_invariants(previous);
  return finish();
}

Effects Core::Impl::finish() {
  heartbeat_due = false;
  round_opened = false;
  out.next_deadline = next_deadline();
  return std::exchange(out, {});
}

void Core::Impl::on(Tick) {
  if (role() == Role::kLeader) {
    tick_leader();
  } else if (now >= election_deadline) {
    on_election_timeout();
  }
  // Since the last checkpoint, followers may have caught up or this node may have stepped down.
  if (storage_low) compact();
}

void Core::Impl::on(Receive event) {
  Message& message = event.message;
  if (message.to != config.self || message.from == config.self || message.from == kNoNode ||
      message.term > kMaxTerm) {
    return;
  }
  // RequestVote has its own rules for newer terms (4.2.3, 9.6).
  if (const auto* request = std::get_if<RequestVote>(&message.body)) {
    receive_vote_request(message, *request);
    return;
  }
  if (!check_term(message)) return;
  std::visit(
      [this, &message](auto& body) {
        if constexpr (!std::is_same_v<std::remove_cvref_t<decltype(body)>, RequestVote>) {
          receive(message.from, body);
        }
      },
      message.body);
}

bool Core::Impl::check_term(const Message& message) {
  if (message.term > term) {
    become_follower(message.term, kNoNode, "saw a newer term");
    return true;
  }
  if (message.term == term) return true;
  // A pre-vote does not update the voter's term, so a valid reply may carry an older term.
  const auto* vote = std::get_if<VoteReply>(&message.body);
  if (vote != nullptr && vote->pre_vote) return true;
  // The rejection carries the current term, which makes a stale leader step down (Raft
  // dissertation, section 3.3).
  if (const auto* append_request = std::get_if<AppendEntries>(&message.body)) {
    reject_append(message.from, *append_request);
  } else if (const auto* snapshot = std::get_if<InstallSnapshot>(&message.body)) {
    send_reply(message.from, SnapshotReply{.last = snapshot->last});
  }
  return false;
}

void Core::Impl::on(Persisted event) {
  tracker.complete(event.sequence, now);
  evict();
  maybe_clear_repair_floor();
  auto* const candidate = std::get_if<Candidate>(&state);
  if (candidate != nullptr && candidate->self_vote_sequence != 0 &&
      tracker.completed() >= candidate->self_vote_sequence) {
    candidate->self_vote_sequence = 0;
    // The requests leave only now, and the voters need as long for their own syncs.
    Instant deadline = now + election_timeout;
    if (mutated(Mutant::kTimerIncludesOwnVote)) deadline = election_deadline;
    election_deadline = deadline;
    count_vote(config.self, /*granted=*/true);
  } else if (role() == Role::kLeader) {
    advance_commit();
  }
}

void Core::Impl::on(PeerConnected event) {
  auto known = std::ranges::find(known_peers, event.peer, &KnownPeer::id);
  const bool restarted = known == known_peers.end() || known->run_id != event.run_id;
  if (known == known_peers.end() && known_peers.size() < kMaxMembers) {
    known = known_peers.emplace(known);
  } else if (known == known_peers.end()) {  // reuse the record of a former member
    known = std::ranges::find_if(known_peers, [this](const KnownPeer& peer) {
      return configuration().find(peer.id) == nullptr;
    });
  }
  if (known != known_peers.end())
    *known = {event.peer, event.priority, event.run_id, event.log_lost};
  if (Progress* peer = find_progress(event.peer)) {
    // A restarted peer can have a shorter log if its disk lost synced writes in a power failure, or
    // if it runs on an old copy of its data directory. A peer with a newer term is exempt, because
    // a later leader may have truncated its log.
    bool lost_entries =
        restarted && !event.log_lost && event.term <= term && event.log_end < peer->match_index;
    if (mutated(Mutant::kTrustShortLog)) lost_entries = false;
    if (lost_entries) trace(Trace::Kind::kEntriesLost, event.peer, peer->match_index.value());
    if (lost_entries || event.log_lost) peer->reset(log.last_index().next());
    // Messages in flight on the old connection may be lost, so repeat the chunk or probe again. A
    // peer that has discarded its part of the snapshot asks for offset 0.
    if (peer->state == Progress::State::kSnapshot && !restarted) {
      peer->snapshot_failures = 0;
      if (peer->snapshot.chunk) send_chunk(*peer);
    } else {  // If nothing has matched yet, keep the current next_index.
      const Index match = peer->match_index;
      peer->become_probe(match > Index(0) ? match.next() : peer->next_index);
    }
    peer->active = true;
  }
  maybe_campaign_early();
}

void Core::Impl::on(PeerAlive event) {
  if (Progress* peer = find_progress(event.peer)) {
    peer->last_active = now;
    peer->inflight_since = now;  // the in-flight messages are delayed, not lost
    peer->snapshot.delivered = true;
  } else if (role() == Role::kFollower && event.peer == leader) {
    // The large message also delays updates of the commit index.
    if (uncommitted_since) uncommitted_since = now;
    postpone_election();
  }
}

void Core::Impl::on(PeerBusy event) {
  if (Progress* peer = find_progress(event.peer)) {
    peer->busy_until = now + stall_timeout();
  } else if (role() == Role::kFollower && event.peer == leader) {
    if (uncommitted_since)
      uncommitted_since =
          std::min(now, *uncommitted_since + std::min(event.elapsed, now - last_heard));
    postpone_election();
    leader_busy_until = std::max(leader_busy_until, now + std::min(event.elapsed, stall_timeout()));
    if (!leader_cannot_commit()) election_deadline = now + stall_timeout() + election_timeout;
  }
}

void Core::Impl::on(Resumed event) {
  const auto postpone = [&](Instant& since) { since = std::min(now, since + event.stall); };
  tracker.postpone(event.stall, now);
  if (uncommitted_since) postpone(*uncommitted_since);
  if (role() != Role::kLeader) return;
  for (Progress& peer : leader_state().progress) {
    postpone(peer.last_active);
    postpone(peer.inflight_since);
  }
}

void Core::Impl::on(PeerLost event) {
  if (Progress* peer = find_progress(event.peer)) {
    peer->become_probe(peer->match_index > Index(0) ? peer->match_index.next() : peer->next_index);
    peer->active = false;
    // A probe sent now would be lost. Later heartbeats act as probes.
    peer->probe_sent = true;
    if (leader_state().transfer_to == event.peer) abort_transfer();
    return;
  }
  if (event.peer != leader || role() != Role::kFollower) return;
  // Fast failover: the leader's process has probably exited. The jitter avoids split votes. If only
  // the link failed, pre-vote prevents a term change.
  trace(Trace::Kind::kLeaderLost, event.peer);
  leader = kNoNode;
  std::get<Follower>(state).leader_lost = true;
  quick_retries = 3;
  const auto jitter =
      static_cast<std::uint64_t>(std::max(config.peer_lost_jitter_max, Duration::zero()).count());
  const Instant campaign_at = std::max(now, promised_until()) + Duration(random.between(0, jitter));
  election_deadline = std::min(election_deadline, campaign_at);
}

void Core::Impl::on(Applied event) {
  if (event.index <= applied) return;
  KV_CHECK(event.index <= emitted, "applied an uncommitted entry");
  applied = event.index;
  evict();
  // An applied configuration cannot be rolled back, so its predecessors are no longer needed.
  while (configurations.size() > 1 && configurations[1].index <= applied) {
    configurations.erase(configurations.begin());
  }
}

// An evicted entry is read back from the WAL, so it must have been written.
void Core::Impl::evict() {
  log.evict(std::max(log.base().index, std::min(applied, tracker.durable_index())));
}

void Core::Impl::on(Compact event) {
  KV_CHECK(event.index <= applied, "cannot compact unapplied entries");
  if (mutated(Mutant::kCompactedTooFar)) event.index = applied;
  checkpointed = event.index;
  compact();
}

// Some entries are retained for lagging followers, because they are cheaper to send than a
// snapshot. More are retained for a snapshot recipient, which needs all entries written during the
// transfer. Without them, it would need one snapshot after another for as long as writes continue.
void Core::Impl::compact() {
  if (checkpointed <= log.base().index) return;
  const std::size_t retained = config.retained_log_bytes;
  Index default_base = log.last_before(retained, checkpointed);
  // Even when space is low, keep the entries that active followers need. A snapshot would use more.
  if (storage_low)
    default_base = std::max(default_base, std::min(checkpointed, min_active_match_index()));
  // If a transfer outpaces the clients' writes, the log grows by less than the snapshot's size.
  std::uint64_t snapshot_bytes = 0;
  for (const Progress& peer : followers()) {
    if (peer.snapshot_sent) snapshot_bytes = std::max(snapshot_bytes, peer.snapshot_bytes);
  }
  const Index min_base =
      log.last_before(kSnapshotRetentionFactor * retained + 2 * snapshot_bytes, checkpointed);
  const Index new_base = std::min(default_base, std::max(min_snapshot_resume_index(), min_base));
  if (new_base <= log.base().index) return;
  log.compact(new_base);
  out.log_compacted = new_base;
}

// Ignores followers that are inactive or receiving a snapshot.
Index Core::Impl::min_active_match_index() const {
  Index lowest = log.last_index();
  for (const Progress& peer : followers()) {
    if (!recently_active(peer) || peer.state == Progress::State::kSnapshot) continue;
    lowest = std::min(lowest, peer.match_index);
  }
  return lowest;
}

Index Core::Impl::min_snapshot_resume_index() const {
  Index lowest = log.last_index();
  for (const Progress& peer : followers()) {
    if (!peer.snapshot_sent || (storage_low && !recently_active(peer))) continue;
    const Index resume_index = std::max(*peer.snapshot_sent, peer.match_index);
    // A follower whose entries are already compacted needs another snapshot anyway.
    if (resume_index >= log.base().index) lowest = std::min(lowest, resume_index);
  }
  return lowest;
}

Index Core::Impl::max_appliable_index() const {
  // The caller is about to restore the state machine from a snapshot. Later entries must wait.
  if (incoming_snapshot && incoming_snapshot->is_last_chunk) return emitted;
  return commit_index;
}

void Core::Impl::collect_committed() {
  const Index batch_end = emitted.plus(config.max_committed_per_step);
  const Index through = std::min(max_appliable_index(), batch_end);
  log.copy(emitted.next(), through, out.committed);
  emitted = through;
  if (mutated(Mutant::kBatchedApplySkips))
    emitted = std::min(through.next(), max_appliable_index());
}

// A torn write can persist the hard state without the truncation and the entries that follow it.
// The commit index must therefore not cover old entries that the batch replaces.
Index Core::Impl::persistable_commit_index(const std::vector<Entry>& appended) const {
  if (truncate_from) return std::min(commit_index, truncate_from->prev());
  return appended.empty() ? commit_index : std::min(commit_index, appended.front().index.prev());
}

void Core::Impl::collect_persist() {
  const bool has_writes = log_reset || hard_state_changed || truncate_from || !unwritten.empty();
  if (!has_writes && after_persist.empty()) return;
  PersistBatch batch;
  batch.sequence = tracker.open(log.last_index(), now);
  if (has_writes)
    batch.hard_state = HardState{term, voted_for, persistable_commit_index(unwritten)};
  batch.log_reset = std::exchange(log_reset, std::nullopt);
  batch.truncate_from = std::exchange(truncate_from, std::nullopt);
  batch.entries = std::exchange(unwritten, {});
  batch.messages = std::exchange(after_persist, {});
  hard_state_changed = false;
  out.persist = std::move(batch);
}

void Core::Impl::send_now(NodeId to, Body body) {
  out.messages_now.push_back({config.self, to, term, std::move(body)});
}

void Core::Impl::send_after_persist(NodeId to, Body body) {
  after_persist.push_back({config.self, to, term, std::move(body)});
}

void Core::Impl::send_reply(NodeId to, Body body, Index acked_index) {
  if (hard_state_durable() && acked_index <= tracker.durable_index()) {
    send_now(to, std::move(body));
  } else {
    send_after_persist(to, std::move(body));
  }
}

void Core::Impl::trace(Trace::Kind kind, NodeId peer, std::uint64_t value, const char* detail) {
  out.trace.push_back({kind, term, peer, value, detail});
}

void Core::Impl::set_hard_state(Term new_term, NodeId vote_for) {
  KV_CHECK(new_term > term || (new_term == term && voted_for == kNoNode),
           "cannot lower the term or vote twice in one term");
  term = new_term;
  voted_for = vote_for;
  hard_state_changed = true;
  hard_state_sequence = tracker.next_sequence();
}

bool Core::Impl::hard_state_durable() const {
  return !hard_state_changed && tracker.completed() >= hard_state_sequence;
}

void Core::Impl::append(Entry entry) {
  if (entry.kind == EntryKind::kConfiguration) {
    // A configuration takes effect when it is appended, even before it is committed (Raft
    // dissertation, section 4.1).
    auto decoded = decode_configuration(entry.payload.view());
    KV_CHECK(decoded.has_value(), "malformed configuration entry");
    configurations.push_back({entry.index, *std::move(decoded)});
  }
  log.append(entry);
  unwritten.push_back(std::move(entry));
}

void Core::Impl::truncate(Index from) {
  KV_CHECK(from > commit_index, "cannot truncate a committed entry");
  KV_CHECK(role() != Role::kLeader, "a leader must not truncate its log");
  trace(Trace::Kind::kLogTruncated, leader, from.value());
  log.truncate(from);
  tracker.on_truncated(from);
  truncate_from = from;
  if (mutated(Mutant::kNoConfigurationRollback)) return;
  while (configurations.back().index >= from) configurations.pop_back();
}

void Core::Impl::maybe_clear_repair_floor() {
  if (!repair_floor) return;
  const Index durable = tracker.durable_index();
  if (EntryId{log.term_at(durable).value_or(Term(0)), durable} >= *repair_floor) {
    repair_floor.reset();
  }
}

const Configuration& Core::Impl::configuration() const {
  if (mutated(Mutant::kConfigurationAtCommit)) {
    for (auto it = configurations.rbegin(); it != configurations.rend(); ++it) {
      if (it->index <= commit_index) return it->configuration;
    }
    return configurations.front().configuration;
  }
  return configurations.back().configuration;
}

std::uint32_t Core::Impl::priority_of(NodeId id) const {
  if (id == config.self) return config.priority;
  const auto known = std::ranges::find(known_peers, id, &KnownPeer::id);
  return known == known_peers.end() ? 0 : known->priority;
}

}  // namespace kvcluster::raft
