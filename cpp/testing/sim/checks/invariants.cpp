#include "testing/sim/checks/invariants.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <functional>
#include <iterator>
#include <utility>

#include "kv/codec/command_entry.hpp"
#include "testing/sim/trace.hpp"

namespace kvcluster::sim {
namespace {

template <typename T>
T& grow_and_get(std::vector<T>& values, std::uint64_t index) {
  if (values.size() <= index) values.resize(std::max<std::size_t>(index + 1, values.size() * 2));
  return values[index];
}

// Returns the first uncompacted index at or after `from`. A restore skips about 2^51 indexes.
Index first_in_log(const raft::Core& core, Index from) {
  return core.entry(from) ? from : std::max(from, core.status().first_index);
}

// Independent of raft::quorum_value(), so that a bug there cannot hide itself.
bool is_quorum(const raft::Configuration& configuration, const auto& agrees) {
  const auto majority_with = [&](raft::MemberRole role) {
    int margin = 0;
    for (const raft::Member& member : configuration.members) {
      if (member.role != raft::MemberRole::kVoter && member.role != role) continue;
      margin += agrees(member.id) ? 1 : -1;
    }
    return margin > 0;
  };
  return majority_with(raft::MemberRole::kOutgoing) && majority_with(raft::MemberRole::kIncoming);
}

std::uint64_t hash_entry(const raft::Entry& entry) {
  return hash_combine(hash_bytes(entry.payload.view()), static_cast<std::uint64_t>(entry.kind));
}

}  // namespace

void TermLog::reset(raft::EntryId base) {
  base_ = base;
  terms_.clear();
}

void TermLog::truncate(Index from) {
  if (from <= base_.index) {
    terms_.clear();
    return;
  }
  const std::uint64_t keep = from.value() - base_.index.value() - 1;
  if (keep < terms_.size()) terms_.resize(static_cast<std::size_t>(keep));
}

raft::EntryId TermLog::last() const {
  return terms_.empty() ? base_ : raft::EntryId{terms_.back(), base_.index.plus(terms_.size())};
}

std::optional<Term> TermLog::term_at(Index index) const {
  if (index == base_.index) return base_.term;
  if (index < base_.index) return std::nullopt;
  const std::uint64_t offset = index.value() - base_.index.value() - 1;
  if (offset >= terms_.size()) return std::nullopt;
  return terms_[static_cast<std::size_t>(offset)];
}

Invariants::Invariants(std::size_t nodes, std::int64_t max_drift_ppm)
    : nodes_(nodes + 1), time_check_(nodes, max_drift_ppm) {}

void Invariants::report(Check check, std::uint8_t node, std::string text) {
  if (check == Check::kTime && !checks_time_) return;
  if (!violation_) violation_ = Violation{check, now_, node, std::move(text)};
}

void Invariants::on_wipe(std::uint8_t id) {
  record_lost_log(nodes_[id]);
  TermLog lost = std::move(nodes_[id].lost);
  nodes_[id] = {};
  nodes_[id].lost = std::move(lost);
  nodes_[id].lost_data = true;
  if (id < votes_.size()) votes_[id].clear();  // on_elected() still checks election safety
}

void Invariants::on_disk_rollback(std::uint8_t id) {
  const raft::Incarnation incarnation = nodes_[id].incarnation;
  const Index max_synced = std::max(
      {nodes_[id].max_synced, nodes_[id].synced.last().index, nodes_[id].appended.base().index});
  on_wipe(id);
  nodes_[id].incarnation = incarnation;
  nodes_[id].max_synced = max_synced;
}

bool Invariants::is_fully_replicated(std::uint8_t id) const {
  const raft::EntryId last = nodes_[id].synced.last();
  for (std::size_t other = 1; other < nodes_.size(); ++other) {
    if (other != id && !nodes_[other].synced.covers(last)) return false;
  }
  return true;
}

// Lost entries still count towards a quorum, because their acknowledgement may reach the leader
// later. If the node loses data again during its repair, keeps the more up-to-date log.
void Invariants::record_lost_log(NodeRecord& node) {
  if (node.synced.last() >= node.lost.last()) node.lost = std::move(node.synced);
}

void Invariants::on_start(std::uint8_t id, const raft::Restored& restored, bool resumes_repair) {
  NodeRecord& node = nodes_[id];
  const bool discarded = restored.repair_floor && !resumes_repair;
  TermLog recovered;
  recovered.reset(restored.log_base);
  for (const raft::Entry& entry : restored.entries) recovered.append(entry.term);
  const raft::HardState& loaded = restored.hard_state;
  const raft::HardState& synced = node.synced_state;
  if (loaded.current_term < synced.current_term ||
      (loaded.current_term == synced.current_term && synced.voted_for != kNoNode &&
       loaded.voted_for != synced.voted_for)) {
    report(Check::kDurability, id,
           fmt::format("node {} synced term {} and vote {}, but restarted with term {} and vote {}",
                       id, synced.current_term.value(), synced.voted_for.value(),
                       loaded.current_term.value(), loaded.voted_for.value()));
  }
  // An unsynced truncation may have survived the crash, and so may an unsynced reset.
  const Index newest = std::min(node.synced.last().index, node.truncated_from.prev());
  const auto term = node.synced.term_at(newest);
  const bool covered = !term || recovered.covers({*term, newest}) ||
                       (discarded && *restored.repair_floor >= raft::EntryId{*term, newest});
  if (!node.reset_unsynced && !covered) {
    report(Check::kDurability, id,
           fmt::format("node {} synced entry {} of term {}, but restarted with last index {}", id,
                       newest.value(), term->value(), recovered.last().index.value()));
  }
  node.max_synced =
      std::max({node.max_synced, node.synced.last().index, node.appended.base().index});
  if (discarded) record_lost_log(node);
  for (NodeRecord& other : nodes_) other.peer_run_ids[id] = 0;  // peers have not seen this run yet
  node.peer_run_ids = {};
  node.appended = recovered;
  node.synced = std::move(recovered);
  node.synced_state = restored.hard_state;
  node.last_truncation = 0;
  mark_truncations_synced(node);
  node.applied = restored.applied;
  node.commit = {};
  time_check_.on_start(id);
  newest_term_ = std::max(newest_term_, restored.hard_state.current_term);
}

void Invariants::mark_truncations_synced(NodeRecord& node) {
  node.truncated_from = Index(UINT64_MAX);
  node.reset_unsynced = false;
}

void Invariants::apply_batch(TermLog& log, const raft::PersistBatch& batch) {
  if (batch.log_reset) log.reset(*batch.log_reset);
  if (batch.truncate_from) log.truncate(*batch.truncate_from);
  for (const raft::Entry& entry : batch.entries) log.append(entry.term);
}

void Invariants::on_batch_created(std::uint8_t id, const raft::PersistBatch& batch) {
  NodeRecord& node = nodes_[id];
  if (batch.log_reset || batch.truncate_from) node.last_truncation = batch.sequence;
  if (batch.log_reset) node.reset_unsynced = true;
  if (batch.truncate_from)
    node.truncated_from = std::min(node.truncated_from, *batch.truncate_from);
  if (batch.log_reset) node.appended.reset(*batch.log_reset);
  if (batch.truncate_from) node.appended.truncate(*batch.truncate_from);
  for (const raft::Entry& entry : batch.entries) {
    const raft::EntryId last = node.appended.last();
    if (entry.index != last.index.next()) {
      report(Check::kLogMatching, id,
             fmt::format("node {} appended entry {} after entry {}", id, entry.index.value(),
                         last.index.value()));
    }
    check_log_matching(id, entry, last.term);
    node.appended.append(entry.term);
  }
}

void Invariants::check_log_matching(std::uint8_t id, const raft::Entry& entry, Term prev_term) {
  std::vector<KnownEntry>& same_index = entries_[entry.index];
  const auto known = std::ranges::find(same_index, entry.term, &KnownEntry::term);
  const std::uint64_t hash = hash_entry(entry);
  if (known == same_index.end()) {
    same_index.push_back({entry.term, prev_term, hash});
    return;
  }
  if (known->hash != hash || known->prev_term != prev_term) {
    report(Check::kLogMatching, id,
           fmt::format("node {} has a different payload or predecessor for entry ({}, {})", id,
                       entry.term.value(), entry.index.value()));
  }
}

void Invariants::on_batch_synced(std::uint8_t id, const raft::PersistBatch& batch) {
  NodeRecord& node = nodes_[id];
  apply_batch(node.synced, batch);
  if (batch.sequence >= node.last_truncation) mark_truncations_synced(node);
  if (batch.hard_state) node.synced_state = *batch.hard_state;
}

void Invariants::observe(std::uint8_t id, const raft::Core& core, const kv::StateMachine& state) {
  NodeRecord& node = nodes_[id];
  const Index commit = core.commit_index();
  const Index applied = state.applied();
  newest_term_ = std::max(newest_term_, core.term());
  if (commit < node.commit || applied < node.applied) {
    report(Check::kMonotonicIndexes, id,
           fmt::format("node {}: commit {} -> {}, applied {} -> {}", id, node.commit.value(),
                       commit.value(), node.applied.value(), applied.value()));
  }
  if (applied > commit || commit > core.last_index()) {
    report(Check::kIndexOrder, id,
           fmt::format("node {}: applied {}, commit {}, last {}", id, applied.value(),
                       commit.value(), core.last_index().value()));
  }
  observe_members(core);
  check_configuration(id, core);
  if (auto text = time_check_.observe(id, core, state, now_)) report(Check::kTime, id, *text);
  const bool was_leader = node.led_term == core.term();
  if (core.role() == raft::Role::kLeader) node.led_term = core.term();
  if (commit > node.commit) {
    node.commit = commit;
    if (core.role() == raft::Role::kLeader) check_match_indexes(id, core);
    if (commit > committed_.index) {
      if (leader_configs_.empty()) leader_configs_.push_back(core.configuration());
      for (Index index = first_in_log(core, committed_.index.next()); index <= commit;
           index = index.next()) {
        configs_at_commit_[index] = leader_configs_.size();
      }
      if (const auto entry = core.entry(commit)) {
        // A later leader could still overwrite such an entry (dissertation, 3.6.2).
        if (was_leader && entry->term != core.term()) {
          report(Check::kLeaderCompleteness, id, "a leader committed an entry of an earlier term");
        }
        committed_ = entry->id();
        commit_term_ = core.term();
      }
    }
  }
  if (applied <= node.applied) return;
  for (Index index = first_in_log(core, node.applied.next()); index <= applied;
       index = index.next()) {
    if (const auto entry = core.entry(index)) check_applied_entry(id, *entry);
  }
  node.applied = applied;
  if (node.checksum_corrupt) return;
  const kv::Digests actual = state.digests();
  KnownHashes& known = hashes_[applied];
  if (known.first_node == 0) {
    known = {id, actual.history, actual.state};
  } else if (known.history != actual.history || known.state != actual.state) {
    report(
        Check::kStateHash, id,
        fmt::format("at index {}, node {} has a different {} hash than node {}", applied.value(),
                    id, known.history != actual.history ? "history" : "state", known.first_node));
  }
}

void Invariants::observe_members(const raft::Core& core) {
  const Index index = core.configuration_index();
  if (index <= core.commit_index() && (index > members_index_ || members_.members.empty())) {
    members_ = core.configuration();
    members_index_ = index;
  }
  const std::pair config_id(core.term(), index);
  if (core.role() == raft::Role::kLeader && config_id > leader_config_id_) {
    leader_configs_.push_back(core.configuration());
    leader_config_id_ = config_id;
  }
}

// Compares the active configuration with the log entry, snapshot or checkpoint that it came from.
void Invariants::check_configuration(std::uint8_t id, const raft::Core& core) {
  if (elections_ == 0) return;  // skips clones, whose earlier history is not tracked
  const Index index = core.configuration_index();
  const bool committed = index <= core.commit_index();
  if (committed && std::exchange(nodes_[id].configured_at, index) == index) return;
  const auto entry = core.entry(index);
  std::optional<raft::Configuration> expected;
  if (entry && entry->kind == raft::EntryKind::kConfiguration) {
    if (auto decoded = raft::decode_configuration(entry->payload.view())) expected = *decoded;
  } else if (committed) {
    const auto next = configurations_.upper_bound(index);
    if (next == configurations_.begin()) return;  // no configuration has been applied yet
    expected = std::prev(next)->second;
  }
  if (expected == core.configuration()) return;
  report(Check::kConfiguration, id,
         fmt::format("node {} uses a configuration that differs from its log at index {}", id,
                     index.value()));
}

// A leader may count entries that a follower has lost until it learns of the follower's restart.
void Invariants::check_match_indexes(std::uint8_t id, const raft::Core& core) {
  for (const raft::PeerStatus& peer : core.status().peers) {
    const NodeRecord& follower = nodes_[peer.id.value()];
    const raft::Member* const member = core.configuration().find(peer.id);
    // A follower in a newer term may have overwritten its entries.
    const bool comparable = member != nullptr && member->incarnation == follower.incarnation &&
                            follower.synced_state.current_term <= core.term();
    const std::uint64_t known = nodes_[id].peer_run_ids[peer.id.value()];
    // A repair keeps the run ID, and a leader that replaces its link gets no new Hello. The leader
    // has the follower's current Hello once the follower has connected too.
    const bool run_is_known =
        known != 0 && known == follower.run_id && follower.peer_run_ids[id] != 0;
    // The log is reset only after a snapshot is durable, so its base counts as synced.
    const Index synced = std::max({follower.synced.last().index, follower.appended.base().index,
                                   run_is_known ? Index{} : follower.max_synced});
    if (!comparable) continue;
    const auto own_term = nodes_[id].appended.term_at(peer.match_index);
    const auto their_term = follower.synced.term_at(peer.match_index);
    if (own_term && their_term && own_term != their_term && !follower.lost_data &&
        peer.match_index > follower.appended.base().index) {
      report(Check::kMatchIndex, id,
             fmt::format("leader {0} has match index {2} for node {1}, whose entry there differs",
                         id, peer.id.value(), peer.match_index.value()));
    }
    if (peer.match_index <= synced) continue;
    report(Check::kMatchIndex, id,
           fmt::format("leader {0} has match index {2} for node {1}, which synced only {3}", id,
                       peer.id.value(), peer.match_index.value(), synced.value()));
  }
}

// A corrupt state checksum can spread by snapshot and leave a correct node in the minority.
void Invariants::on_divergence(std::uint8_t id) {
  if (std::ranges::any_of(nodes_, &NodeRecord::checksum_corrupt)) return;
  report(Check::kFalseAlarm, id,
         fmt::format("node {} reported divergence, but no state is corrupt", id));
}

void Invariants::on_uncertain(std::uint8_t id, Duration received_at, Duration timeout) {
  const NodeRecord& node = nodes_[id];
  if (now_ - received_at >= timeout - timeout / 20) return;  // allow 5% for clock drift
  if (node.snapshot_at >= received_at) return;
  report(Check::kUncertain, id,
         fmt::format("node {} reported an unknown write outcome after only {} ms", id,
                     (now_ - received_at).count() / 1000));
}

void Invariants::check_applied_entry(std::uint8_t id, const raft::Entry& entry) {
  AppliedEntry& known = applied_[entry.index];
  const std::uint64_t hash = hash_entry(entry);
  if (known.first_node == 0) {
    known = {entry.term, hash, id};
    if (auto text = time_check_.on_committed(entry)) report(Check::kTime, id, *text);
  } else if (known.term != entry.term || known.hash != hash) {
    report(
        Check::kStateMachineSafety, id,
        fmt::format("node {} applied ({}, {}), but node {} applied another entry of term {}", id,
                    entry.term.value(), entry.index.value(), known.first_node, known.term.value()));
  }
  if (entry.kind != raft::EntryKind::kConfiguration) return;
  if (auto decoded = raft::decode_configuration(entry.payload.view())) {
    configurations_.emplace(entry.index, *std::move(decoded));
  }
}

void Invariants::on_send(std::uint8_t id, const raft::Message& message) {
  std::uint8_t candidate = 0;
  Term term;
  if (const auto* request = std::get_if<raft::RequestVote>(&message.body)) {
    if (!request->pre_vote) candidate = id;
    term = message.term;
  } else if (const auto* reply = std::get_if<raft::VoteReply>(&message.body)) {
    if (reply->granted && !reply->pre_vote) {
      candidate = static_cast<std::uint8_t>(message.to.value());
    }
    term = reply->for_term;
  }
  if (candidate == 0) return;
  std::uint8_t& voted_for = grow_and_get(grow_and_get(votes_, id), term.value());
  if (voted_for != 0 && voted_for != candidate) {
    report(Check::kElectionSafety, id,
           fmt::format("node {} voted for {} and for {} in term {}", id, voted_for, candidate,
                       term.value()));
  }
  voted_for = candidate;
  const raft::HardState& synced = nodes_[id].synced_state;
  if (synced.current_term < term ||
      (synced.current_term == term && synced.voted_for != NodeId(candidate))) {
    report(Check::kDurability, id,
           fmt::format("node {} sent its vote for {} in term {} without having synced it", id,
                       candidate, term.value()));
  }
}

std::uint8_t Invariants::newest_leader() const {
  const auto newest = std::find_if(leaders_.rbegin(), leaders_.rend(), std::identity());
  return newest == leaders_.rend() ? 0 : *newest;
}

void Invariants::on_elected(std::uint8_t id, Term term, const raft::Core& core) {
  std::uint8_t& leader = grow_and_get(leaders_, term.value());
  if (leader != 0 && leader != id) {
    report(Check::kElectionSafety, id,
           fmt::format("nodes {} and {} were both elected in term {}", leader, id, term.value()));
  }
  leader = id;
  ++elections_;
  last_elected_ = id;
  // Leader completeness applies only to terms after the one in which the entry was committed.
  if (core.role() != raft::Role::kLeader || core.term() != term || commit_term_ >= term) return;
  const auto entry = core.entry(committed_.index);
  const bool compacted = !entry && core.last_index() >= committed_.index;
  if (!compacted && (!entry || entry->term != committed_.term)) {
    report(Check::kLeaderCompleteness, id,
           fmt::format("node {} was elected in term {} without committed entry ({}, {})", id,
                       term.value(), committed_.term.value(), committed_.index.value()));
  }
}

void Invariants::on_read_index_reply(std::uint8_t to, std::uint64_t id, Index index) {
  if (const Index required = nodes_[to].min_read_indexes[id]; index < required) {
    report(Check::kLinearizable, to,
           fmt::format("node {} gets read index {}, but {} was committed before it asked", to,
                       index.value(), required.value()));
  }
}

void Invariants::on_write_acked(std::uint8_t id, Index index) {
  const AppliedEntry& known = applied_[index];
  if (known.first_node == 0) return;  // applied in this iteration and not yet observed
  const auto has_entry = [&](NodeId member) {
    const NodeRecord& node = nodes_[member.value()];
    return node.synced.covers({known.term, index}) || node.lost.covers({known.term, index});
  };
  // The leader may have changed the configuration in the iteration that committed the entry.
  const std::size_t newest = configs_at_commit_[index];
  for (std::size_t i = newest; i > 0 && i + 2 > newest; --i) {
    if (is_quorum(leader_configs_[i - 1], has_entry)) return;
  }
  report(Check::kDurableAck, id,
         fmt::format("write {} was acknowledged before a quorum synced it", index.value()));
}

}  // namespace kvcluster::sim
