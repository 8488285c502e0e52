#include "replica/absence/member_absences.hpp"

#include <algorithm>
#include <chrono>
#include <tuple>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"

namespace kvcluster::replica {

void MemberAbsences::on_elected() {
  // A voter's time may come from the clock of an earlier term, which was ahead of this one.
  served_before_term_ = std::min(std::max(own_.estimated_served_until(), voters_served_until_),
                                 timekeeper_.time(context_.now));
  own_.on_elected(served_before_term_);
  members_.clear();
  majority_heard_at_ = next_report_ = context_.now;
}

void MemberAbsences::on_heard(NodeId peer, bool is_busy) {
  heard_at_[peer] = context_.now;
  if (!context_.is_leader()) return;
  if (const auto found = members_.find(peer); found != members_.end())
    found->second.heard_until = context_.contact_until(is_busy);
}

void MemberAbsences::on_resumed(Duration stall) {
  exclude_stall(majority_heard_at_, context_.now, stall);
  for (auto& [id, peer] : members_) {
    exclude_stall(peer.heard_until, context_.now, stall);
    exclude_stall(peer.checked_until, context_.now, stall);
  }
}

MemberAbsences::Member& MemberAbsences::member(NodeId id) {
  const auto [found, is_new] =
      members_.try_emplace(id, Member{context_.now, context_.now, time_with_majority_});
  if (is_new) found->second.is_unheard = !is_heard(id);
  return found->second;
}

bool MemberAbsences::is_heard_within(NodeId id, Duration time) const {
  const auto found = heard_at_.find(id);
  return found != heard_at_.end() && found->second != Instant{} &&
         context_.now - found->second <= time;
}

void MemberAbsences::measure_majority_contact() {
  KV_CHECK(majority_heard_at_ <= context_.now, "the time of events must not decrease");
  const Instant heard_until = raft::quorum_value(context_.core.configuration(), [this](NodeId id) {
    return id == context_.options.raft.self ? Instant::max() : member(id).heard_until;
  });
  const Instant heard_at = std::clamp(heard_until, majority_heard_at_, context_.now);
  const Duration elapsed = heard_at - std::exchange(majority_heard_at_, heard_at);
  if (elapsed <= context_.service.limits.max_contact_gap) time_with_majority_ += elapsed;
  if (!context_.core.cannot_commit()) context_.service.on_contact(std::max(heard_until, heard_at));
}

// Without a majority, the leader cannot serve a member that it hears either.
bool MemberAbsences::check_contact(NodeId id, Instant majority_before) {
  Member& peer = member(id);
  KV_CHECK(peer.counted <= time_with_majority_, "an absence must not shrink");
  KV_CHECK(peer.needs_ack || peer.absence == Duration::zero(), "an absence must be acknowledged");
  const Instant recent = context_.now - context_.service.limits.max_contact_gap;
  const Instant heard_before = std::exchange(peer.checked_until, peer.heard_until);
  const bool had_outage = std::min(heard_before, majority_before) < recent;
  const bool has_outage = std::min(peer.heard_until, majority_heard_at_) < recent;
  const bool was_unheard = std::exchange(peer.is_unheard, peer.is_unheard && !is_heard(id));
  const bool was_away = had_outage || was_unheard;
  if (was_away) {
    peer.absence =
        std::min(OwnAbsence::kMaxAbsence, peer.absence + time_with_majority_ - peer.counted);
  }
  if (had_outage) {
    ++peer.sequence;
    if (!std::exchange(peer.needs_ack, true) && !accepts_writes_from(id)) {
      proposer_.decline(id);
      router_.decline(id);
    }
  }
  if (was_away || peer.heard_until != heard_before || peer.heard_until >= context_.now)
    peer.counted = time_with_majority_;
  return was_away && !has_outage && !peer.is_unheard;
}

void MemberAbsences::advance(bool is_tick) {
  const raft::Configuration& configuration = context_.core.configuration();
  const NodeId self = context_.options.raft.self;
  context_.service.on_majority_heard(raft::quorum_value(
      configuration, [&](NodeId id) { return id == self ? context_.now : heard_at_[id]; }));
  if (!context_.is_leader()) return;
  const Instant recent = context_.now - context_.service.limits.max_contact_gap;
  const Instant majority_before = majority_heard_at_;
  measure_majority_contact();

  const bool is_due = next_report_ == Instant::min() ||
                      (context_.now >= next_report_ && (is_tick || !context_.core.ready()));
  if (is_due) {
    next_report_ = context_.now + context_.options.raft.heartbeat_interval / 2;
    // A leader that was paused reads old replies, which do not show that it still leads.
    const auto has_acked = [&](NodeId id) { return id == self || !member(id).needs_ack; };
    if (majority_before >= recent && raft::quorum_value(configuration, has_acked)) {
      const auto age_ms = (context_.now - majority_heard_at_) / std::chrono::milliseconds(1);
      const WallMillis time = timekeeper_.time(context_.now);
      own_.on_served_as_leader(time - std::min(time, static_cast<WallMillis>(age_ms)));
    }
  }
  for (const auto& [id, peer] : members_) {
    // Writes of a removed member may still be queued here.
    if (configuration.find(id) == nullptr) std::ignore = check_contact(id, majority_before);
  }
  for (const raft::Member& each : configuration.members) {
    if (each.id == self) continue;
    const bool has_returned = check_contact(each.id, majority_before);
    const Member& peer = member(each.id);
    const bool is_premature = peer.is_unheard && peer.sequence == ContactReport::kNewTerm;
    if (is_premature || !(is_due || has_returned)) continue;
    context_.outbox.send(each.id, ContactReport{own_.term(), peer.needs_ack ? peer.sequence : 0,
                                                peer.absence, own_.served_until(),
                                                served_before_term_, peer.heard_until < recent});
  }
}

void MemberAbsences::on_ack(NodeId from, const ContactAck& ack) {
  voters_served_until_ = std::max(voters_served_until_, ack.served_until);
  const auto found = members_.find(from);
  if (found == members_.end() || ack.term != own_.term() || ack.sequence != found->second.sequence)
    return;
  // The members must learn at once that an outage has ended. They would otherwise take it for an
  // absence if this leader committed a write and then failed.
  if (std::exchange(found->second.needs_ack, false)) next_report_ = Instant::min();
  found->second.absence = {};
  found->second.is_unheard = false;
}

bool MemberAbsences::accepts_writes_from(NodeId id) const {
  if (mutated(Mutant::kStaleForwardAccepted)) return true;
  const auto found = members_.find(id);
  return found != members_.end() && !found->second.needs_ack;
}

Duration MemberAbsences::absence_of(NodeId id) const {
  const auto found = members_.find(id);
  return found == members_.end() ? Duration{} : found->second.absence;
}

}  // namespace kvcluster::replica
