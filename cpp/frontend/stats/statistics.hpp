// What the frontend counts and measures for INFO, SLOWLOG, LATENCY and /metrics.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <map>

#include "frontend/node_view.hpp"
#include "frontend/stats/client_counters.hpp"
#include "frontend/stats/command_stats.hpp"
#include "frontend/stats/latency_events.hpp"
#include "frontend/stats/latency_monitor.hpp"
#include "frontend/stats/limit_hits.hpp"
#include "frontend/stats/slow_log.hpp"
#include "frontend/stats/stats_sampler.hpp"

namespace kvcluster::frontend {

struct Statistics {
  // Records a LATENCY event if it reaches the threshold.
  void record_latency(const NodeView& view, LatencyEvent event, Duration elapsed) {
    const Duration threshold = view.options().latency_threshold;
    if (threshold == Duration::zero() || elapsed < threshold) return;
    latency_events.add(event, view.wall(), elapsed);
  }

  std::uint64_t startup_memory_bytes = 0;
  ClientCounters counters{};
  CommandStats command_stats{};
  LimitHits limit_hits{};
  std::map<Bytes, Instant> last_limit_hits{};  // by the name of the limit
  SlowLog slow_log{};
  LatencyEvents latency_events{};
  NodeLatencies latencies{};
  LatencyMonitor monitor{};
  StatsSampler sampler{};
  std::map<BytesView, std::uint64_t> at_reset{};  // by INFO field name
  // The time of the current batch of completions. It saves reading the clock for each of them.
  Instant replies_at{};
};

}  // namespace kvcluster::frontend
