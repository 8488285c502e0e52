// Measures the execution time of requests, for SLOWLOG and INFO commandstats.
//
// Reading the clock takes a few percent of the time of a GET. In a series of fast requests, the end
// of one therefore serves as the start of the next.
#pragma once

#include <chrono>
#include <functional>
#include <optional>

#include "base/time.hpp"

namespace kvcluster::replica {

class Stopwatch {
 public:
  // `clock` must outlive this object.
  explicit Stopwatch(const std::function<Instant()>& clock) : clock_(clock) {}

  // Must be called between two requests if other work is done there.
  void reset() { started_.reset(); }
  void start() {
    if (!started_) started_ = clock_();
  }
  // Requires: start() was called.
  [[nodiscard]] Duration stop() {
    const Instant now = clock_();
    const Duration elapsed = now - started_.value();
    started_ = elapsed <= kMaxFastTime ? std::optional(now) : std::nullopt;
    return elapsed;
  }

 private:
  // A slower request may have a large reply, whose handling must not count for the next request.
  static constexpr Duration kMaxFastTime = std::chrono::microseconds(10);

  const std::function<Instant()>& clock_;
  std::optional<Instant> started_;
};

}  // namespace kvcluster::replica
