// How near each node is to a proxy, and whether the proxy may return to a nearer one.
//
// A node's distance is its shortest round trip. Everything is forgotten when the node restarts,
// because it may then run on another host.
//
// The class has no clock and no randomness.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "base/time.hpp"
#include "proxy/check_result.hpp"

namespace kvcluster::proxy {

class Distances {
 public:
  explicit Distances(std::size_t nodes) : nodes_(nodes) {}

  void on_result(std::size_t node, const CheckResult& result);
  // Requires: one call for each node in each round. `is_idle` is false if load may have delayed it.
  void on_round(std::size_t node, bool is_healthy, bool is_idle, Instant now);
  // The minute of health begins again.
  void on_left(std::size_t node, bool is_sick);

  // Returns false if the nodes are about equally near, or if a distance is unknown.
  [[nodiscard]] bool is_nearer(std::size_t node, std::size_t other) const;
  // Returns true if a further round trip could show that another node is nearer.
  [[nodiscard]] bool may_be_far(std::size_t node) const;
  // Requires a minute of health, and that the proxy has not left `to` as slow or stalled.
  [[nodiscard]] bool may_return(std::size_t from, std::size_t to, Instant now) const;

 private:
  struct Node {
    std::uint64_t run_id = 0;
    std::optional<Duration> distance{};
    std::uint64_t idle_rounds = 0;
    std::optional<Instant> healthy_since{};
    bool was_left_as_sick = false;
  };

  std::vector<Node> nodes_;
};

}  // namespace kvcluster::proxy
