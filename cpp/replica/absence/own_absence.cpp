#include "replica/absence/own_absence.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"

namespace kvcluster::replica {

void OwnAbsence::on_heard(NodeId peer, Heard heard) {
  if (context_.is_leader() || peer != context_.core.leader() || context_.core.cannot_commit())
    return;
  const Instant recent = context_.now - context_.service.limits.max_contact_gap;
  if (std::exchange(leader_heard_at_, context_.now) < recent) gap_ended_at_ = context_.now;
  // A follower whose disk hangs still hears the leader, but cannot follow it. The announcement of a
  // long request may arrive during an ordinary sync, and must then still extend the contact.
  const Index last_index = context_.core.last_index();
  const bool has_synced = context_.core.durable_index() >= std::min(must_sync_to_, last_index) &&
                          !context_.outbox.holds_messages_of(must_sync_batch_);
  const bool is_busy = heard == Heard::kBusy;
  if (!is_busy && !(heard == Heard::kLeading && has_synced))
    return context_.service.on_contact(std::min(context_.service.contact_until(), context_.now));
  must_sync_to_ = last_index;
  must_sync_batch_ = context_.outbox.last_held_batch();
  context_.service.on_contact(context_.contact_until(is_busy));
  // A long request or a large frame holds back the reports. Just after a gap or an outage, the
  // announcement may be old.
  if (is_busy && served_until_ != 0 && gap_ended_at_ < recent &&
      !context_.service.may_be_overdue(recent, context_.now)) {
    served_until_ = std::max(served_until_, timekeeper_.time(context_.now));
  }
}

// The log is less exact, because a leader may have committed one entry after an outage, and stepped
// down before its next report.
WallMillis OwnAbsence::estimated_served_until() const {
  return served_until_ != 0 ? served_until_ : context_.state.cluster_time();
}

// The candidate may itself have been absent or restarted.
void OwnAbsence::on_vote_request(NodeId candidate) {
  context_.outbox.send(candidate, ContactAck{.served_until = estimated_served_until()});
}

void OwnAbsence::on_elected(WallMillis served_until) {
  begin_term(context_.core.term(), served_until);
  act_if_long();
  absence_before_term_ = {};
}

void OwnAbsence::on_report(NodeId from, const ContactReport& report) {
  if (report.term < term_ || (report.term == term_ && context_.is_leader())) return;
  if (report.term > term_) begin_term(report.term, report.served_before_term);
  served_until_ = std::max(served_until_, report.served_until);
  absence_in_term_ = report.absence;
  is_ongoing_ = report.is_ongoing;
  if (report.sequence == 0) absence_before_term_ = {};
  // No write of this node is accepted during the absence, so the node acts only once, at the end.
  if (report.sequence == 0 || is_ongoing_) return;
  context_.outbox.send(from, ContactAck{report.term, report.sequence});
  if (std::exchange(sequence_, report.sequence) == report.sequence) return;
  // The leader may decline the writes in flight, and later writes must not overtake them.
  outcomes_.on_peer_lost(from);
  if (report.sequence != ContactReport::kNewTerm)
    context_.service.on_reported_outage(context_.now, report.absence);
  act_if_long();
}

void OwnAbsence::begin_term(Term term, WallMillis served_until) {
  term_ = term;
  sequence_ = 0;
  is_ongoing_ = false;
  absence_before_term_ += std::exchange(absence_in_term_, {});
  if (served_until_ != 0 && served_until > served_until_) {
    absence_before_term_ +=
        std::min<Duration>(kMaxAbsence, std::chrono::milliseconds(served_until - served_until_));
  }
  served_until_ = std::max(served_until_, served_until);
}

void OwnAbsence::act_if_long() {
  KV_CHECK(absence_in_term_ >= Duration::zero(), "the peer protocol has no negative durations");
  // No connection is older than this process.
  const Duration absence =
      std::min(absence_before_term_ + absence_in_term_, context_.now - started_at_);
  if (absence <= context_.long_absence()) return;
  if (mutated(Mutant::kAbsenceIgnored)) return;
  context_.service.on_long_absence(context_.now, absence);
  absence_before_term_ = absence_in_term_ = {};
}

}  // namespace kvcluster::replica
