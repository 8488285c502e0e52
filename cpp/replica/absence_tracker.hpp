// Reports to each member for how long the cluster has served without it.
//
// The clients of a silent member give up, and send newer writes to other nodes. The member cannot
// know that this has happened, and its forwarded writes may still be in a socket. After a silence,
// and at the start of a term, the leader therefore declines the member's writes until the member
// has acknowledged the latest ContactReport. Links preserve order, so every write that the leader
// then accepts was sent by a member that knew of its absence.
//
// The leader measures durations on its own clock. Reports also carry the cluster time until which
// the cluster has served, so that an absence can be measured across a change of the leader. Voters
// pass that time to a candidate, which may itself have been away or restarted.
#pragma once

#include <cstdint>
#include <map>

#include "replica/clock/timekeeper.hpp"
#include "replica/context.hpp"
#include "replica/writes/proposer.hpp"
#include "replica/writes/router.hpp"

namespace kvcluster::replica {

class AbsenceTracker {
 public:
  AbsenceTracker(const Context& context, const Timekeeper& timekeeper, Router& router,
                 Proposer& proposer)
      : context_(context),
        timekeeper_(timekeeper),
        router_(router),
        proposer_(proposer),
        started_at_(context.now) {}

  // `is_busy` means that the peer has announced a long request, and may be silent during it.
  void on_heard(NodeId peer, bool is_busy);
  void on_resumed(Duration stall);
  // Detects silences, and sends the reports that are due. Must be called in each iteration, before
  // any write is routed. Periodic reports are sent only if `is_tick`, to share the heartbeat's
  // frame.
  void advance(bool is_tick);

  // --- On the leader.

  void on_elected();
  void on_ack(NodeId from, const ContactAck& ack);
  [[nodiscard]] bool accepts_writes_from(NodeId id) const;
  // Returns for how long this leader has served without the member, until the member learns that.
  [[nodiscard]] Duration absence_of(NodeId id) const;

  // --- On the other members.

  void on_report(NodeId from, const ContactReport& report);
  void on_vote_request(NodeId candidate);
  // Returns true if this node hears its leader, but the leader does not hear this node.
  [[nodiscard]] bool is_unheard() const { return is_unheard_ && term_ == context_.core.term(); }

 private:
  struct Member {
    Instant heard_until;    // in the future while the member is busy
    Instant checked_until;  // heard_until at the last advance()
    Duration served_at{};   // served_ when the member was last heard, or `absence` last grew
    Duration absence{};
    std::uint64_t sequence = ContactReport::kNewTerm;  // rises whenever `absence` may have grown
    bool needs_ack = true;
  };

  [[nodiscard]] bool sends_reports() const;
  [[nodiscard]] Member& member(NodeId id);
  [[nodiscard]] WallMillis known_service() const;
  // Starts `term`, before which the cluster has served until `served_until`.
  void begin_term(Term term, WallMillis served_until);
  void restart_if_long_absence();
  void measure_service();
  // Returns true if a silence has just ended.
  [[nodiscard]] bool check_silence(NodeId id, Instant majority_before);

  Context context_;
  const Timekeeper& timekeeper_;
  Router& router_;
  Proposer& proposer_;
  const Instant started_at_;
  Term term_;                    // of the latest report, sent or received
  WallMillis served_until_ = 0;  // the latest cluster time at which the cluster is known to serve

  WallMillis voters_served_until_ = 0;  // the highest value that a voter has sent
  Index must_sync_to_;                  // the end of the log at this node's last contact
  std::uint64_t must_sync_batch_ = 0;   // the batch that its replies waited for at that time
  Instant leader_heard_at_ = Instant::max();
  Instant silence_ended_at_ = Instant::min();

  // Leader only.
  std::map<NodeId, Member> members_;
  Instant majority_heard_at_;
  Duration served_{};  // the total time in contact with a majority
  WallMillis served_before_term_ = 0;
  Instant next_report_;

  // Other members only. The durations are zero unless the leader waits for an acknowledgement.
  std::uint64_t sequence_ = 0;
  bool is_unheard_ = false;
  Duration absence_before_term_{};
  Duration absence_in_term_{};
};

}  // namespace kvcluster::replica
