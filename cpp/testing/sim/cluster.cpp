#include "testing/sim/cluster.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/check_handler.hpp"
#include "testing/sim/formation.hpp"
#include "testing/sim/sick_nodes.hpp"

namespace kvcluster::sim {

Cluster::Cluster(const SimulationOptions& options)
    : ClusterCore(generate_profile(options.seed), options.seed, options.with_timeline),
      options_(options),
      faults_(generate_faults(profile_, options.seed, options.time)),
      clients_(profile_, options.seed, scheduler_, trace_, coverage_, invariants_),
      clones_(world_, nodes_),
      active_(faults_.size(), false),
      crash_random_(random_stream(options.seed, Stream::kFaults, 2)) {
  std::vector<Host*> hosts;
  hosts.reserve(nodes_.size());
  for (const auto& host : nodes_) hosts.push_back(host.get());
  clients_.attach(std::move(hosts));
}

void Cluster::start_nodes() {
  if (profile_.initial_state == InitialState::kFormed)
    return start_formed_cluster(profile_.nodes, /*may_lack_member=*/true);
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

void Cluster::on_event(const Event& event) {
  switch (event.kind) {
    case EventKind::kWake:
    case EventKind::kDiskDone:
    case EventKind::kCheckpointDone:
      return clones_.on_event(event);
    case EventKind::kFault:
      return begin_fault(event.value);
    case EventKind::kFaultEnd:
      return end_fault(event.value);
    case EventKind::kCrashLeader:
      return crash_leader(event);
    default:
      return clients_.on_event(event);
  }
}

void Cluster::after_event() {
  watch_elections();
  maybe_resume_leader();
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

void Cluster::formation_phase() {
  if (!random_stream(options_.seed, Stream::kFaults, 62).chance(1, 4)) return;
  Trace trace(options_.with_timeline);
  adopt(simulate_formation(options_.seed, scheduler_.now(), trace), trace);
}

void Cluster::sick_node_phase() {
  if (options_.seed % 4 != 0) return;
  const auto sickness = static_cast<Sickness>(options_.seed / 4 % kSicknesses);
  Trace trace(options_.with_timeline);
  adopt(simulate_sick_node(sickness, options_.seed, scheduler_.now(), trace).violation, trace);
}

// These phases have their own nodes, whose events enter the timeline only to explain a violation.
void Cluster::adopt(const std::optional<Violation>& violation, Trace& trace) {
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
    if (!invariants_.violation()) sick_node_phase();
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
  result_.events = events_;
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
