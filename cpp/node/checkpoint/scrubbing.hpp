// Paces the scrub (storage/checkpoint/scrub.hpp), which finds corruption in records that no client
// reads. The worker verifies the file in small steps, so that its other jobs never wait long.
#pragma once

#include <cstdint>

#include "base/check.hpp"
#include "node/checkpoint/job_context.hpp"

namespace kvcluster::node {

class Scrubbing {
 public:
  // `interval` is the pause after each complete scrub. Zero disables the scrub.
  Scrubbing(const Ports& ports, CheckpointCounters& counters, Duration interval,
            std::uint64_t step_bytes)
      : ports_(ports), counters_(counters), interval_(interval), step_bytes_(step_bytes) {}

  [[nodiscard]] Status step_if_due(Instant now) {
    if (interval_ == Duration::zero() || now < next_step_) return {};
    next_step_ = Instant::max();
    return ports_.workers.submit_job(ScrubStep{step_bytes_});
  }

  [[nodiscard]] Status on_scrubbed(Instant now, const Scrubbed& scrubbed) {
    KV_CHECK(next_step_ == Instant::max(), "no scrub step was submitted");
    if (!scrubbed.progress) return std::unexpected(scrubbed.progress.error());
    counters_.scrubbed_bytes += scrubbed.progress->bytes;
    next_step_ = now;
    if (!scrubbed.progress->done) return {};
    next_step_ += interval_;
    ++counters_.scrubs;
    ports_.log.debug("scrub completed: no corruption found", {{"event", "scrubbed"}});
    return {};
  }

 private:
  const Ports& ports_;
  CheckpointCounters& counters_;
  Duration interval_;
  std::uint64_t step_bytes_;
  // Instant::max() while a step is in flight, and after the scrub has found corruption.
  Instant next_step_ = Instant::min();
};

}  // namespace kvcluster::node
