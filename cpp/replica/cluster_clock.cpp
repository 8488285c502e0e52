#include "replica/cluster_clock.hpp"

#include <algorithm>
#include <chrono>
#include <functional>

#include "base/mutant.hpp"

namespace kvcluster::replica {
namespace {

std::int64_t millis(Duration duration) {
  return std::chrono::duration_cast<std::chrono::milliseconds>(duration).count();
}

std::int64_t millis(Instant instant) { return millis(instant.time_since_epoch()); }

WallMillis after(WallMillis time, Duration passed) {
  return time + static_cast<WallMillis>(millis(passed));
}

std::int64_t wall_ahead(const ClockReport& report) {
  return static_cast<std::int64_t>(report.wall) - static_cast<std::int64_t>(report.time);
}

}  // namespace

WallMillis ClusterClock::time(Instant now) const {
  return zero_ ? static_cast<WallMillis>(std::max<std::int64_t>(*zero_ + millis(now), 0)) : 0;
}

ClockReport ClusterClock::report(Instant now, WallMillis wall, std::int64_t wall_ahead) const {
  if (!zero_) return guess(wall, wall_ahead);
  return {.runs = true, .time = time(now), .wall = wall};
}

ClockReport ClusterClock::guess(WallMillis wall, std::int64_t wall_ahead) {
  const std::int64_t time = static_cast<std::int64_t>(wall) - wall_ahead;
  return {.runs = false,
          .time = static_cast<WallMillis>(std::max<std::int64_t>(time, 0)),
          .wall = wall};
}

void ClusterClock::forget() {
  zero_.reset();
  voters_.clear();
}

void ClusterClock::follow(Instant now, const ClockReport& leaders) {
  if (leaders.runs) zero_ = static_cast<std::int64_t>(leaders.time) - millis(now);
}

void ClusterClock::heard(Instant now, NodeId voter, const ClockReport& report) {
  voters_[voter] = {now, report};
}

void ClusterClock::keep_voters(const raft::Configuration& configuration) {
  std::erase_if(voters_, [&](const auto& voter) { return !configuration.is_voter(voter.first); });
}

std::vector<ClockReport> ClusterClock::reports(Instant now, const ClockReport& own) const {
  std::vector<ClockReport> all = {own};
  for (const auto& [id, voter] : voters_) {
    const Duration passed = now - voter.heard;
    if (passed > heard_lately_) continue;
    all.push_back({.runs = voter.report.runs,
                   .time = after(voter.report.time, passed),
                   .wall = after(voter.report.wall, passed)});
  }
  return all;
}

void ClusterClock::lead(Instant now, const ClockReport& own, std::size_t quorum, bool begins) {
  std::vector<ClockReport> all = reports(now, own);
  const auto begin = std::ranges::partition(all, &ClockReport::runs).begin();
  const bool anybody_runs = begin != all.begin();
  if (anybody_runs) all.erase(begin, all.end());
  std::ranges::sort(all, std::greater(), &ClockReport::time);
  WallMillis time = 0;  // with less than a quorum of the wall clocks only what the log says counts
  if (anybody_runs || begins) {
    time = all.front().time;
  } else if (all.size() >= quorum) {
    time = all[quorum - 1].time;
  }
  if (mutated(Mutant::kWallClockLeads)) time = own.wall;
  zero_ = static_cast<std::int64_t>(time) - millis(now);
}

void ClusterClock::catch_up(Instant now, WallMillis logged) {
  if (logged > time(now)) zero_ = static_cast<std::int64_t>(logged) - millis(now);
}

std::int64_t ClusterClock::agreed_wall_ahead(Instant now, const ClockReport& own,
                                             std::int64_t current, std::size_t quorum) const {
  std::vector<std::int64_t> all;
  for (const ClockReport& report : reports(now, own)) {
    if (report.runs) all.push_back(wall_ahead(report));
  }
  if (all.size() < quorum) return current;
  std::ranges::sort(all);
  // A quorum's are at least the one, and a quorum's at most the other. A leader that leaves may be
  // one more than the voters.
  const auto [least, most] = std::minmax(all[all.size() - quorum], all[quorum - 1]);
  return std::clamp(current, least, most);
}

}  // namespace kvcluster::replica
