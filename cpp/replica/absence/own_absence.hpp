// A member's part of the absence protocol (member_absences.hpp). It measures the member's contact
// with its leader, and learns from the leader's reports for how long the cluster has served without
// it.
//
// An absence can span a change of the leader. Reports therefore carry the cluster time until which
// the cluster has served, and the member adds the service that it has missed in earlier terms.
//
// Invariant: the two parts of the absence are never negative, and are zero once a report shows that
// the leader has this node's acknowledgement.
#pragma once

#include <cstdint>

#include "replica/clock/timekeeper.hpp"
#include "replica/context/context.hpp"
#include "replica/routing/forward_outcomes.hpp"

namespace kvcluster::replica {

// What a message shows about its sender.
enum class Heard : std::uint8_t {
  kRunning,  // a former leader sends such messages too
  kLeading,  // only a leader sends this message, or it is an incomplete large frame
  kBusy,     // the sender has announced a long request, and may be silent until its next message
};

class OwnAbsence {
 public:
  // Reports stop counting here, because the wire format limits durations.
  static constexpr Duration kMaxAbsence = std::chrono::hours(24);

  OwnAbsence(const Context& context, const Timekeeper& timekeeper, ForwardOutcomes& outcomes)
      : context_(context), timekeeper_(timekeeper), outcomes_(outcomes) {}

  void on_heard(NodeId peer, Heard heard);
  void on_report(NodeId from, const ContactReport& report);
  void on_vote_request(NodeId candidate);
  // This node leads the current term, before which the cluster has served until `served_until`.
  void on_elected(WallMillis served_until);
  void on_served_as_leader(WallMillis until) { served_until_ = until; }

  // Returns true if this node hears its leader, but the leader has no contact with this node.
  [[nodiscard]] bool is_ongoing() const { return is_ongoing_ && term_ == context_.core.term(); }
  // The term of the latest report, sent or received.
  [[nodiscard]] Term term() const { return term_; }
  // The latest cluster time at which the cluster is known to have served, or 0 after a restart.
  [[nodiscard]] WallMillis served_until() const { return served_until_; }
  // Like served_until(), but falls back to the time of the last applied entry.
  [[nodiscard]] WallMillis estimated_served_until() const;

 private:
  void begin_term(Term term, WallMillis served_until);
  void act_if_long();

  Context context_;
  const Timekeeper& timekeeper_;
  ForwardOutcomes& outcomes_;
  const Instant started_at_ = context_.now;

  Index must_sync_to_;                 // the end of the log at this node's last contact
  std::uint64_t must_sync_batch_ = 0;  // the batch that its replies waited for at that time
  Instant leader_heard_at_ = Instant::max();
  Instant gap_ended_at_ = Instant::min();  // of the last long gap in the leader's messages

  Term term_;
  WallMillis served_until_ = 0;
  std::uint64_t sequence_ = 0;  // of the last report that this node has acted on
  bool is_ongoing_ = false;
  Duration absence_before_term_{};
  Duration absence_in_term_{};
};

}  // namespace kvcluster::replica
