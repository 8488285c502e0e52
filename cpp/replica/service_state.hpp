// Whether a node can serve its clients, and for how long it could not. The waits of requests, the
// health reports and the closing of connections all follow from this state. It uses six terms:
//
//   contact      A follower has contact while it hears from its leader and syncs its entries. A
//                leader has contact while it hears from a majority.
//   outage       A gap in the contact, or a pause of the event loop, of over `max_contact_gap`.
//   absence      The part of an outage in which the cluster serves without this node (absence/).
//   overdue      An outage has delayed the request.
//   late         A write has waited as long for another reason (routing/abandoned_writes.hpp).
//                It is *abandoned* if it is overdue or late, and its client has hung up.
//   unavailable  The node is not a serving member, or has had no leader for `leader_wait`. It fails
//                requests at once.
//
// The time without a leader decides how long requests wait. The time without contact also covers a
// leader that has failed but is not suspected yet, and so decides which requests are overdue.
//
// Invariant: an overdue request stays overdue, and a request that has not arrived is not overdue.
// Invariant: the end of a long absence is also the end of an outage.
//
// Thread-safety: none.
#pragma once

#include <algorithm>
#include <chrono>

#include "base/ids.hpp"
#include "base/time.hpp"

namespace kvcluster::replica {

// Measures for how long work has been waiting for an index that does not advance.
class Stall {
 public:
  // Must be called in each iteration.
  void observe(Instant now, Index reached, bool is_waiting);
  [[nodiscard]] Duration length() const { return length_; }

 private:
  Instant observed_at_{};
  Index reached_;
  bool was_waiting_ = false;
  Duration length_{};
};

class ServiceState {
 public:
  // No client is expected to give up on a request sooner.
  static constexpr Duration kMinOutage = std::chrono::milliseconds(500);
  // Subscribers and watchers wait this long for a leader. An election takes well under a second
  // with the default timeouts.
  static constexpr Duration kListenerWait = std::chrono::seconds(5);
  // The pending pops of a node that is gone, or of a stream that has left it, wait this long. That
  // is longer than a restart, an election or a proxy's move, after which a node settles them.
  static constexpr Duration kRedeliveryWait = std::chrono::seconds(5);

  struct Limits {
    Duration election_wait{};               // see Options
    Duration leader_wait{};                 // see Options
    Duration max_contact_gap = kMinOutage;  // a longer time without contact is an outage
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
  void on_role_changed(Instant now) { leader_found_at_ = now; }
  // Returns true if the node has had the same leader without interruption since `time`.
  [[nodiscard]] bool has_leader_since(Instant time) const {
    return has_leader() && leader_found_at_ <= time;
  }
  // The end of Options::election_wait for a request. Instant::max() while there is a leader.
  [[nodiscard]] Instant election_deadline(Instant arrival = {}) const {
    return has_leader() ? Instant::max()
                        : std::max(arrival, leader_lost_at_) + limits.election_wait;
  }
  // From this time on, the node is unavailable, and no request waits for a leader.
  [[nodiscard]] Instant unavailable_from() const {
    return has_leader() ? Instant::max() : leader_lost_at_ + limits.leader_wait;
  }
  // Returns true if subscribers and watchers should look for a node that receives changes.
  [[nodiscard]] bool must_close_listeners(Instant now) const {
    return now >= election_deadline() && now - leader_lost_at_ >= kListenerWait;
  }

  // --- The time without contact.

  // `until` is in the future if the peer has announced a long request. It is Instant::max() for the
  // only voter, which needs no contact.
  void on_contact(Instant until) { contact_until_ = until; }
  // `time` is when this node last heard from a majority, whether or not they have a leader.
  void on_majority_heard(Instant time) {
    if (time - majority_heard_at_ > limits.max_contact_gap) cut_off_until_ = time;
    majority_heard_at_ = time;
  }
  // Excludes the time of a long request, which has just ended on this node.
  void on_resumed(Instant now, Duration stall);
  // The leader has reported that it could not serve this node for longer than `max_contact_gap`, or
  // the replica has just started.
  void on_reported_outage(Instant now, Duration absence = {});
  // The absence has exceeded the limit above which the node must act as if it had restarted.
  void on_long_absence(Instant now, Duration absence);
  // Detects outages. Must be called in each iteration, after on_resumed() and before any write is
  // routed.
  void check(Instant now);

  [[nodiscard]] Instant contact_until() const { return contact_until_; }
  // Returns true if an outage has delayed what has been pending since `arrival`.
  [[nodiscard]] bool is_overdue(Instant arrival) const { return arrival <= overdue_until_; }
  // Like is_overdue(), but also returns true if the next check() may find an outage.
  [[nodiscard]] bool may_be_overdue(Instant arrival, Instant now) const {
    return is_overdue(arrival) || now - checked_contact_ > limits.max_contact_gap;
  }
  // Returns true if an outage may have delayed the input that a connection receives at `now`. This
  // node's host must have lost its clients' packets too, which excludes the failure of another
  // node.
  [[nodiscard]] bool may_be_retransmitted(Instant last_input, Instant now) const;
  // An abandoned write must not run, because its client may have sent newer writes to another node.
  // `has_hung_up` may make a system call. A write is pending from the earliest time that its holder
  // can tell:
  //
  //   where the write is                       pending since                   holder
  //   in a connection that is not accepted     the connection was opened       OutageHandler
  //   unread in the socket                     the connection was last used    OutageHandler
  //   read, but throttled                      the throttling began            OutageHandler
  //   behind another write of its connection   that write started              Sequencer
  //   not routed yet, or waiting for a leader  it arrived, or was throttled    routing/
  [[nodiscard]] bool is_abandoned(Instant pending_since, const auto& has_hung_up) const {
    return is_overdue(pending_since) && has_hung_up();
  }
  // These times are Instant::min() until the first such event.
  [[nodiscard]] Instant outage_ended_at() const { return outage_ended_at_; }
  [[nodiscard]] Instant long_absence_ended_at() const { return long_absence_ended_at_; }
  [[nodiscard]] Duration long_absence() const { return long_absence_; }

  Limits limits;
  // These only feed the health reports. A change of the leader does not end them.
  Stall commit_stall;
  Stall sync_stall;  // of this node's log

 private:
  void extend_outages(Instant begin, Instant now);
  // The input that the last outages have delayed arrives within this time of their end.
  [[nodiscard]] Duration retransmission_window() const;

  Instant leader_lost_at_{};  // Instant::max() while there is a leader
  Instant leader_found_at_{};
  Instant contact_until_{};
  Instant checked_contact_{};  // contact_until_ at the last check()
  Instant checked_at_{};
  bool has_reported_outage_ = false;  // since the last check()
  Instant majority_heard_at_{};
  Instant cut_off_until_ = Instant::min();  // it heard no majority, or the leader did not hear it
  Instant overdue_until_ = Instant::min();
  Instant outage_ended_at_ = Instant::min();
  // Outages are consecutive if each begins in the retransmission window of the earlier ones.
  Duration outages_length_{};
  Instant outages_until_ = Instant::min();
  Instant long_absence_ended_at_ = Instant::min();
  Duration long_absence_{};
};

// A longer absence is long. A slow disk or a busy machine causes shorter ones.
[[nodiscard]] inline Duration long_absence(Duration max_election_timeout) {
  return std::max<Duration>(std::chrono::seconds(2), max_election_timeout);
}

// Moves the start of a period forward by `stall`, so that the stall does not count toward it.
inline void exclude_stall(Instant& since, Instant now, Duration stall) {
  if (since < now) since = std::min(now, since + stall);
}

}  // namespace kvcluster::replica
