// The leader's part of the absence protocol. It reports to each member for how long the cluster has
// served without that member. own_absence.hpp has the member's part.
//
// The clients of an absent member give up, and send newer writes to other nodes. The member cannot
// know that this has happened, and its forwarded writes may still be in a socket. After an outage
// of the member, and at the start of a term, the leader therefore declines the member's writes
// until the member has acknowledged the latest ContactReport. Links preserve order, so every write
// that the leader then accepts was sent by a member that knew of its absence.
//
// A member that was silent when the term began may be in an earlier outage. Its silence in this
// term counts however short it is, so it gets its first report only once it is heard.
//
// The leader measures all durations on its own clock.
//
// Invariant: an absence grows only by time in which the leader had contact with a majority.
// Invariant: a member with a nonzero absence owes an acknowledgement.
#pragma once

#include <cstdint>
#include <map>

#include "replica/absence/own_absence.hpp"
#include "replica/routing/router.hpp"
#include "replica/writes/proposer.hpp"

namespace kvcluster::replica {

class MemberAbsences {
 public:
  MemberAbsences(const Context& context, const Timekeeper& timekeeper, OwnAbsence& own,
                 Router& router, Proposer& proposer)
      : context_(context),
        timekeeper_(timekeeper),
        own_(own),
        router_(router),
        proposer_(proposer) {}

  void on_elected();
  // See Heard::kBusy.
  void on_heard(NodeId peer, bool is_busy);
  void on_resumed(Duration stall);
  void on_ack(NodeId from, const ContactAck& ack);
  // Detects outages, and sends the reports that are due. Must be called in each iteration, before
  // any write is routed. Periodic reports are sent only if `is_tick`, to share the heartbeat's
  // frame.
  void advance(bool is_tick);

  [[nodiscard]] bool accepts_writes_from(NodeId id) const;
  // Returns for how long this leader has served without the member, until the member learns that.
  [[nodiscard]] Duration absence_of(NodeId id) const;
  [[nodiscard]] bool is_heard_within(NodeId id, Duration time) const;

 private:
  struct Member {
    Instant heard_until;    // in the future while the member is busy
    Instant checked_until;  // heard_until at the last advance()
    Duration counted{};     // time_with_majority_ when the member was heard, or `absence` last grew
    Duration absence{};
    std::uint64_t sequence = ContactReport::kNewTerm;  // rises whenever `absence` may have grown
    bool needs_ack = true;
    bool is_unheard = false;  // since before this term
  };

  [[nodiscard]] Member& member(NodeId id);
  [[nodiscard]] bool is_heard(NodeId id) const {
    return is_heard_within(id, context_.service.limits.max_contact_gap);
  }
  void measure_majority_contact();
  // Returns true if an outage of the member has just ended.
  [[nodiscard]] bool check_contact(NodeId id, Instant majority_before);

  Context context_;
  const Timekeeper& timekeeper_;
  OwnAbsence& own_;
  Router& router_;
  Proposer& proposer_;
  std::map<NodeId, Member> members_;
  std::map<NodeId, Instant> heard_at_;  // in any role
  Instant majority_heard_at_;
  Duration time_with_majority_{};  // in total
  Instant next_report_;
  // Cluster times until which the cluster has served.
  WallMillis voters_served_until_ = 0;  // the latest that a voter has sent
  WallMillis served_before_term_ = 0;
};

}  // namespace kvcluster::replica
