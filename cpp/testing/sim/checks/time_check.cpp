#include "testing/sim/checks/time_check.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <ranges>
#include <utility>

#include "kv/codec/command_entry.hpp"

namespace kvcluster::sim {
namespace {

// Timestamps and wall clock readings are each rounded down to a millisecond.
constexpr Duration kRounding = std::chrono::milliseconds(2);
// A leader does not log a smaller change of the wall offset.
constexpr Duration kWallOffsetTolerance = std::chrono::milliseconds(100) + kRounding;
// The interval at which the leader reports its time. A follower's clock can drift in between.
constexpr Duration kClockReportInterval = std::chrono::seconds(1);

Duration from_millis(auto ms) { return std::chrono::milliseconds(static_cast<std::int64_t>(ms)); }

std::int64_t to_millis(Duration duration) { return duration / std::chrono::milliseconds(1); }

// A node may discount elapsed time by 10% for drift, and its clock may be 3% slow.
Duration min_progress(Duration elapsed) { return elapsed * 87 / 100; }

std::optional<Duration> timestamp_of(const raft::Entry& entry) {
  if (entry.kind != raft::EntryKind::kCommand) return std::nullopt;
  const auto command = kv::decode_command_entry(entry.payload.view());
  return command ? std::optional(from_millis(command->time)) : std::nullopt;
}

}  // namespace

Duration TimeCheck::drift(Duration elapsed) const { return elapsed * max_drift_ppm_ / 1'000'000; }

Duration TimeCheck::expiry_allowance(Duration sent_at, Duration read_at) const {
  Duration allowance = kRounding + drift(read_at - sent_at);
  for (const auto& [term, leadership] : terms_) {
    if (leadership.elected_at >= sent_at) allowance += leadership.allowed_jump;
  }
  return allowance;
}

std::optional<Duration> TimeCheck::max_expiry_delay(Duration sent_at, Duration read_at) const {
  Duration min_lag = Duration::max();
  Duration max_lag = Duration::min();
  int leaders = 0;
  for (const auto& [term, leadership] : terms_ | std::views::reverse) {
    if (leadership.elected_at > read_at) continue;
    if (leadership.max_lag < leadership.min_lag) return std::nullopt;
    min_lag = std::min(min_lag, leadership.min_lag);
    max_lag = std::max(max_lag, leadership.max_lag);
    ++leaders;
    if (leadership.elected_at < sent_at) break;
  }
  return kRounding + drift(read_at - sent_at) + (leaders > 1 ? max_lag - min_lag : Duration{});
}

void TimeCheck::on_clock_skew(std::int64_t skew_ms) {
  max_skew_ = std::max(max_skew_, std::chrono::abs(from_millis(skew_ms)));
}

void TimeCheck::on_leader_time(std::uint8_t node, Term term, WallMillis time, Duration now) {
  const Duration reported = from_millis(time) - min_progress(true_time(now));
  Duration& known = nodes_[node].clocks.try_emplace(term, reported).first->second;
  known = std::max(known, reported);
}

// A new leader may fall back on wall clocks only if it never learned the cluster time in the term
// of its last entry. Its time may then jump by twice the wall clock error: one clock may have been
// slow when the offset was logged, and another may be fast now.
void TimeCheck::on_elected(NodeRecord& node, const raft::Core& core, const kv::StateMachine& state,
                           Duration now) {
  Index last = core.last_index();
  std::optional<raft::Entry> entry;
  while ((entry = core.entry(last)) && entry->term == core.term()) last = last.prev();
  const auto clock = node.clocks.find(entry ? entry->term : state.applied_term());
  const bool has_clock = clock != node.clocks.end();
  Duration jump = 2 * drift(kClockReportInterval);
  if (!has_clock) jump += 2 * wall_error(now) + kWallOffsetTolerance;
  terms_[core.term()] = {.elected_at = now, .allowed_jump = jump, .observed = last};
  // If the log has no timestamp yet, the leader need not continue an earlier leader's time.
  node.clocks[core.term()] = has_clock && state.cluster_time() > 0 ? clock->second : Duration{};
}

std::optional<std::string> TimeCheck::observe(std::uint8_t id, const raft::Core& core,
                                              const kv::StateMachine& state, Duration now) {
  if (core.role() != raft::Role::kLeader) return std::nullopt;
  now = true_time(now);
  NodeRecord& node = nodes_[id];
  if (!terms_.contains(core.term())) on_elected(node, core, state, now);
  const Duration known = node.clocks[core.term()] + min_progress(node.iteration_began_at);
  Leadership& leadership = terms_[core.term()];
  for (Index& index = leadership.observed; index < core.last_index();) {
    index = index.next();
    const std::optional<raft::Entry> entry = core.entry(index);
    const std::optional<Duration> stamp = entry ? timestamp_of(*entry) : std::nullopt;
    if (!stamp) continue;
    stamped_[entry->id()] = {node.iteration_began_at, now, suspended_};
    leadership.min_lag = std::min(leadership.min_lag, node.iteration_began_at - *stamp);
    leadership.max_lag = std::max(leadership.max_lag, now - *stamp);
    if (*stamp + kRounding >= known) continue;
    return fmt::format("leader {} is {} ms behind the time that was reported to it", id,
                       to_millis(known - *stamp));
  }
  return std::nullopt;
}

std::optional<std::string> TimeCheck::on_committed(const raft::Entry& entry) {
  if (std::exchange(term_, entry.term) != entry.term && max_lead_) {
    if (const auto found = terms_.find(entry.term); found != terms_.end()) {
      *max_lead_ += found->second.allowed_jump;
    }
  }
  const std::optional<Duration> stamp = timestamp_of(entry);
  if (!stamp) return std::nullopt;
  time_ = std::max(time_, *stamp);
  if (!first_time_) first_time_ = time_;
  if (const auto offset = kv::StateMachine::decode_wall_offset_entry(entry.payload.view())) {
    wall_offset_ = from_millis(*offset);
  }
  const auto stamped = stamped_.extract(entry.id());
  if (stamped.empty()) return std::nullopt;
  const auto [earliest, latest, suspended] = stamped.mapped();
  // The wall clock measures a suspension, as it does a restart.
  if (std::exchange(last_suspended_, suspended) != suspended && max_lead_)
    *max_lead_ += kWallOffsetTolerance;

  const Duration lead = time_ - latest - drift(latest);
  // Even if a minority of the wall clocks is wrong, cluster time must not outrun all correct ones.
  const Duration limit =
      std::min(max_lead_.value_or(lead), *first_time_ + latest / 10 + std::chrono::seconds(1));
  if (lead > limit + kRounding) {
    return fmt::format("entry {} lets keys expire {} ms earlier than allowed", entry.index.value(),
                       to_millis(lead - limit));
  }
  max_lead_ = std::min(max_lead_.value_or(Duration::max()), time_ - earliest - drift(earliest));

  const Duration wall = time_ + wall_offset_ - from_millis(kWallOrigin);
  const Duration error = wall - std::clamp(wall, earliest, latest);
  if (std::chrono::abs(error) <= wall_error(latest) + kWallOffsetTolerance) return std::nullopt;
  return fmt::format("the wall offset at entry {} is wrong by {} ms", entry.index.value(),
                     to_millis(error));
}

}  // namespace kvcluster::sim
