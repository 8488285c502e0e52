#include "testing/sim/cluster_core.hpp"

#include <fmt/format.h>

#include <chrono>
#include <deque>
#include <iterator>
#include <map>
#include <utility>

namespace kvcluster::sim {

ClusterCore::ClusterCore(Profile profile, std::uint64_t seed, bool with_timeline)
    : profile_(std::move(profile)),
      trace_(with_timeline),
      invariants_(profile_.nodes, profile_.max_drift_ppm),
      network_(profile_, seed, scheduler_, coverage_),
      world_{profile_, seed, scheduler_, network_, trace_, coverage_, invariants_, *this},
      resume_random_(random_stream(seed, Stream::kFaults, 3)) {
  nodes_.push_back(nullptr);
  for (std::uint8_t id = 1; id <= profile_.nodes; ++id) {
    nodes_.push_back(std::make_unique<Host>(id, NodeId(id), world_));
    nodes_.back()->set_max_level(profile_.initial_level);
    network_.attach(id, *nodes_.back(), id);
  }
}

void ClusterCore::schedule_start(std::uint8_t id, Duration delay) {
  Event start;
  start.kind = EventKind::kStart;
  start.node = id;
  scheduler_.after(delay, start);
}

void ClusterCore::start_formed_cluster(std::uint8_t count, bool may_lack_member) {
  Random random = random_stream(world_.seed, Stream::kNodes, 100);
  replica::Genesis genesis;
  for (auto& byte : genesis.cluster_id) byte = static_cast<std::uint8_t>(random.between(1, 255));
  for (auto& byte : genesis.hash_key) byte = static_cast<std::uint8_t>(random.below(256));
  genesis.configuration.level = profile_.initial_level;
  const bool has_late_member =
      may_lack_member && profile_.initial_members >= 3 && random.chance(1, 6);
  for (std::uint8_t id = 1; id <= profile_.initial_members; ++id) {
    raft::Member member;
    member.id = NodeId(id);
    if (!has_late_member || id != profile_.initial_members)
      member.incarnation = node(id).incarnation();
    member.address = fmt::format("node{}", id);
    genesis.configuration.members.push_back(std::move(member));
  }
  for (std::uint8_t id = 1; id <= count; ++id) {
    const bool empty =
        id > profile_.initial_members || (has_late_member && id == profile_.initial_members);
    node(id).format(empty ? std::nullopt : std::optional(genesis));
    schedule_start(id, std::chrono::milliseconds(random.below(100)));
  }
}

void ClusterCore::dispatch(const Event& event) {
  ++events_;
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
      if (target > profile_.nodes) return on_event(event);
      if (node(target).paused()) return backlog_[target].push_back(event);
      return node(target).on_event(event);
    case EventKind::kStart:
      return node(target).start();
    case EventKind::kPowerOff:
      return;
    case EventKind::kRequest:
      if (node(target).paused()) return backlog_[target].push_back(event);
      return on_event(event);
    case EventKind::kCall:
      if (target != 0 && node(target).paused()) return backlog_[target].push_back(event);
      return scheduler_.call(event);
    default:
      return on_event(event);
  }
}

void ClusterCore::resume(std::uint8_t id) {
  if (!node(id).paused()) return;
  node(id).set_paused(false);
  deliver_backlog(id);
  node(id).iterate();
}

// Preserves the order within each connection, and interleaves the connections randomly.
void ClusterCore::deliver_backlog(std::uint8_t id) {
  std::map<std::uint64_t, std::deque<Event>> sources;
  for (const Event& event : std::exchange(backlog_[id], {})) {
    const bool from_client = event.kind == EventKind::kRequest;
    const std::uint64_t source = from_client ? 0 : 1U + event.node + event.peer;
    sources[source].push_back(event);
  }
  while (!sources.empty()) {
    const auto source = std::next(
        sources.begin(), static_cast<std::ptrdiff_t>(resume_random_.below(sources.size())));
    const Event event = source->second.front();
    source->second.pop_front();
    if (source->second.empty()) sources.erase(source);
    dispatch(event);
  }
}

}  // namespace kvcluster::sim
