#include "replica/clock/purge_schedule.hpp"

#include <algorithm>

namespace kvcluster::replica {

Instant PurgeSchedule::next() const {
  return in_flight_ < window_ ? last_proposed_ + interval_ : Instant::max();
}

std::size_t PurgeSchedule::allowed(Instant now) const {
  if (now < next()) return 0;
  const auto intervals = static_cast<std::size_t>((now - last_proposed_) / interval_);
  return std::min(intervals, window_ - in_flight_);
}

void PurgeSchedule::on_proposed(Instant now, std::size_t count) {
  last_proposed_ = now;
  in_flight_ += count;
}

void PurgeSchedule::on_applied(Duration cost, bool has_backlog) {
  if (in_flight_ > 0) --in_flight_;  // an earlier leader may have proposed it
  window_ = has_backlog ? kMaxInFlight : 1;
  const Duration min_interval = has_backlog ? kMinInterval : kBatchInterval;
  interval_ = std::clamp(kIntervalPerCost * cost, min_interval, kMaxInterval);
}

}  // namespace kvcluster::replica
