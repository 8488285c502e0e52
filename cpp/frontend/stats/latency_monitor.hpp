// Keeps the latencies of the last minute, and decides whether the node is slow. It also measures
// the delays on this node that can explain that (reports/latency_check.hpp).
//
// The time is divided into intervals. A slow period of reads or writes begins with an interval in
// which their median is above kSlow. It lasts until the median of the last minute is no longer
// above that, so it includes idle intervals and single fast ones. The requests of a bulk load
// mostly wait for each other, so they never count as slow.
//
// Thread-safety: none.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>

#include "base/time.hpp"
#include "frontend/node_view.hpp"
#include "frontend/stats/latency_histogram.hpp"

namespace kvcluster::frontend {

// Averages over the last minute. The members exchange them in this order (member_report.hpp).
struct Delays {
  Duration sync{};       // the median sync of the WAL
  Duration command{};    // the longest execution of a command
  Duration cold_read{};  // the mean wait for data that is not in memory
  // The time per second in which the event loop waited for a processor, and in which it had one.
  Duration runnable{};
  Duration running{};
};
inline constexpr std::array kDelayFields{&Delays::sync, &Delays::command, &Delays::cold_read,
                                         &Delays::runnable, &Delays::running};

class LatencyMonitor {
 public:
  enum Kind : std::uint8_t { kRead, kWrite, kSync };
  static constexpr Duration kSlow = std::chrono::milliseconds(100);
  static constexpr Duration kPeriod = std::chrono::minutes(1);
  static constexpr Duration kInterval = std::chrono::seconds(5);

  // `latency` runs from the arrival to the reply. `queued` counts the connection's pending replies.
  void on_reply(Kind kind, Duration latency, Duration execution, std::size_t queued);
  void on_sync(Duration elapsed) { current_.latencies[kSync].add(elapsed); }
  // Call it in every event loop iteration. Returns true if an interval has ended.
  [[nodiscard]] bool advance(const NodeView& view, Instant now);

  // The median of the last minute, if there were any requests or syncs.
  [[nodiscard]] std::optional<Duration> median(Kind kind) const;
  // These two require kRead or kWrite. is_slow() holds once was_slow() has held for a minute.
  [[nodiscard]] bool was_slow(Kind kind) const { return slow_[kind].requests > 0; }
  [[nodiscard]] bool is_slow(Kind kind) const;
  [[nodiscard]] const Delays& delays() const { return delays_; }

 private:
  struct Interval {
    std::array<LatencyHistogram, 3> latencies{};  // by Kind
    std::uint64_t pipelined = 0;                  // requests
    Delays delays{};
  };
  // The node's counters at the start of an interval.
  struct Totals {
    Instant at;
    std::uint64_t logged_bytes = 0;
    replica::ColdReads cold_reads;
    Duration runnable{};
    Duration running{};
  };
  // From the first slow interval to the last one.
  struct SlowPeriod {
    Instant begin{};
    Instant end{};
    std::uint64_t requests = 0;
  };

  [[nodiscard]] bool is_bulk_load(const Totals& begin, const Totals& end) const;
  void end_interval(const Totals& begin, const Totals& end);

  std::optional<Totals> totals_;
  Interval current_;
  std::deque<Interval> recent_;  // oldest first
  std::array<SlowPeriod, 2> slow_{};
  Delays delays_;
};

}  // namespace kvcluster::frontend
