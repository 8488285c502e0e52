// Implements each kind of fault, except those in inject_leader.cpp.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "testing/sim/cluster.hpp"

namespace kvcluster::sim {
namespace {

bool is_sole_voter(const Host& node, NodeId id) {
  return raft::quorum_value(node.replica().core().configuration(),
                            [id](NodeId member) { return member == id; });
}

}  // namespace

bool Cluster::may_impair(std::uint8_t id) const {
  if (has_membership_changes()) {
    // A pending membership change may either commit or be rolled back.
    const auto keeps_quorum = [&](const raft::Configuration& members) {
      return raft::quorum_value(members, [&](NodeId member) {
        return member != NodeId(id) && !nodes_[member.value()]->impaired();
      });
    };
    // A learner may copy its state from the member it replaces and then become the only voter.
    const std::vector<raft::Member>& current = invariants_.members().members;
    const bool all_voters = std::ranges::all_of(current, [](const raft::Member& member) {
      return member.role == raft::MemberRole::kVoter;
    });
    if (!all_voters || !invariants_.members().is_voter(NodeId(id))) return false;
    return !nodes_[id]->impaired() && keeps_quorum(invariants_.members()) &&
           std::all_of(nodes_.begin() + 1, nodes_.end(), [&](const auto& node) {
             // The log of a stopped node may hold a change that later commits.
             return node->is_serving() ? keeps_quorum(node->replica().core().configuration())
                                       : !node->formed();
           });
  }
  const auto impaired = static_cast<std::size_t>(std::count_if(
      nodes_.begin() + 1, nodes_.end(), [](const auto& node) { return node->impaired(); }));
  if (nodes_[id]->impaired() || profile_.nodes < 3) return false;
  return impaired + 1 <= static_cast<std::size_t>(profile_.nodes - 1) / 2;
}

// Every quorum must contain a correct clock. If the jump would break that, resets the clock.
void Cluster::jump_clock(std::uint8_t id, std::int64_t delta_ms) {
  // The clock of a single node jumps because its machine was suspended. The number of jumps is
  // limited, because some workloads use a TTL of an hour for keys that must not expire.
  if (TimeCheck& clocks = invariants_.time_check(); profile_.nodes == 1) {
    if (clocks.true_time({}) < std::chrono::minutes(30))
      clocks.on_suspended(std::chrono::seconds(70));
    return;
  }
  std::size_t skewed = 1;
  for (std::uint8_t other = 1; other <= profile_.nodes; ++other) {
    if (other != id && node(other).clock_skew_ms() != 0) ++skewed;
  }
  // Use the smallest size that membership changes can shrink the cluster to.
  const std::size_t min_voters = has_membership_changes()
                                     ? std::min<std::size_t>(profile_.initial_members, 2)
                                     : std::size_t{profile_.nodes};
  const std::size_t quorum = min_voters / 2 + 1;
  node(id).set_clock_skew_ms(skewed < quorum ? node(id).clock_skew_ms() + delta_ms : 0);
}

// Changes the membership of a healthy cluster, as an operator or autoscaler would. The leader may
// reject the change.
void Cluster::change_members(const Fault& fault) {
  if (invariants_.members().members.empty()) return;  // no leader yet
  for (const raft::Member& member : invariants_.members().members) {
    if (!nodes_[member.id.value()]->has_valid_data()) return;
  }
  const NodeId target(fault.node);
  Random random = random_stream(options_.seed, Stream::kFaults,
                                100 + static_cast<std::uint64_t>(fault.at.count()));
  const raft::Configuration& members = invariants_.members();
  std::vector<std::uint8_t> spares;
  for (std::uint8_t id = 1; id <= profile_.nodes; ++id) {
    if (members.find(NodeId(id)) == nullptr && node(id).running() && !node(id).formed()) {
      spares.push_back(id);
    }
  }
  const auto join = [&](std::uint8_t joiner, NodeId replaces) {
    const raft::Member& contact = members.members[random.below(members.members.size())];
    coverage_.hit(Path::kMemberAdded);
    node(static_cast<std::uint8_t>(contact.id.value())).handle_join(node(joiner), replaces);
  };
  if (std::ranges::find(spares, fault.node) != spares.end()) return join(fault.node, kNoNode);
  if (members.find(target) == nullptr) return;
  if (fault.amount == 0 && !spares.empty()) return join(spares.front(), target);
  const std::size_t min_voters = std::min<std::size_t>(profile_.initial_members, 2);
  for (std::uint8_t id = 1; id <= profile_.nodes; ++id) {
    if (!node(id).is_leader()) continue;
    if (fault.amount == 2) {
      node(id).change_members(raft::MoveMember{target, fmt::format("moved{}", fault.at.count())});
    } else if (members.voter_count() > min_voters) {
      node(id).change_members(raft::RemoveMember{target});
    }
  }
}

// Performs one step of a rolling upgrade: upgrades or downgrades a node, or raises the level.
bool Cluster::upgrade(const Fault& fault) {
  constexpr Duration kDetectionDelay = std::chrono::seconds(10);  // for peers to detect a restart
  const FeatureLevel old_level = profile_.initial_level;
  const auto new_level = static_cast<FeatureLevel>(old_level + 1);
  const auto at_old_level = [old_level](const auto& member) {
    return member->is_serving() && member->replica().core().configuration().level == old_level;
  };
  Host& victim = node(fault.node);
  if (fault.amount == 0) {
    if (scheduler_.now() - last_downgrade_ < kDetectionDelay) return false;
    for (std::uint8_t id = 1; id <= profile_.nodes; ++id) {
      if (node(id).is_leader()) node(id).change_members(raft::RaiseLevel{new_level});
    }
    return true;
  }
  const bool downgrade = victim.max_level() > old_level;
  if (downgrade) {
    if (!victim.can_downgrade_to(old_level) ||
        !std::all_of(nodes_.begin() + 1, nodes_.end(), at_old_level)) {
      return false;
    }
    last_downgrade_ = scheduler_.now();
    coverage_.hit(Path::kDowngraded);
  }
  resume(fault.node);
  victim.crash(Host::CrashKind::kKilled);
  victim.set_max_level(downgrade ? old_level : new_level);
  schedule_start(fault.node, fault.duration);
  return true;
}

void Cluster::begin_fault(std::uint64_t number) {
  if (healing_) return;
  const Fault& fault = faults_[number];
  Host& victim = node(fault.node);
  const bool has_peer = fault.node != fault.peer;
  bool needs_end = false;
  switch (fault.kind) {
    case FaultKind::kIsolate:
    case FaultKind::kCutPair:
    case FaultKind::kOneWay:
    case FaultKind::kRing:
      if (!has_peer) return;
      block(fault, /*enable=*/true);
      needs_end = true;
      break;
    case FaultKind::kLossy:
      network_.set_extra_loss(static_cast<std::uint32_t>(fault.amount));
      needs_end = true;
      break;
    case FaultKind::kSlowLink:
      if (!has_peer) return;
      network_.set_extra_latency(fault.node, fault.peer,
                                 Duration(static_cast<Duration::rep>(fault.amount)));
      needs_end = true;
      break;
    case FaultKind::kCorrupt:
      if (!has_peer) return;
      network_.corrupt_next(fault.node, fault.peer);
      break;
    case FaultKind::kReset:
      if (!has_peer) return;
      network_.break_connections(fault.node, fault.peer);
      break;
    case FaultKind::kStop:
      if (!victim.running() || victim.paused()) return;
      victim.stop();
      break;
    case FaultKind::kKill:
    case FaultKind::kPowerCut:
    case FaultKind::kPowerCutInWrite:
    case FaultKind::kWriteError:
      if (!victim.running()) return;
      crash_process(fault);
      break;
    case FaultKind::kWipe:
      if (!may_impair(fault.node)) return;
      resume(fault.node);
      victim.wipe();
      schedule_start(fault.node, fault.duration);
      break;
    case FaultKind::kPause:
      if (!victim.running() || victim.paused()) return;
      victim.set_paused(true);
      needs_end = true;
      break;
    case FaultKind::kPauseLeader:
      pause_leader(number);
      needs_end = paused_leader_.fault == number;
      if (!needs_end) return;
      break;
    case FaultKind::kOverload:
      overload_leader(number);
      needs_end = overloaded_.fault == number;
      if (!needs_end) return;
      break;
    case FaultKind::kSlowDisk:
      victim.workers().set_sync_delay(Duration(static_cast<Duration::rep>(fault.amount)));
      needs_end = true;
      break;
    case FaultKind::kHungDisk:
      victim.workers().set_hung(true);
      world_.outages.on_disk_hung(fault.node, scheduler_.now());
      needs_end = true;
      break;
    case FaultKind::kFullDisk: {
      std::uint64_t used = 0;
      if (const auto names = victim.disk().list("wal")) {
        for (const std::string& name : *names) used += victim.disk().contents("wal/" + name).size();
      }
      victim.disk().set_capacity(used + fault.amount);
      ++full_disks_[fault.node];
      needs_end = true;
      break;
    }
    case FaultKind::kCorruptCheckpoint:
      if (!may_impair(fault.node)) return;
      victim.corrupt_checkpoint(fault.amount);
      break;
    case FaultKind::kMemory:
      if (!may_impair(fault.node) || !victim.corrupt_state_hash()) return;
      break;
    case FaultKind::kCorruptLog:
    case FaultKind::kMisdirectedWrite:
    case FaultKind::kDestroyLog:
      if (!may_impair(fault.node)) return;
      resume(fault.node);
      if (!victim.corrupt_log(fault.kind, fault.amount)) return;
      victim.crash(Host::CrashKind::kKilled);
      schedule_start(fault.node, fault.duration);
      break;
    case FaultKind::kLyingDisk:
      // A node rolled back to a single-voter configuration would ignore all later members.
      if (!victim.is_serving() || is_sole_voter(victim, NodeId(fault.node))) return;
      victim.save_disk_copy();
      needs_end = true;
      break;
    case FaultKind::kClockJump:
      jump_clock(fault.node, static_cast<std::int64_t>(fault.amount) - kClockJumpBias);
      break;
    case FaultKind::kTransfer:
      for (std::uint8_t id = 1; id <= profile_.nodes; ++id) {
        if (node(id).is_leader()) node(id).transfer_leadership(NodeId(fault.node));
      }
      break;
    case FaultKind::kLoadSpike:
      clients_.set_load_factor(fault.amount);
      needs_end = true;
      break;
    case FaultKind::kCheckpoint:
      victim.request_checkpoint();
      break;
    case FaultKind::kCrashNewLeaders:
      max_crash_delay_us_ = fault.amount;
      needs_end = true;
      break;
    case FaultKind::kClone:
      if (!clones_.start(fault.node, number)) return;
      needs_end = true;
      break;
    case FaultKind::kMembers:
      change_members(fault);
      break;
    case FaultKind::kUpgrade:
      if (!upgrade(fault)) return;
      break;
  }
  ++result_.faults[static_cast<std::size_t>(fault.kind)];
  if (trace_.with_timeline()) {
    trace_.record(scheduler_.now() - kOrigin, fault.node, "fault",
                  fmt::format("#{} {}", number, describe(fault)));
  }
  if (needs_end) schedule_fault_end(number);
}

void Cluster::schedule_fault_end(std::uint64_t number) {
  active_[number] = true;
  Event event;
  event.kind = EventKind::kFaultEnd;
  event.value = number;
  scheduler_.after(faults_[number].duration, event);
}

void Cluster::end_fault(std::uint64_t number) {
  if (!active_[number] || healing_) return;
  active_[number] = false;
  const Fault& fault = faults_[number];
  Host& victim = node(fault.node);
  switch (fault.kind) {
    case FaultKind::kIsolate:
    case FaultKind::kCutPair:
    case FaultKind::kOneWay:
    case FaultKind::kRing:
      return block(fault, /*enable=*/false);
    case FaultKind::kLossy:
      return network_.set_extra_loss(0);
    case FaultKind::kSlowLink:
      return network_.set_extra_latency(fault.node, fault.peer, {});
    case FaultKind::kPause:
      return resume(fault.node);
    case FaultKind::kPauseLeader:
      resume(paused_leader_.node);
      paused_leader_ = {};
      return;
    case FaultKind::kOverload:
      return advance_overload();
    case FaultKind::kSlowDisk:
      return victim.workers().set_sync_delay({});
    case FaultKind::kHungDisk:
      victim.workers().set_hung(false);
      world_.outages.on_disk_resumed(fault.node, scheduler_.now());
      return victim.resume_disk();
    case FaultKind::kFullDisk:
      if (--full_disks_[fault.node] == 0) victim.disk().set_capacity(UINT64_MAX);
      return;
    case FaultKind::kLoadSpike:
      return clients_.set_load_factor(1);
    case FaultKind::kLyingDisk:
      // The rollback must not lose a committed entry or allow a second vote in one term.
      if (!may_impair(fault.node) || !invariants_.is_fully_replicated(fault.node)) return;
      resume(fault.node);
      if (victim.roll_back_disk()) schedule_start(fault.node, std::chrono::milliseconds(50));
      return;
    case FaultKind::kCrashNewLeaders:
      max_crash_delay_us_ = 0;
      return;
    case FaultKind::kClone:
      return clones_.stop(number);
    default:
      return;
  }
}

void Cluster::block_pair(const Fault& fault, std::uint8_t from, std::uint8_t to, bool enable) {
  const BlockMode mode = fault.amount == 1 ? BlockMode::kHold : BlockMode::kDrop;
  if (!enable) return network_.unblock(from, to, mode);
  if (fault.amount == 2) network_.break_connections(from, to);
  network_.block(from, to, mode);
}

void Cluster::block(const Fault& fault, bool enable) {
  const std::uint8_t count = profile_.nodes;
  const std::uint8_t second = count > 3 ? std::min(fault.node, fault.peer) : fault.node;
  const auto is_isolated = [&](std::uint8_t id) { return id == fault.node || id == second; };
  switch (fault.kind) {
    case FaultKind::kIsolate:
      for (std::uint8_t a = 1; a <= count; ++a) {
        for (std::uint8_t b = 1; b <= count; ++b) {
          if (is_isolated(a) != is_isolated(b)) block_pair(fault, a, b, enable);
        }
      }
      return;
    case FaultKind::kOneWay:
      return block_pair(fault, fault.node, fault.peer, enable);
    case FaultKind::kRing:
      // Cut all links between non-adjacent nodes. With three nodes, cut the link opposite `node`.
      for (std::uint8_t a = 1; a <= count; ++a) {
        for (std::uint8_t b = 1; b <= count; ++b) {
          const int distance = (a - b + count) % count;
          const bool neighbors = distance == 1 || distance == count - 1;
          const bool cut = count == 3 ? a != fault.node && b != fault.node : !neighbors;
          if (a != b && cut) block_pair(fault, a, b, enable);
        }
      }
      return;
    default:
      block_pair(fault, fault.node, fault.peer, enable);
      return block_pair(fault, fault.peer, fault.node, enable);
  }
}

void Cluster::crash_process(const Fault& fault) {
  Host& victim = node(fault.node);
  resume(fault.node);
  switch (fault.kind) {
    case FaultKind::kKill:
      victim.crash(Host::CrashKind::kKilled);
      break;
    case FaultKind::kPowerCut:
      victim.crash(Host::CrashKind::kPowerCut);
      break;
    case FaultKind::kPowerCutInWrite:
      victim.crash(Host::CrashKind::kPowerCut, fault.amount);
      break;
    default:
      // The node exits when it reaches the failing operation.
      victim.disk().fail_at(victim.disk().operations() + fault.amount, ErrorCode::kIo);
      break;
  }
  schedule_start(fault.node, fault.duration);
}

}  // namespace kvcluster::sim
