// Paces the scrub (storage/checkpoint/scrub.hpp), which finds corruption in records that no client
// reads. The worker verifies the file in small steps, so that its other jobs never wait long.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "base/check.hpp"
#include "node/checkpoint/job_context.hpp"

namespace kvcluster::node {

class Scrubbing {
 public:
  // `interval` is the pause after each complete scrub. Zero disables the scrub.
  Scrubbing(const Ports& ports, CheckpointCounters& counters, Duration interval,
            std::uint64_t reads_per_second, std::uint64_t step_bytes)
      : ports_(ports),
        counters_(counters),
        interval_(interval),
        reads_per_second_(reads_per_second),
        step_bytes_(step_bytes) {}

  [[nodiscard]] Status step_if_due(Instant now) {
    if (interval_ == Duration::zero() || now < next_step_) return {};
    next_step_ = Instant::max();
    // Unused budget expires after one step.
    paid_until_ = std::max(paid_until_, now - kSecond / kStepsPerSecond);
    return ports_.workers.submit_job(
        ScrubStep{step_bytes_, std::max<std::uint64_t>(reads_per_second_ / kStepsPerSecond, 1)});
  }

  [[nodiscard]] Status on_scrubbed(Instant now, const Scrubbed& scrubbed) {
    KV_CHECK(next_step_ == Instant::max(), "no scrub step was submitted");
    if (!scrubbed.progress) return std::unexpected(scrubbed.progress.error());
    counters_.scrubbed_bytes += scrubbed.progress->bytes;
    // Read-ahead or a large value can exceed the budget of a step. The next step then waits longer.
    paid_until_ += Duration(kSecond * scrubbed.progress->requests / reads_per_second_);
    next_step_ = paid_until_;
    if (!scrubbed.progress->done) return {};
    // A resumed pass misses damage that its first part suffered while the node was down.
    if (!scrubbed.progress->resumed) next_step_ = std::max(next_step_, now + interval_);
    ++counters_.scrubs;
    ports_.log.debug("scrub completed: no corruption found", {{"event", "scrubbed"}});
    return {};
  }

 private:
  static constexpr Duration kSecond = std::chrono::seconds(1);
  static constexpr int kStepsPerSecond = 4;  // the rate of the node's housekeeping

  const Ports& ports_;
  CheckpointCounters& counters_;
  Duration interval_;
  std::uint64_t reads_per_second_;
  std::uint64_t step_bytes_;
  Instant paid_until_ = Instant::min();  // when the budget will cover all reads so far
  // Instant::max() while a step is in flight, and after the scrub has found corruption.
  Instant next_step_ = Instant::min();
};

}  // namespace kvcluster::node
