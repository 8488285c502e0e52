#include "replica/absence_tracker.hpp"

#include <algorithm>
#include <chrono>
#include <tuple>
#include <utility>

#include "base/mutant.hpp"

namespace kvcluster::replica {
namespace {

using std::chrono::milliseconds;

// A node that was away for longer acts as if it had restarted. A slow disk or a busy machine causes
// shorter absences, which must not close connections.
constexpr Duration kMinLongAbsence = std::chrono::seconds(2);
// Reports stop counting here, because the wire format limits durations.
constexpr Duration kMaxAbsence = std::chrono::hours(24);

}  // namespace

// A busy peer gets as much time as the Raft core gives it.
void AbsenceTracker::on_heard(NodeId peer, bool is_busy) {
  const Instant until =
      context_.now + (is_busy ? context_.options.raft.disk_stall_timeout : Duration{});
  if (context_.is_leader()) {
    if (const auto found = members_.find(peer); found != members_.end())
      found->second.heard_until = until;
  } else if (peer == context_.core.leader() && !context_.core.is_stuck()) {
    const Instant recent = context_.now - context_.service.limits.max_silence;
    if (std::exchange(leader_heard_at_, context_.now) < recent) silence_ended_at_ = context_.now;
    // A follower whose disk hangs still hears the leader, but cannot follow it. The announcement of
    // a long request may arrive during an ordinary sync, and must then still extend the contact.
    const Index last_index = context_.core.last_index();
    const bool has_synced = context_.core.durable_index() >= std::min(must_sync_to_, last_index) &&
                            !context_.outbox.holds_messages_of(must_sync_batch_);
    if (!is_busy && !has_synced) return;
    must_sync_to_ = last_index;
    must_sync_batch_ = context_.outbox.last_held_batch();
    context_.service.on_contact(until);
    // A long request or a large frame holds back the reports. Just after a silence or an outage,
    // the announcement may be old.
    if (is_busy && served_until_ != 0 && silence_ended_at_ < recent &&
        !context_.service.may_be_overdue(recent, context_.now)) {
      served_until_ = std::max(served_until_, timekeeper_.time(context_.now));
    }
  }
}

void AbsenceTracker::on_resumed(Duration stall) {
  exclude_stall(majority_heard_at_, context_.now, stall);
  for (auto& [id, peer] : members_) {
    exclude_stall(peer.heard_until, context_.now, stall);
    exclude_stall(peer.checked_until, context_.now, stall);
  }
}

// After a restart, only the log shows until when the cluster has served. It is less exact, because
// a leader may have committed one entry after an outage, and stepped down before its next report.
WallMillis AbsenceTracker::known_service() const {
  return served_until_ != 0 ? served_until_ : context_.state.cluster_time();
}

void AbsenceTracker::begin_term(Term term, WallMillis served_until) {
  term_ = term;
  sequence_ = 0;
  is_unheard_ = false;
  absence_before_term_ += std::exchange(absence_in_term_, {});
  if (served_until_ != 0 && served_until > served_until_) {
    absence_before_term_ +=
        std::min<Duration>(kMaxAbsence, milliseconds(served_until - served_until_));
  }
  served_until_ = std::max(served_until_, served_until);
}

void AbsenceTracker::restart_if_long_absence() {
  // No connection is older than this process.
  const Duration absence =
      std::min(absence_before_term_ + absence_in_term_, context_.now - started_at_);
  if (absence <= std::max(kMinLongAbsence, context_.options.raft.election_timeout_max)) return;
  if (mutated(Mutant::kAbsenceIgnored)) return;
  context_.service.on_long_absence(context_.now, absence);
  absence_before_term_ = absence_in_term_ = {};
}

// --- on the leader ---

void AbsenceTracker::on_elected() {
  served_before_term_ = std::max(known_service(), voters_served_until_);
  begin_term(context_.core.term(), served_before_term_);
  restart_if_long_absence();
  absence_before_term_ = {};
  members_.clear();
  majority_heard_at_ = next_report_ = context_.now;
}

bool AbsenceTracker::sends_reports() const {
  return context_.core.configuration().level >= kFourthLevel;
}

AbsenceTracker::Member& AbsenceTracker::member(NodeId id) {
  return members_.try_emplace(id, Member{context_.now, context_.now, served_}).first->second;
}

void AbsenceTracker::measure_service() {
  const Instant heard_until = raft::quorum_value(context_.core.configuration(), [this](NodeId id) {
    return id == context_.options.raft.self ? Instant::max() : member(id).heard_until;
  });
  const Instant heard_at = std::clamp(heard_until, majority_heard_at_, context_.now);
  const Duration elapsed = heard_at - std::exchange(majority_heard_at_, heard_at);
  if (elapsed <= context_.service.limits.max_silence) served_ += elapsed;
  if (!context_.core.is_stuck()) context_.service.on_contact(std::max(heard_until, heard_at));
}

// Without a majority, the leader cannot serve a member that it hears either.
bool AbsenceTracker::check_silence(NodeId id, Instant majority_before) {
  Member& peer = member(id);
  const Instant recent = context_.now - context_.service.limits.max_silence;
  const Instant heard_before = std::exchange(peer.checked_until, peer.heard_until);
  const bool was_silent = std::min(heard_before, majority_before) < recent;
  const bool is_silent = std::min(peer.heard_until, majority_heard_at_) < recent;
  if (was_silent) {
    peer.absence = std::min(kMaxAbsence, peer.absence + served_ - peer.served_at);
    ++peer.sequence;
    if (!std::exchange(peer.needs_ack, true) && !accepts_writes_from(id)) {
      proposer_.decline(id);
      router_.decline(id);
    }
  }
  if (was_silent || peer.heard_until != heard_before || peer.heard_until >= context_.now)
    peer.served_at = served_;
  if (!sends_reports() && !is_silent) on_ack(id, {term_, peer.sequence});
  return was_silent && !is_silent;
}

void AbsenceTracker::advance(bool is_tick) {
  if (!context_.is_leader()) return;
  const raft::Configuration& configuration = context_.core.configuration();
  const NodeId self = context_.options.raft.self;
  const Instant majority_before = majority_heard_at_;
  measure_service();

  const bool is_due = next_report_ == Instant::min() ||
                      (context_.now >= next_report_ && (is_tick || !context_.core.ready()));
  if (is_due) {
    next_report_ = context_.now + context_.options.raft.heartbeat_interval / 2;
    // A leader that was paused reads old replies, which do not show that it still leads.
    const auto has_acked = [&](NodeId id) { return id == self || !member(id).needs_ack; };
    if (majority_before + context_.service.limits.max_silence >= context_.now &&
        raft::quorum_value(configuration, has_acked)) {
      const auto age_ms = (context_.now - majority_heard_at_) / milliseconds(1);
      const WallMillis time = timekeeper_.time(context_.now);
      served_until_ = time - std::min(time, static_cast<WallMillis>(age_ms));
    }
  }
  for (const auto& [id, peer] : members_) {
    // Writes of a removed member may still be queued here.
    if (configuration.find(id) == nullptr) std::ignore = check_silence(id, majority_before);
  }
  for (const raft::Member& each : configuration.members) {
    if (each.id == self) continue;
    const bool has_returned = check_silence(each.id, majority_before);
    if (!sends_reports() || !(is_due || has_returned)) continue;
    const Member& peer = member(each.id);
    const bool is_unheard = context_.now - peer.heard_until > context_.service.limits.max_silence;
    context_.outbox.send(each.id,
                         ContactReport{term_, peer.needs_ack ? peer.sequence : 0, peer.absence,
                                       served_until_, served_before_term_, is_unheard});
  }
}

void AbsenceTracker::on_ack(NodeId from, const ContactAck& ack) {
  voters_served_until_ = std::max(voters_served_until_, ack.served_until);
  const auto found = members_.find(from);
  if (found == members_.end() || ack.term != term_ || ack.sequence != found->second.sequence)
    return;
  // The members must learn at once that an outage has ended. They would otherwise take it for an
  // absence if this leader committed a write and then failed.
  if (std::exchange(found->second.needs_ack, false)) next_report_ = Instant::min();
  found->second.absence = {};
}

bool AbsenceTracker::accepts_writes_from(NodeId id) const {
  if (mutated(Mutant::kStaleForwardAccepted)) return true;
  const auto found = members_.find(id);
  return !sends_reports() || (found != members_.end() && !found->second.needs_ack);
}

Duration AbsenceTracker::absence_of(NodeId id) const {
  const auto found = members_.find(id);
  return found == members_.end() ? Duration{} : found->second.absence;
}

// --- on the other members ---

void AbsenceTracker::on_vote_request(NodeId candidate) {
  if (sends_reports()) context_.outbox.send(candidate, ContactAck{.served_until = known_service()});
}

void AbsenceTracker::on_report(NodeId from, const ContactReport& report) {
  if (report.term < term_ || (report.term == term_ && context_.is_leader())) return;
  if (report.term > term_) begin_term(report.term, report.served_before_term);
  served_until_ = std::max(served_until_, report.served_until);
  absence_in_term_ = report.absence;
  is_unheard_ = report.is_unheard;
  if (report.sequence == 0) absence_before_term_ = {};
  // No write of this node is accepted while it is unheard, so it acts only once, at the end.
  if (report.sequence == 0 || is_unheard_) return;
  context_.outbox.send(from, ContactAck{report.term, report.sequence});
  if (std::exchange(sequence_, report.sequence) == report.sequence) return;
  // The leader may decline the writes in flight, and later writes must not overtake them.
  router_.on_peer_lost(from);
  if (report.sequence != ContactReport::kNewTerm) context_.service.on_reported_outage(context_.now);
  restart_if_long_absence();
}

}  // namespace kvcluster::replica
