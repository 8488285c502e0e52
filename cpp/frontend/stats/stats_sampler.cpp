#include "frontend/stats/stats_sampler.hpp"

#include <algorithm>
#include <chrono>

#include "frontend/process_usage.hpp"
#include "frontend/stats/statistics.hpp"

namespace kvcluster::frontend {

void StatsSampler::sample_if_due(const NodeView& view, const Statistics& stats, Instant now) {
  constexpr auto kInterval = std::chrono::milliseconds(100);
  constexpr auto kWindow = 16 * kInterval;
  if (!samples_.empty() && now - samples_.back().at < kInterval) return;
  while (samples_.size() > 1 && now - samples_.front().at > kWindow) samples_.pop_front();
  const NodeActivity activity = view.activity();
  const LatencyHistogram& iterations = stats.latencies.iterations;
  samples_.push_back({.at = now,
                      .commands = stats.counters.commands,
                      .client_bytes_in = activity.clients.in.bytes,
                      .client_bytes_out = activity.clients.out.bytes,
                      .peer_bytes_in = activity.peers.in.bytes,
                      .peer_bytes_out = activity.peers.out.bytes,
                      .iterations = iterations.count(),
                      .iteration_time_us = static_cast<std::uint64_t>(iterations.sum().count())});
  update_peak(view.process_usage().memory.allocated_bytes);
}

double StatsSampler::per_second(std::uint64_t Sample::* counter) const {
  if (samples_.size() < 2) return 0;
  const std::chrono::duration<double> elapsed = samples_.back().at - samples_.front().at;
  return static_cast<double>(samples_.back().*counter - samples_.front().*counter) /
         elapsed.count();
}

std::uint64_t StatsSampler::update_peak(std::uint64_t allocated_bytes) const {
  return peak_bytes_ = std::max(peak_bytes_, allocated_bytes);
}

}  // namespace kvcluster::frontend
