#include "frontend/stats/latency_monitor.hpp"

#include <algorithm>
#include <utility>

namespace kvcluster::frontend {
namespace {

// Fewer requests could all have met an election.
constexpr std::uint64_t kMinSlowRequests = 5;

// A bulk load has long pipelines and one of the first two rates, or else the third rate. The rates
// are per second, and far above those of an application that waits for a slow server.
constexpr std::size_t kLongPipeline = 16;
constexpr double kBulkRequests = 10'000;
constexpr double kBulkBytes = 1U << 20U;
constexpr double kBulkBytesWithoutPipelines = 16U << 20U;

}  // namespace

void LatencyMonitor::on_reply(Kind kind, Duration latency, Duration execution, std::size_t queued) {
  current_.latencies[kind].add(latency);
  current_.delays.command = std::max(current_.delays.command, execution);
  if (queued >= kLongPipeline) ++current_.pipelined;
}

bool LatencyMonitor::advance(const NodeView& view, Instant now) {
  if (totals_ && now - totals_->at < kInterval) return false;
  const StorageStatus storage = view.status().storage;
  const ProcessUsage usage = view.process_usage();
  const Totals end{now, storage.logged_bytes, storage.cold_reads, usage.event_loop_runnable,
                   usage.event_loop_cpu.user + usage.event_loop_cpu.system};
  // A repair resets the counters.
  const std::optional<Totals> begin = std::exchange(totals_, end);
  if (!begin || end.logged_bytes < begin->logged_bytes) return false;
  end_interval(*begin, end);
  return true;
}

bool LatencyMonitor::is_bulk_load(const Totals& begin, const Totals& end) const {
  const double seconds = std::chrono::duration<double>(end.at - begin.at).count();
  const std::uint64_t requests =
      current_.latencies[kRead].count() + current_.latencies[kWrite].count();
  const double byte_rate = static_cast<double>(end.logged_bytes - begin.logged_bytes) / seconds;
  if (2 * current_.pipelined <= requests) return byte_rate >= kBulkBytesWithoutPipelines;
  return byte_rate >= kBulkBytes || static_cast<double>(requests) / seconds >= kBulkRequests;
}

void LatencyMonitor::end_interval(const Totals& begin, const Totals& end) {
  const bool is_bulk = is_bulk_load(begin, end);
  for (const Kind kind : {kRead, kWrite}) {
    const LatencyHistogram& latencies = current_.latencies[kind];
    SlowPeriod& slow = slow_[kind];
    if (!is_bulk && latencies.quantile(500) > kSlow) {
      slow = {was_slow(kind) ? slow.begin : begin.at, end.at, slow.requests + latencies.count()};
    } else if (is_bulk || median(kind).value_or(Duration()) <= kSlow) {
      slow = {};
    }
  }

  Delays& delays = current_.delays;
  const auto seconds = (end.at - begin.at) / std::chrono::seconds(1);
  delays.runnable = (end.runnable - begin.runnable) / seconds;
  delays.running = (end.running - begin.running) / seconds;
  if (end.cold_reads.waits > begin.cold_reads.waits) {
    delays.cold_read = (end.cold_reads.wait_time - begin.cold_reads.wait_time) /
                       static_cast<Duration::rep>(end.cold_reads.waits - begin.cold_reads.waits);
  }
  // A read that stops the event loop counts as the execution of its command.
  if (end.cold_reads.page_faults > begin.cold_reads.page_faults)
    delays.cold_read = std::max(delays.cold_read, std::exchange(delays.command, {}));

  recent_.push_back(std::exchange(current_, {}));
  if (std::ssize(recent_) > kPeriod / kInterval) recent_.pop_front();
  delays_ = {.sync = median(kSync).value_or(Duration())};
  for (const Interval& interval : recent_) {
    for (const auto field : kDelayFields)
      delays_.*field += interval.delays.*field / std::ssize(recent_);
  }
}

std::optional<Duration> LatencyMonitor::median(Kind kind) const {
  LatencyHistogram all = current_.latencies[kind];
  for (const Interval& interval : recent_) all.merge(interval.latencies[kind]);
  return all.count() == 0 ? std::nullopt : std::optional(all.quantile(500));
}

bool LatencyMonitor::is_slow(Kind kind) const {
  const SlowPeriod& slow = slow_[kind];
  return slow.requests >= kMinSlowRequests && slow.end - slow.begin >= kPeriod;
}

}  // namespace kvcluster::frontend
