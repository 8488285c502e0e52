#include "replica/clock/timekeeper.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdlib>
#include <optional>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "kv/codec/command_entry.hpp"

namespace kvcluster::replica {
namespace {

constexpr std::int64_t kMinLoggedDriftMs = 100;
// Time synchronization makes smaller steps, which must not expire keys.
constexpr std::int64_t kMinFollowedJumpMs = 60'000;
// TIME follows a clock that is set back by more than this, instead of standing still until the
// clock has caught up. The clocks of two terms normally differ by one message delay.
constexpr std::uint64_t kMaxTimeLeadUs = 1'000'000;
constexpr WallMillis kPurgeRetryMs = 10;
constexpr WallMillis kMaxPurgeWaitMs = 60'000;  // keeps a distant expiry from overflowing Instant

}  // namespace

Timekeeper::Timekeeper(const Context& context)
    : context_(context),
      clock_(context.options.raft.election_timeout_max + 2 * kClockReportInterval) {}

void Timekeeper::set_wall(WallMillis wall) {
  wall_ = wall;
  wall_read_at_ = context_.now;
}

WallMillis Timekeeper::wall() const {
  const auto elapsed_ms = (context_.now - wall_read_at_) / std::chrono::milliseconds(1);
  return wall_ + static_cast<WallMillis>(elapsed_ms);
}

WallMillis Timekeeper::estimate() const {
  if (const WallMillis known = time(context_.now); known != 0) return known;
  const std::int64_t derived = static_cast<std::int64_t>(wall()) - context_.state.wall_offset();
  return static_cast<WallMillis>(std::max<std::int64_t>(derived, 0));
}

std::uint64_t Timekeeper::next_time_us(Instant at, WallMillis earliest) {
  const Duration precise = std::max(clock_.precise_time(at, context_.core.term()), Duration{});
  const std::uint64_t now_us =
      std::max(static_cast<std::uint64_t>(precise.count()), 1000 * std::max(earliest, estimate()));
  const bool was_set_back = last_time_us_ > now_us + kMaxTimeLeadUs;
  last_time_us_ = was_set_back ? now_us : std::max(now_us, last_time_us_ + 1);
  return last_time_us_;
}

std::uint64_t Timekeeper::script_time_us(WallMillis timestamp) {
  return next_time_us(std::max(context_.now, dry_run_at_), timestamp);
}

void Timekeeper::announce_time() {
  if (announced_time_us_ == last_time_us_) return;
  announced_time_us_ = last_time_us_;
  context_.broadcast(TimeUsed{last_time_us_});
}

void Timekeeper::on_time_used(const TimeUsed& used) {
  last_time_us_ = std::max(last_time_us_, used.time_us);
}

ClockReport Timekeeper::report(Term term) const {
  ClockReport own = clock_.report(context_.now, term, wall());
  own.is_leader = context_.is_leader() && term == context_.core.term();
  return own;
}

void Timekeeper::on_report(NodeId from, const ClockReport& received) {
  if (received.is_leader) {
    clock_.follow(context_.now, received);
    clock_.drop_terms_before(context_.state.applied_term());
    context_.outbox.send(from, report(received.term));
  } else if (context_.core.configuration().is_voter(from)) {
    clock_.record_report(context_.now, from, received);
  }
}

LoggedTime Timekeeper::logged_time() const {
  const kv::StateMachine& state = context_.state;
  LoggedTime logged{state.applied_term(), state.cluster_time(), state.wall_offset()};
  const Index last = context_.core.last_index();
  for (Index index = state.applied().next(); index <= last; index = index.next()) {
    const std::optional<raft::Entry> entry = context_.core.entry(index);
    KV_CHECK(entry, "an unapplied entry must be in the log");
    if (entry->term == context_.core.term()) continue;
    logged.term = entry->term;
    if (entry->kind != raft::EntryKind::kCommand) continue;
    const BytesView payload = entry->payload.view();
    const auto command = kv::decode_command_entry(payload);
    if (command) logged.time = std::max(logged.time, command->time);
    logged.wall_offset =
        kv::StateMachine::decode_wall_offset_entry(payload).value_or(logged.wall_offset);
  }
  return logged;
}

// The new clock may be behind the previous one. If the log had a write but not the new offset, a
// full restart would count the difference as downtime, and the key would expire early.
void Timekeeper::on_elected() {
  purges_.on_elected();
  const raft::Configuration& members = context_.core.configuration();
  const LoggedTime logged = logged_time();
  clock_.drop_non_voters(members);
  clock_.drop_terms_before(context_.state.applied_term());
  clock_.on_elected(context_.now, context_.core.term(), wall(), logged, members.quorum());
  wall_offset_ = logged.wall_offset;
  // Usually this node's wall clock confirms the logged offset, and writes need not wait for voters.
  const auto own_offset = static_cast<std::int64_t>(wall() - time(context_.now));
  has_wall_offset_ = std::abs(own_offset - wall_offset_) < kMinLoggedDriftMs;
  if (mutated(Mutant::kWallOffsetNotLogged)) has_wall_offset_ = true;
  next_report_ = context_.now;
  synchronize();
}

void Timekeeper::synchronize() {
  if (!context_.is_leader() || context_.now < next_report_) return;
  const Duration heartbeat = context_.options.raft.heartbeat_interval;
  next_report_ =
      context_.now + (has_wall_offset_ ? kClockReportInterval : heartbeat) - heartbeat / 2;
  context_.broadcast(report(context_.core.term()));
  wall_offset_is_due_ = true;
}

// Several voters do not follow their wall clocks, or one bad time server would release every lock.
Duration Timekeeper::follow_wall_clock() {
  if (!context_.is_leader() || context_.core.configuration().voter_count() != 1) return {};
  if (mutated(Mutant::kClockJumpIgnored)) return {};
  const auto offset = static_cast<std::int64_t>(wall() - time(context_.now));
  // A wall clock that was behind, as after a boot in 1970, first has to make up for that.
  const std::int64_t jump_ms = offset - std::max<std::int64_t>(wall_offset_, 0);
  if (offset - wall_offset_ <= kMinFollowedJumpMs || jump_ms < kMinLoggedDriftMs) return {};
  const std::chrono::milliseconds jump(jump_ms);
  clock_.advance(context_.core.term(), jump);
  next_report_ = context_.now;
  synchronize();
  return jump;
}

std::vector<raft::Propose::Item> Timekeeper::due_wall_offset() {
  if (!wall_offset_is_due_ || !context_.core.may_propose()) return {};
  const raft::Configuration& members = context_.core.configuration();
  clock_.drop_non_voters(members);
  const ClockReport own = report(context_.core.term());
  const auto agreed = clock_.agreed_wall_offset(context_.now, own, wall_offset_, members.quorum());
  if (!agreed) return {};
  wall_offset_is_due_ = false;
  has_wall_offset_ = true;
  if (std::abs(*agreed - wall_offset_) < kMinLoggedDriftMs) return {};
  wall_offset_ = *agreed;
  return {wall_offset_entry()};
}

raft::Propose::Item Timekeeper::wall_offset_entry() const {
  Bytes payload;
  kv::StateMachine::encode_wall_offset_entry(time(context_.now), wall_offset_, payload);
  return {raft::EntryKind::kCommand, Slice::of(std::move(payload))};
}

// The entry repeats the wall offset, because a purge entry would use up the remaining memory
// budget. An entry that cannot be applied would put every read index out of reach.
std::vector<raft::Propose::Item> Timekeeper::due_time_in_stall() {
  if (!has_wall_offset_ || !context_.core.may_propose()) return {};
  if (mutated(Mutant::kStallStopsTime)) return {};
  const kv::StateMachine& state = context_.state;
  const WallMillis stamp = time(context_.now);
  if (state.applied() != context_.core.last_index() ||
      stamp < state.cluster_time() + kPurgeRetryMs || !state.may_have_due_keys(stamp))
    return {};
  if (!context_.options.writes_must_wait() || context_.options.apply_must_wait()) return {};
  return {wall_offset_entry()};
}

std::vector<raft::Propose::Item> Timekeeper::due_purges() {
  const std::size_t count = context_.core.ready() ? purges_.allowed(context_.now) : 0;
  if (count == 0 || !may_propose()) return {};
  const WallMillis stamp = time(context_.now);
  const auto due = context_.state.expiry_deadline(stamp);
  if (!due || *due > stamp) return {};
  purges_.on_proposed(context_.now, count);
  Bytes payload;
  kv::StateMachine::encode_purge_entry(stamp, payload);
  const raft::Propose::Item purge{raft::EntryKind::kCommand, Slice::of(std::move(payload))};
  return std::vector(count, purge);
}

Instant Timekeeper::next_purge() const {
  if (!context_.core.ready()) return Instant::max();
  const WallMillis stamp = time(context_.now);
  const auto due = context_.state.expiry_deadline(stamp);
  if (!due) return Instant::max();
  if (purges_.next() > context_.now) return purges_.next();
  // A purge that is already due could not be appended in this iteration.
  const WallMillis wait_ms = *due > stamp ? std::min(*due - stamp, kMaxPurgeWaitMs) : kPurgeRetryMs;
  return context_.now + std::chrono::milliseconds(static_cast<std::int64_t>(wait_ms));
}

}  // namespace kvcluster::replica
