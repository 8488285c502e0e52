// Log replication on the leader: accepts proposals, sends AppendEntries and advances the commit
// index (dissertation, 3.5, 3.6, 10.2).
#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "raft/core_impl.hpp"

namespace kvcluster::raft {
bool Core::Impl::may_propose() const {
  if (role() != Role::kLeader || leader_state().transfer_to != kNoNode) return false;
  return pending_bytes() < config.max_uncommitted_bytes && !apply_is_backlogged();
}

bool Core::Impl::apply_is_backlogged() const {
  return applied < commit_index &&
         log.bytes_between(applied, commit_index) >= config.max_unapplied_bytes;
}

std::size_t Core::Impl::pending_bytes() const {
  const Index stable = std::max(log.base().index, std::min(commit_index, tracker.durable_index()));
  return log.bytes_between(stable, log.last_index());
}

void Core::Impl::on(Propose event) {
  out.proposed = Proposed{.accepted = may_propose(), .term = term, .first = Index(0)};
  if (!out.proposed->accepted) return;
  out.proposed->first = log.last_index().next();
  unwritten.reserve(event.items.size());
  for (Propose::Item& item : event.items) propose(item.kind, std::move(item.payload));
  advance_commit();
}

void Core::Impl::propose(EntryKind kind, Slice payload) {
  if (kind == EntryKind::kConfiguration) {
    const auto proposed = decode_configuration(payload.view());
    KV_CHECK(proposed.has_value() && is_valid_transition(configuration(), *proposed),
             "proposed configuration is malformed or not a valid transition");
  }
  append({term, log.last_index().next(), kind, std::move(payload)});
  if (kind == EntryKind::kConfiguration) match_progress_to_configuration();
}

std::uint64_t Core::Impl::unannounced_commits(const Progress& peer) const {
  const Index announceable = std::min(commit_index, peer.next_index.prev());
  if (peer.state != Progress::State::kReplicate || peer.commit_sent >= announceable) return 0;
  return announceable.value() - peer.commit_sent.value();
}

void Core::Impl::on(AnnounceCommit event) {
  Progress* const peer = find_progress(event.to);
  if (peer != nullptr && unannounced_commits(*peer) > 0) send_empty_append(*peer);
}

void Core::Impl::replicate() {
  std::vector<Progress>& progress = leader_state().progress;
  Instant& commit_notice_deadline = leader_state().commit_notice_deadline;
  const auto needs_notice = [this](const Progress& peer) { return unannounced_commits(peer) > 0; };
  if (commit_notice_deadline == Instant::max() && std::ranges::any_of(progress, needs_notice)) {
    commit_notice_deadline = now + config.commit_notice_delay;
  }
  for (Progress& peer : progress) {
    if (replicate_to(peer)) continue;
    const std::uint64_t count = unannounced_commits(peer);
    const bool due = now >= commit_notice_deadline || count >= config.commit_notice_entries;
    const bool send_notice = count > 0 && due;
    const bool send_round = round_opened && is_voter(peer.id);
    if (heartbeat_due || send_round || send_notice) send_empty_append(peer);
  }
  if (std::ranges::none_of(progress, needs_notice)) commit_notice_deadline = Instant::max();
}

// Returns true if a message was sent.
bool Core::Impl::replicate_to(Progress& peer) {
  if (peer.state == Progress::State::kSnapshot) return false;
  // The next entry was compacted, but the follower may already have it. Probing at the log base is
  // cheaper than sending a snapshot.
  if (peer.next_index <= log.base().index) peer.become_probe(log.base().index.next());
  if (peer.state == Progress::State::kProbe && peer.probe_sent) return false;
  if (peer.state == Progress::State::kProbe) {
    peer.probe_sent = send_append(peer, config.max_append_bytes);
    return peer.probe_sent;
  }
  bool sent = false;
  while (peer.next_index <= log.last_index() &&
         peer.inflight.size() < config.max_inflight_messages &&
         peer.inflight_bytes < config.max_inflight_bytes) {
    const std::size_t window = config.max_inflight_bytes - peer.inflight_bytes;
    if (!send_append(peer, std::min(config.max_append_bytes, window))) break;
    sent = true;
  }
  return sent;
}

// Returns false if the next entry is unreadable. A snapshot replaces it once a checkpoint covers
// it.
bool Core::Impl::send_append(Progress& peer, std::size_t max_bytes) {
  const Index prev = peer.next_index.prev();
  AppendEntries request{.prev = {*log.term_at(prev), prev},
                        .commit_index = commit_index,
                        .read_round = read_round,
                        .entries = {}};
  Index last = prev;
  if (peer.next_index <= log.last_index()) {
    log.copy(peer.next_index, log.last_within(peer.next_index, max_bytes), request.entries);
    if (request.entries.empty()) {
      if (peer.next_index <= checkpointed) begin_snapshot(peer);
      return false;
    }
    last = request.entries.back().index;
    // A probe does not advance next_index. Its reply shows where the logs diverge.
    if (peer.state == Progress::State::kReplicate) {
      peer.on_sent(last, log.bytes_between(prev, last), now);
    }
  }
  peer.commit_sent = std::max(peer.commit_sent, std::min(commit_index, last));
  send_now(peer.id, std::move(request));
  return true;
}

// Sends a heartbeat, which also carries the read round and the commit index. It checks the log at
// next_index - 1 if possible. Otherwise it refers to an entry that is known to match.
void Core::Impl::send_empty_append(Progress& peer) {
  Index prev = peer.next_index.prev();
  if (peer.state == Progress::State::kSnapshot || prev < log.base().index) prev = peer.match_index;
  const std::optional<Term> prev_term = log.term_at(prev);
  EntryId prev_id;  // (0, 0) matches every log
  if (prev_term) prev_id = {*prev_term, prev};
  if (peer.state == Progress::State::kReplicate) {
    peer.commit_sent = std::max(peer.commit_sent, std::min(commit_index, prev_id.index));
  }
  send_now(
      peer.id,
      AppendEntries{
          .prev = prev_id, .commit_index = commit_index, .read_round = read_round, .entries = {}});
}

void Core::Impl::advance_commit() {
  if (role() != Role::kLeader) return;
  // The leader writes in parallel with its followers, so only its durable entries count (10.2.1).
  Index local_match = tracker.durable_index();
  if (mutated(Mutant::kLeaderCountsUndurable)) local_match = log.last_index();
  const Index matched = quorum_value([this, local_match](NodeId voter) {
    return voter == config.self ? local_match : find_progress(voter)->match_index;
  });
  // Only entries of the current term commit by counting replicas. Earlier entries commit indirectly
  // (3.6.2).
  if (matched > commit_index && log.term_at(matched) == term) commit_index = matched;
  if (mutated(Mutant::kCommitOldTerm)) commit_index = std::max(commit_index, matched);
}

}  // namespace kvcluster::raft
