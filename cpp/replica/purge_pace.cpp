#include "replica/purge_pace.hpp"

#include <algorithm>
#include <bit>
#include <utility>

namespace kvcluster::replica {

void PurgePace::look(WallMillis time, std::optional<WallMillis> due, std::uint64_t written) {
  is_due_ = due && *due <= time;
  const bool was_much = std::exchange(is_much_, due && *due + kLateMs < time);
  if (!is_much_ || !was_much) written_before_ = written;
  done_until_ = std::min(time, std::max(done_until_.value_or(time), due.value_or(time)));
  const std::uint64_t halvings =
      std::min({(time - *done_until_) / kPatienceMs, (written - written_before_) / kPatienceBytes,
                std::uint64_t{std::countr_zero(kLongestStride)}});
  stride_ = kLongestStride >> halvings;
}

void PurgePace::begin_batch(bool has_clock, bool is_freeing) {
  if (!has_clock) since_purge_ = stride_;
  takes_share_ = !has_clock || stride_ < kLongestStride || (is_due_ && !is_freeing);
}

bool PurgePace::next_purges() {
  if (++since_purge_ < stride_) return false;
  since_purge_ = 0;
  if (!takes_share_) rest_ends_ = Instant::min();  // the clock takes it
  return takes_share_;
}

void PurgePace::clock_is_idle(Instant now) {
  const auto began = std::exchange(proposed_at_, std::nullopt);
  if (!began || asked_at_ + kLately < *began) return;
  rest_ends_ = now + std::min(kRestFactor * (now - *began), kLongestRest);
}

bool PurgePace::waits_for_disk(Instant now, absl::FunctionRef<bool()> fetch) {
  if (may_purge_) return false;
  if (now < next_fetch_) return true;
  // A wait that was broken off, as by the loss of the lead, does not count.
  if (next_fetch_ + kLongestFetch < now) fetches_since_ = now;
  may_purge_ = fetch() || now < waits_from_;
  if (!may_purge_ && now - fetches_since_ >= kLongestFetch) {
    waits_from_ = now + kAfterFailedFetch;
    may_purge_ = true;
  }
  next_fetch_ = may_purge_ ? Instant::min() : now + kBetweenFetches;
  return !may_purge_;
}

}  // namespace kvcluster::replica
