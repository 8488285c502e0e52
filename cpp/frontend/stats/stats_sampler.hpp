// Samples the node's counters and memory, for the rates and the peak in INFO. As in Redis, a rate
// is the average of the last 1.6 seconds.
#pragma once

#include <cstdint>
#include <deque>

#include "base/time.hpp"
#include "frontend/node_view.hpp"

namespace kvcluster::frontend {

struct Statistics;

class StatsSampler {
 public:
  struct Sample {
    Instant at;
    std::uint64_t commands;
    std::uint64_t client_bytes_in;
    std::uint64_t client_bytes_out;
    std::uint64_t peer_bytes_in;
    std::uint64_t peer_bytes_out;
    std::uint64_t iterations;
    std::uint64_t iteration_time_us;
  };

  // Called in every event loop iteration. Takes a sample every 100 ms.
  void sample_if_due(const NodeView& view, const Statistics& stats, Instant now);
  void reset() { *this = {}; }

  [[nodiscard]] double per_second(std::uint64_t Sample::* counter) const;
  // Records the current heap size, and returns the highest one seen.
  std::uint64_t update_peak(std::uint64_t allocated_bytes) const;

 private:
  std::deque<Sample> samples_;  // oldest first
  mutable std::uint64_t peak_bytes_ = 0;
};

}  // namespace kvcluster::frontend
