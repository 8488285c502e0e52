// A histogram of durations from 1 microsecond to 71 minutes. Each power of two is divided into 8
// buckets, so percentiles are at most 12.5% too high.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

#include "base/time.hpp"

namespace kvcluster::frontend {

class LatencyHistogram {
 public:
  // Longer durations are counted in the last bucket.
  static constexpr Duration kMaxDuration{std::int64_t{1} << 32U};

  void add(Duration elapsed);
  void merge(const LatencyHistogram& other);

  [[nodiscard]] std::uint64_t count() const { return count_; }
  [[nodiscard]] Duration sum() const { return sum_; }
  // Requires: `bound` is a power of two in microseconds.
  [[nodiscard]] std::uint64_t count_at_most(Duration bound) const;
  // Returns the upper bound of the bucket that holds the quantile `per_mille` / 1000.
  [[nodiscard]] Duration quantile(std::uint64_t per_mille) const;

 private:
  static constexpr std::size_t kBuckets = 240;

  std::uint64_t count_ = 0;
  Duration sum_{};
  std::array<std::uint64_t, kBuckets> buckets_{};
};

// The histograms of /metrics. CONFIG RESETSTAT does not clear them.
struct NodeLatencies {
  LatencyHistogram reads;
  LatencyHistogram writes;
  LatencyHistogram iterations;
  LatencyHistogram wal_syncs;
};

}  // namespace kvcluster::frontend
