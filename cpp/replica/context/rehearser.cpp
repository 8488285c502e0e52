#include "replica/context/rehearser.hpp"

#include <algorithm>
#include <utility>

#include "kv/machine/rehearsal.hpp"

namespace kvcluster::replica {
namespace {

// Rehearsals continue for this much work after a cold read: about 50,000 small requests, or a third
// of a second. Cold reads that are rarer than that block.
constexpr std::uint64_t kWorkAfterColdRead = 256U << 20U;
constexpr std::uint64_t kMaxIterationWork = 4U << 20U;  // see renew_budget()
constexpr Duration kFaultCheckInterval = std::chrono::milliseconds(1);

// The retry interval starts at the latency of an SSD, and doubles while no read completes.
constexpr Duration kMinRetryInterval = std::chrono::microseconds(200);
constexpr std::uint8_t kMaxBackoff = 5;

}  // namespace

void Rehearser::begin_iteration() {
  renew_budget();
  retries_.erase(retries_.begin(), retries_.upper_bound(now_));
  if (now_ < next_fault_check_) return;
  next_fault_check_ = now_ + kFaultCheckInterval;
  const std::uint64_t faults = options_.take_page_faults();
  counters_.page_faults += faults;
  if (faults > 0) work_left_ = kWorkAfterColdRead;
}

bool Rehearser::is_cold(ColdWait& wait, absl::FunctionRef<void(kv::Rehearsal&)> rehearse) {
  const std::uint64_t work_before = state_.work();
  kv::Rehearsal rehearsal(state_, options_.limits, scripts_);
  rehearse(rehearsal);
  const std::uint64_t work = state_.work() - work_before;
  iteration_work_ += work;
  work_left_ -= std::min(work, work_left_);
  if (!rehearsal.met_cold_record()) return false;

  work_left_ = kWorkAfterColdRead;
  const auto records = static_cast<std::uint32_t>(rehearsal.records_in_memory());
  if (std::exchange(wait.records_in_memory, records) < records || !wait.was_cold) {
    wait.backoff = 0;
  } else if (wait.backoff < kMaxBackoff) {
    ++wait.backoff;
  }
  wait.was_cold = true;
  // A byte of work takes 1 to 2 ns, so one long rehearsal uses at most half of the loop.
  const auto rest = std::chrono::duration_cast<Duration>(std::chrono::nanoseconds(4 * work));
  wait.retry_at = now_ + std::max<Duration>(kMinRetryInterval * (1U << wait.backoff), rest);
  return true;
}

bool Rehearser::is_ready(ColdWait& wait, absl::FunctionRef<void(kv::Rehearsal&)> rehearse) {
  if (wait.is_over) return true;
  if (now_ < wait.retry_at) return false;
  wait.since = std::min(wait.since, now_);
  const bool may_wait = now_ - wait.since < std::min(kMaxWait, options_.request_timeout / 4);
  if (is_active() && may_wait) {
    wait.retry_at = now_ + kMinRetryInterval;
    if (iteration_work_ >= kMaxIterationWork || is_cold(wait, rehearse)) {
      retries_.insert(wait.retry_at);
      return false;
    }
  }
  if (wait.was_cold) {
    ++counters_.waits;
    counters_.wait_time += now_ - wait.since;
  }
  wait.is_over = true;
  return true;
}

bool Rehearser::is_request_ready(ColdWait& wait, BytesView request, const Origin& origin) {
  return is_ready(wait, [&](kv::Rehearsal& rehearsal) {
    rehearsal.run_request(request, origin.random_seed());
  });
}

}  // namespace kvcluster::replica
