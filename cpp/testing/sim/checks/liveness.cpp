// The liveness phase of a run, and the final check of the client history.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <numeric>
#include <utility>

#include "testing/check/linearizability.hpp"
#include "testing/sim/cluster.hpp"

namespace kvcluster::sim {
namespace {

constexpr std::uint64_t kMaxRetentionFactor = 8;  // multiple of retained_log_bytes after a snapshot
constexpr std::uint64_t kMaxTransfers = 2;  // priority transfers allowed in the stable term check
// Terms used by a transfer to a node that cannot keep leadership: its own election, a split vote
// with a node that has lost contact with it, and the election of its successor.
constexpr std::uint64_t kTermsPerTransfer = 3;
// In-flight window needed to keep up with client writes over the slowest link.
constexpr std::size_t kSlowLinkWindowBytes = 1000;
// Limits for the first linearizability search. The few undecided histories are retried with the
// defaults.
constexpr check::Limits kFirstSearchLimits{
    .max_explored = 500'000, .max_memory_bytes = 1U << 26U, .max_shrink_explored = 500'000};

std::uint64_t sum_of(const std::vector<std::uint64_t>& counts) {
  return std::reduce(counts.begin(), counts.end());
}

// Describes log data that the node retains unnecessarily. Returns an empty string if there is none.
std::string describe_excess_log(Host& node, const Profile& profile) {
  const raft::Core& core = node.replica().core();
  const Index first = core.status().first_index;
  std::uint64_t retained = 0;
  for (Index index = node.checkpoint_index(); index > first; index = index.prev()) {
    if (const auto entry = core.entry(index)) retained += entry->payload.size();
  }
  // A leader may also keep twice the size of a snapshot for its recipient.
  if (retained > kMaxRetentionFactor * profile.replica.raft.retained_log_bytes +
                     2 * node.workers().max_snapshot_offset()) {
    return fmt::format("{} bytes of entries from before its checkpoint", retained);
  }
  const std::size_t segments = node.wal().segment_count();
  const bool compacted = node.wal().compact(first.prev()).has_value();
  // The newest segment may have filled up since the last compaction.
  if (!compacted || node.wal().segment_count() + 1 < segments) {
    return fmt::format("{} log segments but needs only {}", segments, node.wal().segment_count());
  }
  std::size_t spares = 0;
  if (const auto names = node.disk().list("wal")) {
    for (const std::string& name : *names) spares += name.starts_with("spare-") ? 1 : 0;
  }
  if (spares > profile.wal.spare_segments + 1) return fmt::format("{} spare segments", spares);
  return {};
}

}  // namespace

// Returns true if the initial members are still forming the cluster and no node has lost data.
bool Cluster::is_bootstrapping() const {
  const auto is_healthy = [](const auto& node) { return node->is_healthy(); };
  const auto is_intact = [](const auto& node) { return node->intact(); };
  const auto begin = nodes_.begin() + 1;
  return profile_.initial_state != InitialState::kFormed &&
         std::count_if(begin, nodes_.end(), is_healthy) <= profile_.initial_members / 2 &&
         std::all_of(begin, nodes_.end(), is_intact);
}

void Cluster::choose_quorum() {
  Random random = random_stream(options_.seed, Stream::kFaults, 1);
  std::vector<std::uint8_t> healthy;
  for (std::uint8_t id = 1; id <= profile_.nodes; ++id) {
    if (!node(id).impaired() && (node(id).is_serving() || node(id).formed())) healthy.push_back(id);
  }
  const std::size_t majority = profile_.nodes / 2U + 1;
  if (has_membership_changes() || is_bootstrapping() || healthy.size() < majority) {
    // A membership change, the first election or a repair may need any node.
    quorum_.clear();
    for (std::uint8_t id = 1; id <= profile_.nodes; ++id) {
      if (!node(id).is_dead()) quorum_.push_back(id);
    }
    return;
  }
  for (std::size_t i = healthy.size(); i > 1; --i)
    std::swap(healthy[i - 1], healthy[random.below(i)]);
  if (healthy.size() > majority) healthy.resize(random.between(majority, healthy.size()));
  std::ranges::sort(healthy);
  quorum_ = std::move(healthy);
}

void Cluster::heal_quorum() {
  // An overloaded leader keeps its leadership but may not keep up with requests. Followers cannot
  // detect this, so remove the delay.
  if (overloaded_.node != 0) delay_inbound(overloaded_.node, {});
  // With a small in-flight window, a follower on a slow link cannot catch up while clients write.
  // At 340 ms per round trip, 70 entries take 24 s.
  if (profile_.replica.raft.max_inflight_bytes < kSlowLinkWindowBytes) {
    for (std::uint8_t id = 1; id <= profile_.nodes; ++id) delay_inbound(id, {});
  }
  for (const std::uint8_t a : quorum_) {
    for (const std::uint8_t b : quorum_) {
      if (a < b) network_.heal(a, b);
    }
  }
  for (const std::uint8_t id : quorum_) {
    Host& healed = node(id);
    resume(id);
    healed.workers().set_sync_delay({});
    healed.workers().disable_snapshot_faults();
    healed.disk().set_capacity(UINT64_MAX);
    healed.disk().clear_failures();
    healed.workers().set_hung(false);
    healed.resume_disk();
    if (!healed.running()) schedule_start(id, Duration(0));
  }
}

// Randomly fails nodes outside the healed quorum. If the leader is among them, it must be replaced.
// Restarts that are already scheduled still happen.
void Cluster::fail_nodes_outside_quorum() {
  Random random = random_stream(options_.seed, Stream::kFaults, 4);
  for (std::uint8_t id = 1; id <= profile_.nodes; ++id) {
    if (std::ranges::find(quorum_, id) != quorum_.end() || random.chance(1, 2)) continue;
    switch (random.below(3)) {
      case 0:
        node(id).workers().set_hung(true);
        break;
      case 1:
        if (node(id).running()) node(id).set_paused(true);
        break;
      default:
        resume(id);
        node(id).crash(Host::CrashKind::kPowerCut);
        break;
    }
  }
}

bool Cluster::quorum_converged() {
  if (has_membership_changes()) {
    // Once all nodes are healed, any membership change must complete.
    const std::vector<raft::Member>& members = invariants_.members().members;
    if (!std::ranges::all_of(members, [](const raft::Member& member) {
          return member.role == raft::MemberRole::kVoter;
        })) {
      return false;
    }
  }
  const auto first_id = std::ranges::find_if(
      quorum_, [this](std::uint8_t id) { return is_member(id) && !node(id).is_dead(); });
  if (first_id == quorum_.end()) return false;
  const Host& first = node(*first_id);
  if (!first.is_serving()) return false;
  for (const std::uint8_t id : quorum_) {
    if (!is_member(id) || node(id).is_dead()) continue;
    const Host& other = node(id);
    if (!other.is_serving() || other.replica().core().last_index() != other.state().applied() ||
        other.state().applied() != first.state().applied()) {
      return false;
    }
  }
  return true;
}

// If only one entry can be in flight, catching up takes one round trip per missing entry.
Duration Cluster::unbatched_catch_up_time() {
  constexpr std::size_t kLessThanTwoEntries = 16;
  if (profile_.replica.raft.max_inflight_bytes > kLessThanTwoEntries || quorum_.empty()) return {};
  std::vector<std::uint64_t> last_indexes;
  last_indexes.reserve(quorum_.size());
  for (const std::uint8_t id : quorum_) {
    last_indexes.push_back(node(id).is_serving() ? node(id).replica().core().last_index().value()
                                                 : 0);
  }
  const auto [min_index, max_index] = std::ranges::minmax(last_indexes);
  // The log of a restored cluster starts at a very large index.
  const auto missing = std::min<std::uint64_t>(max_index - min_index, invariants_.logged_indexes());
  return static_cast<Duration::rep>(missing) * (2 * profile_.latency_max + profile_.sync_max);
}

std::string Cluster::describe_quorum() {
  std::string text;
  for (const std::uint8_t id : quorum_) {
    const Host& member = node(id);
    if (const raft::Member* const found = invariants_.members().find(NodeId(id));
        found == nullptr || found->role != raft::MemberRole::kVoter) {
      text += fmt::format(" node {} is not a {},", id, found == nullptr ? "member" : "voter");
    }
    if (!member.is_serving()) {
      text += fmt::format(" node {} is not serving,", id);
      continue;
    }
    const raft::Core& core = member.replica().core();
    text += fmt::format(" node {} applied {} committed {} last {} term {},", id,
                        member.state().applied().value(), core.commit_index().value(),
                        core.last_index().value(), core.term().value());
  }
  text += clients_.idle() ? " no requests pending" : " requests pending";
  return text;
}

bool Cluster::leader_outside_quorum() const {
  return std::ranges::find(quorum_, invariants_.newest_leader()) == quorum_.end();
}

// Lossy links or a pending disk error could depose the leader, or cut a healed node off from it.
void Cluster::heal_leader() {
  if (!leader_outside_quorum()) return;
  node(invariants_.newest_leader()).disk().clear_failures();
  for (const std::uint8_t id : quorum_) network_.heal(invariants_.newest_leader(), id);
}

// The time limits are multiples of the maximum election timeout: 20 to acknowledge a write, 40 more
// to converge, and then 10 during which the term must not change. Each chunk of a snapshot adds a
// round trip.
void Cluster::liveness_phase() {
  choose_quorum();
  const bool quorum_has_valid_data = raft::quorum_value(
      invariants_.members(),
      [this](NodeId member) { return nodes_[member.value()]->has_valid_data(); });
  if (!quorum_has_valid_data) coverage_.hit(Path::kQuorumNotReady);
  healing_ = true;
  heal_quorum();
  fail_nodes_outside_quorum();
  clients_.set_load_factor(1);
  clients_.prefer(quorum_);
  if (trace_.with_timeline()) {
    std::string members;
    for (const std::uint8_t id : quorum_) members += fmt::format(" {}", id);
    trace_.record(scheduler_.now() - kOrigin, 0, "fault", "healed nodes:" + members);
  }
  const Duration timeout =
      profile_.replica.raft.election_timeout_max + 4 * profile_.latency_max + 4 * profile_.sync_max;
  const Instant begin = scheduler_.now();
  const Duration write_timeout = 20 * timeout + std::chrono::seconds(2);
  const auto written = [&] { return clients_.last_write_acked() > begin + timeout / 4; };
  // A write stall can delay every write for longer than the clients normally wait.
  if (!run_until(begin + write_timeout / 4, written)) clients_.be_patient();
  if (!run_until(begin + write_timeout, written)) {
    invariants_.report(Check::kLiveness, 0,
                       fmt::format("the healed quorum acknowledged no write within {} ms",
                                   write_timeout.count() / 1000));
    return;
  }
  clients_.stop();
  resp_.stop();
  const Duration convergence_timeout =
      40 * timeout + std::chrono::seconds(8) + unbatched_catch_up_time();
  const auto has_converged = [&] { return clients_.idle() && quorum_converged(); };
  bool converged = run_until(scheduler_.now() + convergence_timeout, has_converged);
  if (!converged && !invariants_.violation() && leader_outside_quorum()) {
    // With pre-vote (dissertation, 9.6), a node that is cut off from a leader stays behind as long
    // as the other nodes can reach that leader. It must catch up once the leader is gone.
    for (std::uint8_t id = 1; id <= profile_.nodes; ++id) {
      if (std::ranges::find(quorum_, id) != quorum_.end()) continue;
      resume(id);
      node(id).crash(Host::CrashKind::kKilled);
    }
    converged = run_until(scheduler_.now() + convergence_timeout, has_converged);
  }
  if (!converged) {
    invariants_.report(Check::kConvergence, 0,
                       fmt::format("the healed quorum did not converge within {} ms:{}",
                                   convergence_timeout.count() / 1000, describe_quorum()));
    return;
  }
  std::erase_if(quorum_, [this](std::uint8_t id) { return !is_member(id) || node(id).is_dead(); });
  heal_leader();
  // A preferred leader may still take over.
  const std::uint64_t transfers_before = invariants_.transfers();
  const Instant stable_at =
      scheduler_.now() + 2 * profile_.replica.raft.priority_transfer_delay + 2 * timeout;
  run_until(stable_at - 2 * timeout, [] { return false; });
  // A clone's takeover may trigger an election that starts only after the term is sampled.
  const std::uint64_t takeovers_before = sum_of(clones_.takeovers(quorum_));
  run_until(stable_at, [] { return false; });
  Term term;
  for (const std::uint8_t id : quorum_) term = std::max(term, node(id).term());
  // Latent faults may still depose the leader. A hung disk is detected only on a write, a corrupt
  // state checksum on a comparison with peers, and a corrupt checkpoint on a read.
  Host& newest_leader = node(invariants_.newest_leader());
  const bool has_latent_fault = newest_leader.workers().hung() ||
                                newest_leader.checksum_corrupt() || newest_leader.disk_corrupt();
  const std::vector<std::uint64_t> takeovers = clones_.takeovers(quorum_);
  run_until(scheduler_.now() + 10 * timeout, [] { return false; });
  // Each displaced connection may briefly cost the leader its quorum.
  const std::uint64_t connections_lost =
      sum_of(takeovers) - takeovers_before + clones_.check_takeovers(quorum_, takeovers);
  // Leadership may be transferred to a preferred node outside the quorum that cannot keep it. Such
  // transfers are retried with backoff.
  const std::uint64_t transfers =
      std::min<std::uint64_t>(invariants_.transfers() - transfers_before, kMaxTransfers);
  const Term max_term(term.value() + kTermsPerTransfer * (transfers + (has_latent_fault ? 1 : 0)) +
                      connections_lost);
  // A pending removal may have completed. The removed node exits and its disk may be wiped.
  std::erase_if(quorum_, [this](std::uint8_t id) { return !is_member(id); });
  for (const std::uint8_t id : quorum_) {
    if (node(id).term() < term || node(id).term() > max_term) {
      invariants_.report(Check::kStableTerm, id,
                         fmt::format("the term changed from {} to {} in a healed quorum",
                                     term.value(), node(id).term().value()));
    }
    if (!node(id).is_serving() || (has_membership_changes() && node(id).repairing())) continue;
    clients_.check_exactly_once(id, node(id).state());
    if (node(id).is_healthy()) resp_.check_stored(node(id));
    if (profile_.initial_state == InitialState::kRestored && !node(id).has_backup_records()) {
      invariants_.report(Check::kDurability, id,
                         fmt::format("node {} is missing records restored from the backup", id));
    }
    if (node(id).checksum_corrupt()) continue;
    if (node(id).state().recompute_state_digest() != node(id).state().digests().state) {
      invariants_.report(
          Check::kStateHash, id,
          fmt::format("node {}: incremental and recomputed state checksums differ", id));
    }
  }
  if (!invariants_.violation()) check_pops_settled(timeout);
  if (!invariants_.violation()) check_resources_released();
  if (!invariants_.violation()) repair_phase(timeout);
  if (options_.fill_disks && !invariants_.violation()) fill_disks_phase(timeout);
  if (!invariants_.violation()) second_cluster_phase(timeout);
}

// Checks that pending pops are settled after the clients have stopped. A healed node settles its
// own pops, and the leader settles those of a node that is down. A running node outside the quorum
// is exempt, because it may keep its pops pending while it cannot commit a settlement.
void Cluster::check_pops_settled(Duration timeout) {
  const auto is_settled = [this](std::uint8_t id) {
    if (!node(id).is_healthy()) return true;
    return std::ranges::none_of(node(id).state().keyspace().pending_pops().counts(),
                                [&](const auto& pops) {
                                  const auto owner = static_cast<std::uint8_t>(pops.first.value());
                                  return owner == id || !node(owner).running();
                                });
  };
  const auto done = [&] { return std::ranges::all_of(quorum_, is_settled); };
  if (done()) return;
  heal_leader();  // A preferred node may have taken over meanwhile.
  if (run_until(scheduler_.now() + 20 * timeout + std::chrono::seconds(6), done)) return;
  invariants_.report(Check::kRedelivery, 0, "pops are still pending in a healed quorum");
}

// Checks that, once the clients have stopped, pending requests complete within their timeout, a
// requested checkpoint is written, and the log is compacted up to it.
void Cluster::check_resources_released() {
  struct CheckpointTarget {
    std::uint8_t id;
    Index applied;
    std::uint64_t store_generation;  // from Workers::generation()
  };
  std::vector<CheckpointTarget> targets;
  const auto request_checkpoints = [&] {
    targets.clear();
    for (const std::uint8_t id : quorum_) {
      if (!node(id).is_serving() || node(id).repairing()) continue;
      targets.push_back({id, node(id).state().applied(), node(id).workers().generation()});
      node(id).request_checkpoint();
      node(id).iterate();
    }
  };
  const Duration timeout = 2 * (profile_.replica.request_timeout + profile_.replica.leader_wait) +
                           std::chrono::seconds(1);
  const auto is_quiescent = [this](const CheckpointTarget& target) {
    Host& member = node(target.id);
    return !member.is_serving() || member.repairing() ||
           (member.checkpoint_index() >= target.applied &&
            member.replica().pending_requests() == 0 && member.workers().idle());
  };
  const auto wait_for_quiescence = [&] {
    return run_until(scheduler_.now() + timeout + 2 * profile_.checkpoint_time,
                     [&] { return std::ranges::all_of(targets, is_quiescent); });
  };
  // Wait for running checkpoints. They suppress new requests and may not cover the applied index.
  run_until(scheduler_.now() + timeout, [this] {
    return std::ranges::all_of(quorum_, [this](std::uint8_t id) {
      return !node(id).is_serving() || node(id).workers().checkpointer_idle();
    });
  });
  request_checkpoints();
  bool quiescent = wait_for_quiescence();
  // A node that finds latent corruption reopens its store, which drops the checkpoint request.
  const bool reopened = std::ranges::any_of(targets, [this](const CheckpointTarget& target) {
    return node(target.id).workers().generation() != target.store_generation;
  });
  if (reopened) {
    request_checkpoints();
    quiescent = wait_for_quiescence();
  }
  // Log compaction runs shortly after a checkpoint, and again after a snapshot transfer has ended.
  const auto sends_snapshot = [this](const CheckpointTarget& target) {
    Host& member = node(target.id);
    return member.is_serving() && std::ranges::any_of(member.replica().core().status().peers,
                                                      &raft::PeerStatus::installing_snapshot);
  };
  const Instant deadline = scheduler_.now() + timeout;
  for (bool was_sending = true; was_sending && !invariants_.violation();) {
    const bool is_sending = std::ranges::any_of(targets, sends_snapshot);
    const bool is_overdue = scheduler_.now() >= deadline;
    run_until(scheduler_.now() + std::chrono::seconds(1), [] { return false; });
    // An overdue transfer is not awaited, but one that has just ended gets its compaction.
    was_sending = is_sending && !(is_overdue && std::ranges::any_of(targets, sends_snapshot));
  }
  if (invariants_.violation()) return;
  for (const CheckpointTarget& target : targets) {
    Host& member = node(target.id);
    if (!member.is_serving() || member.repairing()) continue;
    if (!quiescent && !is_quiescent(target)) {
      invariants_.report(Check::kResourceRelease, target.id,
                         fmt::format("idle node {} still has {} pending requests, checkpoint index "
                                     "{} and applied index {}",
                                     target.id, member.replica().pending_requests(),
                                     member.checkpoint_index().value(), target.applied.value()));
    }
    if (const std::string excess = describe_excess_log(member, profile_); !excess.empty()) {
      invariants_.report(Check::kResourceRelease, target.id,
                         fmt::format("node {} retains {}", target.id, excess));
    }
  }
}

// Heals all links, disks and processes, and checks that corrupt or wiped nodes are repaired
// automatically. Nodes that exited with an unrecoverable error are exempt.
void Cluster::repair_phase(Duration timeout) {
  quorum_.clear();
  for (std::uint8_t id = 1; id <= profile_.nodes; ++id) {
    if ((node(id).formed() || node(id).wiped()) && !node(id).is_dead() && is_member(id)) {
      quorum_.push_back(id);
    }
  }
  const auto needs_repair = [this](std::uint8_t id) {
    return node(id).repairing() || node(id).wiped();
  };
  if (std::ranges::none_of(quorum_, needs_repair)) {
    return;
  }
  heal_quorum();
  const auto all_repaired = [&] {
    return std::ranges::all_of(quorum_, [&](std::uint8_t id) {
      return node(id).is_dead() || (node(id).is_serving() && !needs_repair(id));
    });
  };
  const Duration bound =
      40 * timeout + std::chrono::seconds(8) + 2 * profile_.replace_lost_disk_after;
  if (!run_until(scheduler_.now() + bound, all_repaired)) {
    invariants_.report(
        Check::kRepair, 0,
        fmt::format("a corrupt node was not repaired within {} ms of healing all nodes:{}",
                    bound.count() / 1000, describe_quorum()));
  }
}

void Cluster::check_history(SimulationResult& result) {
  check::History history = clients_.take_history();
  result.clients = clients_.counters();
  resp_.take_history(history, result.clients);
  if (!invariants_.violation()) {
    check::Verdict verdict = check::check_linearizable(history, kFirstSearchLimits);
    if (verdict.finding == check::Finding::kUndecided) {
      verdict = check::check_linearizable(history);
    }
    if (verdict.finding == check::Finding::kViolation) {
      invariants_.report(Check::kLinearizable, 0, verdict.explanation);
    }
    result.undecided = verdict.finding == check::Finding::kUndecided;
    const check::Verdict log_order = check::check_by_index(history);
    if (log_order.finding == check::Finding::kViolation) {
      invariants_.report(Check::kLogOrder, 0, log_order.explanation);
    }
  }
  if (options_.with_history) result.history = std::move(history);
}

}  // namespace kvcluster::sim
