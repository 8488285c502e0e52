// Whether a node can serve its clients, and for how long it could not. The waits of requests, the
// health reports and the closing of connections all follow from this state.
//
// Two conditions are measured. The time *without a leader* decides how long requests wait. The time
// *without contact* also covers a leader that has failed but is not suspected yet, and decides
// which requests an outage has delayed. A follower has contact while it hears from its leader and
// syncs its entries. A leader has contact while it hears from a majority.
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <chrono>

#include "base/time.hpp"

namespace kvcluster::replica {

class ServiceState {
 public:
  // No client is expected to give up on a request sooner.
  static constexpr Duration kMinOutage = std::chrono::milliseconds(500);
  // An election takes well under a second with the default timeouts.
  static constexpr Duration kMinIsolation = std::chrono::seconds(5);

  struct Limits {
    Duration election_wait{};           // see Options
    Duration leader_wait{};             // see Options
    Duration max_silence = kMinOutage;  // a longer time without contact is an outage
  };

  ServiceState() = default;
  // The node starts without a leader.
  ServiceState(const Limits& limits_in, Instant start)
      : limits(limits_in),
        leader_lost_at_(start),
        contact_until_(start),
        checked_contact_(start),
        checked_at_(start) {}

  // --- The time without a leader.

  void set_has_leader(Instant now, bool has_leader);
  [[nodiscard]] bool has_leader() const { return leader_lost_at_ == Instant::max(); }
  // Returns true if the node has had a leader without interruption since `time`.
  [[nodiscard]] bool has_leader_since(Instant time) const {
    return has_leader() && leader_found_at_ <= time;
  }
  // The end of Options::election_wait for a request. Instant::max() while there is a leader.
  [[nodiscard]] Instant election_deadline(Instant arrival = {}) const {
    return has_leader() ? Instant::max()
                        : std::max(arrival, leader_lost_at_) + limits.election_wait;
  }
  // From this time on, the node cannot serve, and no request waits for a leader.
  [[nodiscard]] Instant outage_deadline() const {
    return has_leader() ? Instant::max() : leader_lost_at_ + limits.leader_wait;
  }
  // Returns true if subscribers and watchers should look for a node that receives changes.
  [[nodiscard]] bool is_isolated(Instant now) const {
    return now >= election_deadline() && now - leader_lost_at_ >= kMinIsolation;
  }

  // --- The time without contact.

  // `until` is in the future if the peer has announced a long request. It is Instant::max() for the
  // only voter, which needs no contact.
  void on_contact(Instant until) { contact_until_ = until; }
  // Excludes the time of a long request, which has just ended on this node.
  void on_resumed(Instant now, Duration stall);
  // The leader has reported that it could not serve this node for longer than `max_silence`.
  void on_reported_outage(Instant now);
  // The absence has exceeded the limit above which the node must act as if it had restarted.
  void on_long_absence(Instant now, Duration absence);
  // Detects outages. Must be called in each iteration, after on_resumed() and before any write is
  // routed.
  void check(Instant now);

  [[nodiscard]] Instant contact_until() const { return contact_until_; }
  // Returns true if an outage has delayed what has been pending since `arrival`. A client that has
  // hung up on such a write may have sent newer writes to another node.
  [[nodiscard]] bool is_overdue(Instant arrival) const { return arrival <= overdue_until_; }
  // Like is_overdue(), but also returns true if the next check() may find an outage.
  [[nodiscard]] bool may_be_overdue(Instant arrival, Instant now) const {
    return is_overdue(arrival) || now - checked_contact_ > limits.max_silence;
  }
  // These times are Instant::min() until the first such event.
  [[nodiscard]] Instant outage_ended_at() const { return outage_ended_at_; }
  [[nodiscard]] Instant long_absence_ended_at() const { return long_absence_ended_at_; }
  [[nodiscard]] Duration long_absence() const { return long_absence_; }

  Limits limits;

 private:
  Instant leader_lost_at_{};  // Instant::max() while there is a leader
  Instant leader_found_at_{};
  Instant contact_until_{};
  Instant checked_contact_{};  // contact_until_ at the last check()
  Instant checked_at_{};
  bool has_reported_outage_ = false;  // since the last check()
  Instant overdue_until_ = Instant::min();
  Instant outage_ended_at_ = Instant::min();
  Instant long_absence_ended_at_ = Instant::min();
  Duration long_absence_{};
};

// Moves the start of a period forward by `stall`, so that the stall does not count toward it.
inline void exclude_stall(Instant& since, Instant now, Duration stall) {
  if (since < now) since = std::min(now, since + stall);
}

}  // namespace kvcluster::replica
