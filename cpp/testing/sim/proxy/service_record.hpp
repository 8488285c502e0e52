// Records what the nodes could have done for a proxy. It observes the nodes and the injected
// faults, and nothing that the proxy believes.
//
// Not thread-safe.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <map>
#include <vector>

#include "testing/sim/proxy/simulated_proxy.hpp"

namespace kvcluster::sim {

class ServiceRecord {
 public:
  static constexpr Duration kInterval = std::chrono::milliseconds(50);
  // A node is *steady* once it has been reachable, ready and in contact with a working majority for
  // this long. A proxy has then had the time to leave another node and to commit its fence.
  static constexpr Duration kSteadyAfter = std::chrono::seconds(3);

  ServiceRecord(const World& world, const Hosts& hosts) : world_(world), hosts_(hosts) {}

  // Must be called every kInterval.
  void sample(const SimulatedProxy& proxy);
  void on_snapshot(std::uint8_t node, Index index);

  // The last time at which a node was steady.
  [[nodiscard]] Instant steady_at() const { return steady_at_; }
  // The last time at which a node served below the newest feature level.
  [[nodiscard]] Instant old_level_at() const { return old_level_at_; }
  // The last time at which a node's disk was full.
  [[nodiscard]] Instant disk_full_at() const { return disk_full_at_; }
  // Returns how often a node has stopped answering the proxy.
  [[nodiscard]] std::size_t losses_since(Instant time) const;
  // Returns a lower bound of the commit index at `time`.
  [[nodiscard]] Index committed_at(Instant time) const;

  // A restart, a repair or a snapshot makes a node forget the messages, saved replies and old
  // versions of earlier entries. These two concern the entries after `index`.
  [[nodiscard]] bool has_any_node_forgotten(Index index) const;
  [[nodiscard]] bool does_steady_node_remember(Index index) const;

 private:
  struct Node {
    std::uint32_t generation = 0;
    Index forgotten;  // the last such entry
    Instant served_at = Instant::min();
    Instant ready_since = Instant::max();
    bool is_answering = false;
    bool is_steady = false;
  };

  void sample(Host& host, bool is_reachable);

  const World& world_;
  const Hosts& hosts_;
  std::array<Node, Network::kMaxNodes> nodes_{};
  std::vector<Instant> losses_;
  std::map<Instant, Index> committed_;
  Instant steady_at_ = Instant::min();
  Instant old_level_at_ = Instant::min();
  Instant disk_full_at_ = Instant::min();
};

}  // namespace kvcluster::sim
