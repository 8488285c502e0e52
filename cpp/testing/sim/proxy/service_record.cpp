#include "testing/sim/proxy/service_record.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "frontend/reports/status_json.hpp"

namespace kvcluster::sim {

void ServiceRecord::sample(const SimulatedProxy& proxy) {
  committed_.emplace(world_.scheduler.now(), world_.invariants.committed());
  for (std::uint8_t id = 1; id <= world_.profile.nodes; ++id)
    sample(*hosts_[id], proxy.reaches(id));
}

void ServiceRecord::sample(Host& host, bool is_reachable) {
  const Instant now = world_.scheduler.now();
  Node& node = nodes_[host.id()];
  const bool has_restarted = node.generation != host.generation();
  const bool is_answering = is_reachable && host.running() && !host.paused();
  if (std::exchange(node.is_answering, is_answering) && (!is_answering || has_restarted))
    losses_.push_back(now);
  node.is_steady = false;
  if (!host.is_serving() || host.repairing()) {
    node.generation = 0;
    node.is_answering = false;
    node.ready_since = Instant::max();
    return;
  }
  if (has_restarted) node.forgotten = host.state().applied();
  node.generation = host.generation();
  node.served_at = now;
  if (host.state().keyspace().level() < kSeventhLevel) old_level_at_ = now;
  if (host.quota().disk_full()) disk_full_at_ = now;

  const bool is_ready = is_answering && !has_restarted && host.frontend().is_accepting() &&
                        !frontend::not_ready_reason(host.frontend().clients().parts().view);
  node.ready_since = is_ready ? std::min(node.ready_since, now) : Instant::max();
  node.is_steady = node.ready_since <= now - kSteadyAfter &&
                   !world_.outages.had_outage(host.id(), now - kSteadyAfter, now,
                                              /*length=*/std::chrono::seconds(1));
  if (node.is_steady) steady_at_ = now;
}

void ServiceRecord::on_snapshot(std::uint8_t node, Index index) {
  nodes_[node].forgotten = std::max(nodes_[node].forgotten, index);
}

std::size_t ServiceRecord::losses_since(Instant time) const {
  return static_cast<std::size_t>(losses_.end() - std::ranges::lower_bound(losses_, time));
}

Index ServiceRecord::committed_at(Instant time) const {
  const auto later = committed_.upper_bound(time);
  return later == committed_.begin() ? Index{} : std::prev(later)->second;
}

// A node may fail again just after it has refused a stream.
bool ServiceRecord::has_any_node_forgotten(Index index) const {
  const Instant recently = world_.scheduler.now() - std::chrono::seconds(1);
  return std::ranges::any_of(nodes_, [&](const Node& node) {
    return node.served_at >= recently && node.forgotten > index;
  });
}

bool ServiceRecord::does_steady_node_remember(Index index) const {
  return std::ranges::any_of(
      nodes_, [&](const Node& node) { return node.is_steady && node.forgotten <= index; });
}

}  // namespace kvcluster::sim
