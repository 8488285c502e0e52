#include "frontend/stats/latency_histogram.hpp"

#include <algorithm>
#include <bit>
#include <numeric>

namespace kvcluster::frontend {
namespace {

constexpr std::size_t kBucketsPerDoubling = 8;

// A bucket includes its upper bound.
constexpr std::size_t latency_bucket(Duration elapsed) {
  const auto offset = static_cast<std::uint64_t>(
      std::clamp(elapsed, Duration(1), LatencyHistogram::kMaxDuration).count() - 1);
  const auto shift = static_cast<std::size_t>(std::bit_width(offset / (2 * kBucketsPerDoubling)));
  return shift * kBucketsPerDoubling + (offset >> shift);
}

Duration latency_bucket_bound(std::size_t bucket) {
  const std::size_t shift = std::max<std::size_t>(bucket / kBucketsPerDoubling, 1) - 1;
  return Duration((bucket - shift * kBucketsPerDoubling + 1) << shift);
}

}  // namespace

void LatencyHistogram::add(Duration elapsed) {
  static_assert(latency_bucket(kMaxDuration) == kBuckets - 1);
  ++count_;
  sum_ += elapsed;
  ++buckets_[latency_bucket(elapsed)];
}

void LatencyHistogram::merge(const LatencyHistogram& other) {
  count_ += other.count_;
  sum_ += other.sum_;
  for (std::size_t i = 0; i < kBuckets; ++i) buckets_[i] += other.buckets_[i];
}

std::uint64_t LatencyHistogram::count_at_most(Duration bound) const {
  return std::reduce(buckets_.begin(), buckets_.begin() + latency_bucket(bound) + 1);
}

Duration LatencyHistogram::quantile(std::uint64_t per_mille) const {
  std::size_t bucket = 0;
  std::uint64_t seen = buckets_[0];
  while (seen * 1000 < count_ * per_mille) seen += buckets_.at(++bucket);
  return latency_bucket_bound(bucket);
}

}  // namespace kvcluster::frontend
