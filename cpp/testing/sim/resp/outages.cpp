#include "testing/sim/resp/outages.hpp"

#include <algorithm>
#include <ranges>
#include <utility>

namespace kvcluster::sim {

void Outages::on_message(std::uint8_t leader, const raft::Configuration& members,
                         std::uint8_t member, Instant now, bool needs_snapshot) {
  std::array<Instant, 8>& heard_at = nodes_[leader].heard_at;
  std::array<Instant, 8>& working_at = nodes_[leader].heard_working_at;
  for (const std::uint8_t node : {leader, member}) {
    const std::vector<Silence>& hangs = nodes_[node].disk_hangs;
    heard_at[node] = now;
    if (node == member && needs_snapshot) continue;
    if (hangs.empty() || hangs.back().end <= now) working_at[node] = now;
  }
  const auto has_majority = [&](const std::array<Instant, 8>& times) {
    const Instant time = raft::quorum_value(members, [&](NodeId id) { return times[id.value()]; });
    return now - time <= profile_.replica.raft.heartbeat_interval * 3 / 2;
  };
  if (has_majority(working_at)) on_contact(kWorkingMajority, now);
  if (!has_majority(heard_at)) return;
  for (const std::uint8_t node : {kCluster, leader, member}) on_contact(node, now);
}

void Outages::on_heard(std::uint8_t node, const raft::Configuration& members, std::uint8_t member,
                       Instant now) {
  Node& record = nodes_[node];
  record.heard_any_at[node] = record.heard_any_at[member] = now;
  const Instant time =
      raft::quorum_value(members, [&](NodeId id) { return record.heard_any_at[id.value()]; });
  const Silence gap{std::exchange(record.majority_heard_at, time), time};
  if (gap.end - gap.begin > kMinOutage) record.cut_offs.push_back(gap);
}

bool Outages::was_cut_off(std::uint8_t node, Instant since, Instant until) const {
  return std::ranges::any_of(nodes_[node].cut_offs, [&](const Silence& gap) {
    return gap.begin <= until && since <= gap.end;
  });
}

bool Outages::is_in_retransmission_window(std::uint8_t node, Instant time) const {
  Duration length{};
  Instant window_end{};
  for (const Silence& silence : nodes_[node].silences) {
    if (silence.begin > time) break;
    if (silence.end - silence.begin <= kMinOutage) continue;
    length = (silence.begin > window_end ? Duration{} : length) + (silence.end - silence.begin);
    window_end = silence.end + 2 * length + std::chrono::seconds(2);
  }
  return time <= window_end;
}

void Outages::on_disk_resumed(std::uint8_t node, Instant now) {
  for (Silence& hang : nodes_[node].disk_hangs) hang.end = std::min(hang.end, now);
}

void Outages::set_paused(std::uint8_t node, bool paused, Instant now) {
  std::vector<Silence>& pauses = nodes_[node].pauses;
  if (!pauses.empty()) pauses.back().end = std::min(pauses.back().end, now);
  if (paused) pauses.push_back({now, Instant::max()});
}

Instant Outages::next_running(std::uint8_t node, Instant time) const {
  for (const Silence& pause : nodes_[node].pauses) {
    if (pause.begin <= time) time = std::max(time, pause.end);
  }
  return time;
}

void Outages::on_iteration(std::uint8_t node, bool leads_alone, Instant now) {
  const bool led_alone = std::exchange(nodes_[node].leads_alone, leads_alone);
  if (!leads_alone) return;
  if (led_alone) nodes_[node].contact = nodes_[kWorkingMajority].contact = now;
  for (const std::uint8_t each : {kCluster, kWorkingMajority, node}) on_contact(each, now);
}

void Outages::on_contact(std::uint8_t node, Instant now) {
  Node& record = nodes_[node];
  const Silence silence{std::exchange(record.contact, now), now};
  if (now - silence.begin > 2 * profile_.replica.raft.heartbeat_interval)
    record.silences.push_back(silence);
}

Duration Outages::absence_limit() const {
  return std::max<Duration>(std::chrono::seconds(2), profile_.replica.raft.election_timeout_max);
}

bool Outages::has_failed(std::uint8_t node, Instant begin, Instant end) const {
  return std::ranges::any_of(nodes_[node].failures,
                             [&](Instant failure) { return begin <= failure && failure <= end; });
}

bool Outages::has_failed_request(std::uint8_t node, Instant begin, Instant end) const {
  const std::vector<Instant>& times = nodes_[node].failed_requests;
  const auto first = std::ranges::lower_bound(times, begin);
  return first != times.end() && *first <= end;
}

// Silences that follow each other closely count together, because a late message can interrupt a
// silence without restoring contact.
std::vector<Outages::Silence> Outages::silences_around(std::uint8_t node, Instant begin,
                                                       Instant end) const {
  std::vector<Silence> found;
  if (nodes_[node].contact < end) found.push_back({nodes_[node].contact, end});
  for (const Silence& silence : nodes_[node].silences | std::views::reverse) {
    if (silence.end + kLearningTime < std::min(begin, found.empty() ? begin : found.back().begin))
      break;
    if (silence.begin <= end) found.push_back({silence.begin, std::min(silence.end, end)});
  }
  return found;
}

// A clock may be 3% fast, and contact is observed only once per heartbeat.
bool Outages::may_exceed(Duration measured, Duration limit) const {
  return measured + measured / 20 + profile_.replica.raft.heartbeat_interval * 3 / 2 > limit;
}

bool Outages::had_outage(std::uint8_t node, Instant begin, Instant end, Duration length) const {
  Duration total{};
  for (const Silence& silence : silences_around(node, begin, end))
    total += silence.end - silence.begin;
  for (const Silence& hang : nodes_[node].disk_hangs) {
    if (hang.begin <= end && hang.end >= begin - kLearningTime)
      total += std::min(hang.end, end) - hang.begin;
  }
  Duration without_commits{};
  for (const Silence& silence : silences_around(kWorkingMajority, begin, end))
    without_commits += silence.end - silence.begin;
  return has_failed(node, begin, end) || may_exceed(std::max(total, without_commits), length);
}

bool Outages::had_long_absence(std::uint8_t node, Instant begin, Instant end) const {
  // A leader needs up to two election timeouts to notice that it has lost its majority.
  const Duration noticing = 2 * profile_.replica.raft.election_timeout_max;
  Duration total{};
  for (const Silence& silence : silences_around(node, begin, end)) {
    total += silence.end - silence.begin;
    for (const Silence& leaderless : silences_around(kCluster, silence.begin, silence.end)) {
      const auto has_restarted = [&](std::uint8_t other) {
        return has_failed(other, leaderless.end, end);
      };
      if (std::ranges::any_of(std::views::iota(std::uint8_t{1}, std::uint8_t{8}), has_restarted))
        continue;
      const Instant from = std::max(silence.begin, leaderless.begin + noticing);
      total -= std::max(leaderless.end - from, Duration{});
    }
  }
  return has_failed(node, begin, end) || may_exceed(total, absence_limit());
}

}  // namespace kvcluster::sim
