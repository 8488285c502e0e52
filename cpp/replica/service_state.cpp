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

void ServiceState::on_reported_outage(Instant now, Duration absence) {
  extend_outages(now - absence, now);
  has_reported_outage_ = true;
  cut_off_until_ = overdue_until_ = outage_ended_at_ = now;
}

void ServiceState::on_long_absence(Instant now, Duration absence) {
  on_reported_outage(now, absence);
  long_absence_ended_at_ = now;
  long_absence_ = absence;
}

void ServiceState::check(Instant now) {
  KV_CHECK(overdue_until_ <= now, "an overdue request must stay overdue");
  KV_CHECK(long_absence_ended_at_ <= outage_ended_at_, "a long absence must count as an outage");
  const Instant recent = now - limits.max_contact_gap;
  if (const Instant contact = std::exchange(checked_contact_, contact_until_); contact < recent) {
    extend_outages(contact, now);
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

// The node and its leader may both measure an outage, and the common part counts once.
void ServiceState::extend_outages(Instant begin, Instant now) {
  if (begin > outages_until_ + retransmission_window()) outages_length_ = {};
  const Duration added = now - std::max(begin, std::exchange(outages_until_, now));
  outages_length_ = std::max(outages_length_ + added, now - begin);
}

// TCP doubles its timeout with each loss, and Linux limits it to two minutes.
Duration ServiceState::retransmission_window() const {
  return std::min<Duration>(2 * outages_length_ + std::chrono::seconds(2), std::chrono::minutes(2));
}

bool ServiceState::may_be_retransmitted(Instant last_input, Instant now) const {
  const Instant since = std::max(last_input, now - retransmission_window());
  return now - last_input >= limits.max_contact_gap && may_be_overdue(since, now) &&
         (since <= cut_off_until_ || now - majority_heard_at_ > limits.max_contact_gap);
}

}  // namespace kvcluster::replica
