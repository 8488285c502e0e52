#include "replica/purge_pace.hpp"

#include <algorithm>
#include <bit>
#include <utility>

namespace kvcluster::replica {

void PurgePace::look(WallMillis time, std::optional<WallMillis> due, std::uint64_t written) {
  const bool was_much = std::exchange(is_much_, due && *due + kLateMs < time);
  if (!is_much_ || !was_much) written_before_ = written;
  done_until_ = std::min(time, std::max(done_until_.value_or(time), due.value_or(time)));
  const std::uint64_t halvings =
      std::min({(time - *done_until_) / kPatienceMs, (written - written_before_) / kPatienceBytes,
                std::uint64_t{std::countr_zero(kLongestStride)}});
  stride_ = kLongestStride >> halvings;
}

void PurgePace::begin_batch(bool has_clock) {
  if (!is_much_ || !has_clock) since_purge_ = stride_;
}

bool PurgePace::next_purges() {
  if (++since_purge_ < stride_) return false;
  since_purge_ = 0;
  return true;
}

void PurgePace::clock_is_idle(Instant now) {
  const auto began = std::exchange(proposed_at_, std::nullopt);
  if (!began || asked_at_ + kLately < *began) return;
  rest_ends_ = now + std::min(kRestFactor * (now - *began), kLongestRest);
}

}  // namespace kvcluster::replica
