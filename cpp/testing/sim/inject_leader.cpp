// Implements the faults that are aimed at the leader.
#include <chrono>
#include <utility>

#include "testing/sim/cluster.hpp"

namespace kvcluster::sim {

void Cluster::pause_leader(std::uint64_t number) {
  if (paused_leader_.node != 0) return;
  for (std::uint8_t id = 1; id <= profile_.nodes; ++id) {
    if (!node(id).is_leader() || node(id).paused()) continue;
    node(id).set_paused(true);
    // Wait for the new leader's first entry and one or two writes.
    paused_leader_ = {number, id, Index(invariants_.committed().value() + 3),
                      invariants_.elections()};
    return;
  }
}

void Cluster::maybe_resume_leader() {
  if (paused_leader_.node == 0 || invariants_.elections() == paused_leader_.elections) return;
  if (invariants_.committed() >= paused_leader_.resume_index) end_fault(paused_leader_.fault);
}

void Cluster::delay_inbound(std::uint8_t id, Duration extra) {
  for (std::uint8_t peer = 1; peer <= profile_.nodes; ++peer) {
    if (peer != id) network_.set_extra_latency(peer, id, extra);
  }
}

void Cluster::overload_leader(std::uint64_t number) {
  if (overloaded_.node != 0) return;
  for (std::uint8_t id = 1; id <= profile_.nodes; ++id) {
    if (!node(id).is_leader()) continue;
    overloaded_ = {.fault = number, .node = id};
    delay_inbound(id, Duration(static_cast<Duration::rep>(faults_[number].amount)));
    return;
  }
}

// The first call transfers leadership while the delay still applies, so the old leader learns of
// its successor late. The second call ends the fault.
void Cluster::advance_overload() {
  const std::uint64_t number = overloaded_.fault;
  if (!std::exchange(overloaded_.transfer_started, true)) {
    node(overloaded_.node).transfer_leadership(kNoNode);
    return schedule_fault_end(number);
  }
  delay_inbound(overloaded_.node, {});
  overloaded_ = {};
}

// Reproducing figure 8 of the Raft paper takes a series of short-lived leaders. Some crash before
// their entries are replicated, and others right after their first commit.
void Cluster::watch_elections() {
  if (healing_) return;
  if (crash_after_index_ < invariants_.committed()) {
    crash_after_index_ = kNever;
    network_.silence(leader_crash_.node);
    crash_leader(leader_crash_);
  }
  if (invariants_.elections() == elections_seen_) return;
  elections_seen_ = invariants_.elections();
  crash_after_index_ = kNever;
  if (max_crash_delay_us_ == 0) return;
  Event event;
  event.kind = EventKind::kCrashLeader;
  event.node = invariants_.last_elected();
  event.generation = node(event.node).generation();
  if (crash_random_.chance(1, 2)) {
    crash_after_index_ = invariants_.committed();
    leader_crash_ = event;
    return;
  }
  if (crash_random_.chance(1, 2)) network_.silence(event.node);
  scheduler_.after(Duration(static_cast<Duration::rep>(crash_random_.below(max_crash_delay_us_))),
                   event);
}

void Cluster::crash_leader(const Event& event) {
  Host& leader = node(event.node);
  if (healing_ || !leader.running() || leader.generation() != event.generation) return;
  resume(event.node);
  leader.crash(Host::CrashKind::kPowerCut);
  schedule_start(event.node, std::chrono::milliseconds(crash_random_.below(1500)));
}

}  // namespace kvcluster::sim
