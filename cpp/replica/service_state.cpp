#include "replica/service_state.hpp"

#include <utility>

#include "base/check.hpp"

namespace kvcluster::replica {

void Stall::observe(Instant now, Index reached, bool is_waiting) {
  // A longer gap is a pause of this node, after which the progress may only be unread.
  constexpr Duration kMaxGap = std::chrono::seconds(1);
  const bool continues = was_waiting_ && is_waiting && reached == reached_;
  length_ = continues ? length_ + std::min(now - observed_at_, kMaxGap) : Duration{};
  observed_at_ = now;
  reached_ = reached;
  was_waiting_ = is_waiting;
}

void ServiceState::set_has_leader(Instant now, bool has_leader) {
  if (has_leader == this->has_leader()) return;
  leader_lost_at_ = has_leader ? Instant::max() : now;
  if (has_leader) leader_found_at_ = now;
  contact_until_ = std::min(contact_until_, now);
}

void ServiceState::on_resumed(Instant now, Duration stall) {
  for (Instant* const since : {&contact_until_, &checked_contact_, &checked_at_})
    exclude_stall(*since, now, stall);
}

void ServiceState::on_reported_outage(Instant now) {
  has_reported_outage_ = true;
  cut_off_until_ = overdue_until_ = outage_ended_at_ = now;
}

void ServiceState::on_long_absence(Instant now, Duration absence) {
  on_reported_outage(now);
  long_absence_ended_at_ = now;
  long_absence_ = absence;
}

void ServiceState::check(Instant now) {
  KV_CHECK(overdue_until_ <= now, "an overdue request must stay overdue");
  KV_CHECK(long_absence_ended_at_ <= outage_ended_at_, "a long absence must count as an outage");
  const Instant recent = now - limits.max_contact_gap;
  if (std::exchange(checked_contact_, contact_until_) < recent) {
    overdue_until_ = std::max(overdue_until_, recent);
    if (contact_until_ >= recent) outage_ended_at_ = now;
  }
  // What was pending at the end of an outage becomes overdue if it has to wait further.
  overdue_until_ = std::max(overdue_until_, std::min(outage_ended_at_, recent));
  // If the event loop has stopped, even a request that has just been read may be old. A report does
  // not say why the leader had no contact, so it has the same effect.
  const bool was_stopped =
      std::exchange(checked_at_, now) < recent && contact_until_ != Instant::max();
  if (std::exchange(has_reported_outage_, false) || was_stopped)
    overdue_until_ = outage_ended_at_ = now;
}

}  // namespace kvcluster::replica
