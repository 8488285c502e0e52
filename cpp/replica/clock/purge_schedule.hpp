// Decides when the leader proposes purge entries. Each frees a fixed amount of garbage and expired
// keys.
//
// Purges take a third of the leader's time while there is a backlog. They are pipelined, so their
// rate does not depend on the commit latency.
#pragma once

#include <chrono>
#include <cstddef>

#include "base/time.hpp"

namespace kvcluster::replica {

class PurgeSchedule {
 public:
  static constexpr std::size_t kMaxInFlight = 16;

  // Returns the earliest time for the next purge, or Instant::max() if a purge in flight must be
  // applied first.
  [[nodiscard]] Instant next() const;
  // How many purges may be proposed now.
  [[nodiscard]] std::size_t allowed(Instant now) const;

  void on_proposed(Instant now, std::size_t count);
  // `cost` is how long the purge took. `has_backlog` is true if overdue work remains.
  void on_applied(Duration cost, bool has_backlog);
  void on_elected() { in_flight_ = 0; }

 private:
  static constexpr int kIntervalPerCost = 3;
  static constexpr Duration kMinInterval = std::chrono::milliseconds(1);
  // Without a backlog, the keys that expire in this interval share a purge and its sync. A read of
  // such a key waits for that purge.
  static constexpr Duration kBatchInterval = std::chrono::milliseconds(10);
  static constexpr Duration kMaxInterval = std::chrono::seconds(1);

  std::size_t in_flight_ = 0;
  std::size_t window_ = 1;  // limit of in_flight_
  Duration interval_ = kMinInterval;
  Instant last_proposed_{};
};

}  // namespace kvcluster::replica
