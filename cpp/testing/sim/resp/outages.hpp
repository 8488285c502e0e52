// Records each node's outages, after which a popped element may be redelivered. A node has an
// outage if it fails or loses the leader. Uses the true clock. Not thread-safe.
#pragma once

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <vector>

#include "base/time.hpp"

namespace kvcluster::sim {

class Outages {
 public:
  void on_failure(std::uint8_t node, Instant now) { past_[node].push_back({now, now}); }
  // Called when the node is the leader, or a leader hears from it.
  void on_contact(std::uint8_t node, Instant now) {
    if (silent_from(node) < now) past_[node].push_back({silent_from(node), now});
    heard_at_[node] = now;
  }
  // Requires: `end` is not in the future.
  [[nodiscard]] bool had_outage(std::uint8_t node, Instant begin, Instant end) const {
    return silent_from(node) < end ||
           std::ranges::any_of(
               past_[node],
               [&](const Outage& outage) { return outage.begin <= end && outage.end >= begin; });
  }

 private:
  struct Outage {
    Instant begin;
    Instant end;
  };

  // The leader redelivers the pops of a node that is silent for 5 s. Its clock may run fast.
  [[nodiscard]] Instant silent_from(std::uint8_t node) const {
    return heard_at_[node] + std::chrono::milliseconds(4800);
  }

  std::array<std::vector<Outage>, 8> past_;
  std::array<Instant, 8> heard_at_{};
};

}  // namespace kvcluster::sim
