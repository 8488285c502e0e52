#include "testing/sim/cluster.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/check_handler.hpp"
#include "testing/sim/cluster_run.hpp"
#include "testing/sim/formation.hpp"

namespace kvcluster::sim {
Cluster::Cluster(const SimulationOptions& options)
    : options_(options),
      profile_(generate_profile(options.seed)),
      faults_(generate_faults(profile_, options.seed, options.time)),
      trace_(options.with_timeline),
      invariants_(profile_.nodes, profile_.max_drift_ppm),
      network_(profile_, options.seed, scheduler_, coverage_),
      clients_(profile_, options.seed, scheduler_, trace_, coverage_, invariants_),
      world_{profile_, options.seed, scheduler_,  network_,
             trace_,   coverage_,    invariants_, clients_},
      clones_(world_, nodes_),
      active_(faults_.size(), false),
      crash_random_(random_stream(options.seed, Stream::kFaults, 2)),
      resume_random_(random_stream(options.seed, Stream::kFaults, 3)) {
  nodes_.push_back(nullptr);
  std::vector<Host*> hosts = {nullptr};
  for (std::uint8_t id = 1; id <= profile_.nodes; ++id) {
    nodes_.push_back(std::make_unique<Host>(id, NodeId(id), world_));
    nodes_.back()->set_max_level(profile_.initial_level);
    hosts.push_back(nodes_.back().get());
    network_.attach(id, *nodes_.back(), id);
  }
  clients_.attach(std::move(hosts));
}

void Cluster::schedule_start(std::uint8_t id, Duration delay) {
  Event start;
  start.kind = EventKind::kStart;
  start.node = id;
  scheduler_.after(delay, start);
}

void Cluster::start_nodes() {
  if (profile_.initial_state == InitialState::kFormed) return start_formed_cluster();
  Random random = random_stream(options_.seed, Stream::kNodes, 101);
  const std::uint64_t restored = profile_.initial_state == InitialState::kRestored
                                     ? random.between(1, profile_.initial_members)
                                     : 0;
  for (std::uint8_t id = 1; id <= profile_.nodes; ++id) {
    if (id == restored) {
      node(id).format_with_backup();
    } else {
      node(id).format(std::nullopt);
    }
    schedule_start(id, std::chrono::milliseconds(random.below(1000)));
  }
}

// Writes the cluster's first log entry (the genesis entry) to the initial members' disks. In some
// runs one member starts with an empty disk, as if --bootstrap had formed the cluster in its
// absence.
void Cluster::start_formed_cluster() {
  Random random = random_stream(options_.seed, Stream::kNodes, 100);
  replica::Genesis genesis;
  for (auto& byte : genesis.cluster_id) byte = static_cast<std::uint8_t>(random.between(1, 255));
  for (auto& byte : genesis.hash_key) byte = static_cast<std::uint8_t>(random.below(256));
  genesis.configuration.level = profile_.initial_level;
  const bool has_late_member = profile_.initial_members >= 3 && random.chance(1, 6);
  for (std::uint8_t id = 1; id <= profile_.initial_members; ++id) {
    raft::Member member;
    member.id = NodeId(id);
    if (!has_late_member || id != profile_.initial_members)
      member.incarnation = node(id).incarnation();
    member.address = fmt::format("node{}", id);
    genesis.configuration.members.push_back(std::move(member));
  }
  for (std::uint8_t id = 1; id <= profile_.nodes; ++id) {
    const bool empty =
        id > profile_.initial_members || (has_late_member && id == profile_.initial_members);
    node(id).format(empty ? std::nullopt : std::optional(genesis));
    schedule_start(id, std::chrono::milliseconds(random.below(100)));
  }
}

void Cluster::dispatch(const Event& event) {
  ++result_.events;
  trace_.mix(static_cast<std::uint64_t>(event.at.time_since_epoch().count()) << 8U ^
             static_cast<std::uint64_t>(event.kind) ^ std::uint64_t{event.node} << 56U ^
             std::uint64_t{event.peer} << 60U);
  std::uint8_t target = event.node;
  switch (event.kind) {
    case EventKind::kHello:
    case EventKind::kFrame:
    case EventKind::kInboundLost:
      target = event.peer;
      [[fallthrough]];
    case EventKind::kDial:
    case EventKind::kHelloReply:
    case EventKind::kRefused:
    case EventKind::kLinkLost:
      if (node(target).paused()) return backlog_[target].push_back(event);
      return network_.on_event(event);
    case EventKind::kKeepAlive:  // handled by the kernel even if the process is paused
      return network_.on_event(event);
    case EventKind::kWake:
    case EventKind::kDiskDone:
    case EventKind::kCheckpointDone:
      if (target > profile_.nodes) return clones_.on_event(event);
      if (node(target).paused()) return backlog_[target].push_back(event);
      return node(target).on_event(event);
    case EventKind::kStart:
      return node(target).start();
    case EventKind::kPowerOff:
      return;
    case EventKind::kRequest:
      if (node(target).paused()) return backlog_[target].push_back(event);
      return clients_.on_event(event);
    case EventKind::kClientWake:
    case EventKind::kReply:
    case EventKind::kClientTimeout:
    case EventKind::kClientLost:
      return clients_.on_event(event);
    case EventKind::kCall:
      if (target != 0 && node(target).paused()) return backlog_[target].push_back(event);
      return scheduler_.call(event);
    case EventKind::kFault:
      return begin_fault(event.value);
    case EventKind::kFaultEnd:
      return end_fault(event.value);
    case EventKind::kCrashLeader:
      return crash_leader(event);
  }
}

void Cluster::safety_phase() {
  start_nodes();
  for (std::size_t number = 0; number < faults_.size(); ++number) {
    if (!is_fault_enabled(number)) continue;
    Event event;
    event.kind = EventKind::kFault;
    event.value = number;
    scheduler_.at(kOrigin + faults_[number].at, event);
    if (number % 2 == 0) resp_.send_around(kOrigin + faults_[number].at);
  }
  clients_.begin();
  resp_.begin();
  run_until(kOrigin + options_.time, [] { return false; });
}

// The phase has its own nodes, so their events enter the timeline only to explain a violation.
void Cluster::formation_phase() {
  if (!random_stream(options_.seed, Stream::kFaults, 62).chance(1, 4)) return;
  Trace trace(options_.with_timeline);
  const auto violation = simulate_formation(options_.seed, scheduler_.now(), trace);
  if (!violation) return;
  for (TimelineItem& item : trace.take_timeline())
    trace_.record(item.at, item.node, item.kind, std::move(item.text));
  invariants_.set_time(violation->at);
  invariants_.report(violation->check, violation->node, violation->text);
}

bool Cluster::is_fault_enabled(std::uint64_t number) const {
  return !options_.dropped.contains(static_cast<std::uint32_t>(number));
}

SimulationResult Cluster::run() {
  result_.profile = describe(profile_);
  result_.faults_generated = static_cast<std::uint32_t>(faults_.size());
  try {
    safety_phase();
    if (!invariants_.violation()) liveness_phase();
    if (!invariants_.violation()) formation_phase();
  } catch (const CheckFailure& failure) {
    // The run ends here, so the object that threw is not used again.
    invariants_.report(Check::kAssertion, 0, failure.what());
  }
  check_history(result_);
  result_.violation = invariants_.violation();
  if (result_.violation && trace_.with_timeline()) {
    trace_.record(
        result_.violation->at, result_.violation->node, "violation",
        fmt::format("{}: {}", to_string(result_.violation->check), result_.violation->text));
  }
  result_.trace_hash = trace_.hash();
  result_.simulated = scheduler_.now() - kOrigin;
  result_.frames = network_.frames_sent();
  for (std::uint8_t id = 1; id <= profile_.nodes; ++id) result_.syncs += node(id).workers().syncs();
  result_.terms = invariants_.newest_term().value();
  result_.committed = invariants_.committed_entries();
  result_.coverage = coverage_;
  result_.timeline = trace_.take_timeline();
  return std::move(result_);
}

SimulationResult simulate(const SimulationOptions& options) {
  const ThrowingChecks throwing;
  return Cluster(options).run();
}

}  // namespace kvcluster::sim
