#include "frontend/reports/latency_check.hpp"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <chrono>
#include <string>
#include <vector>

#include "frontend/reports/member_report.hpp"

namespace kvcluster::frontend {
namespace {

// A request needs up to about four syncs or round trips, so a shorter delay cannot explain it.
constexpr Duration kMinDelay = LatencyMonitor::kSlow / 4;
constexpr Duration kHalfOfTheTime = std::chrono::milliseconds(500);  // per second

struct MemberDelays {
  NodeId id;
  bool is_voter = false;
  bool handles_requests = false;  // this node or the leader
  Delays delays;
  Duration round_trip{};  // from this node
};

struct Cause {
  Duration delay{};
  std::string text;
};

std::string latency_text(std::optional<Duration> time) {
  if (!time) return "none";
  const double ms = std::chrono::duration<double, std::milli>(*time).count();
  return fmt::format("{:.{}f} ms", ms, ms < 10 ? 1 : 0);
}

// Omits the members that are unreachable.
std::vector<MemberDelays> delays_of_members(const MetricSource& source) {
  std::vector<MemberDelays> members;
  for (const MemberStatus& member : source.status.members) {
    const bool is_self = member.id == source.status.id;
    const std::optional<MemberReport> report = peer_report(source.parts, member.id);
    if (!is_self && !report) continue;
    members.push_back({member.id, member.role == raft::MemberRole::kVoter,
                       is_self || member.id == source.status.core.leader,
                       report ? report->delays : source.parts.stats.monitor.delays(),
                       source.parts.presence.round_trip(member.id)});
  }
  return members;
}

// Returns the delay of the fastest majority. The others do not hold up a request.
Duration quorum_delay(const MetricSource& source, const std::vector<MemberDelays>& members,
                      const auto& delay_of) {
  std::vector<Duration> delays;
  for (const MemberDelays& member : members) {
    if (member.is_voter) delays.push_back(delay_of(member));
  }
  std::ranges::sort(delays);
  const auto voters = static_cast<std::size_t>(
      std::ranges::count(source.status.members, raft::MemberRole::kVoter, &MemberStatus::role));
  return delays.empty() ? Duration() : delays[std::min(voters / 2, delays.size() - 1)];
}

// Lists the members that have a relevant delay, such as "400 ms on node 2, 380 ms on node 3".
std::string list_delays(const std::vector<MemberDelays>& members, const char* preposition,
                        const auto& delay_of) {
  std::vector<std::string> items;
  for (const MemberDelays& member : members) {
    if (delay_of(member) < kMinDelay) continue;
    items.push_back(fmt::format("{} {} node {}", latency_text(delay_of(member)), preposition,
                                member.id.value()));
  }
  return fmt::format("{}", fmt::join(items, ", "));
}

std::vector<Cause> waits(const MetricSource& source, const std::vector<MemberDelays>& members) {
  const auto sync = [](const MemberDelays& member) { return member.delays.sync; };
  const auto link = [](const MemberDelays& member) { return member.round_trip; };
  const auto command = [](const MemberDelays& member) { return member.delays.command; };
  const auto cold = [](const MemberDelays& member) {
    return member.handles_requests ? member.delays.cold_read : Duration();
  };
  const auto longest = [&](const auto& delay_of) {
    Duration delay{};
    for (const MemberDelays& member : members) delay = std::max(delay, delay_of(member));
    return delay;
  };
  const Duration to_leader = source.parts.presence.round_trip(source.status.core.leader);
  const bool has_slow_writes = source.parts.stats.monitor.is_slow(LatencyMonitor::kWrite);
  return {
      {has_slow_writes ? quorum_delay(source, members, sync) : Duration(),
       fmt::format("a slow disk: a sync takes {}. Use faster or dedicated disks",
                   list_delays(members, "on", sync))},
      {std::max(to_leader, quorum_delay(source, members, link)),
       fmt::format("a slow link: a round trip takes {}. Check the network. Keep the clients, the "
                   "leader and a majority close together",
                   list_delays(members, "to", link))},
      {longest(command), fmt::format("a slow command, which takes {}. Find it with SLOWLOG GET",
                                     list_delays(members, "on", command))},
      {longest(cold),
       fmt::format("cold data: reading it from the disk takes {}. Add memory, or use faster disks",
                   list_delays(members, "on", cold))}};
}

// A node that is kept from running also measures long commands and round trips, so that goes first.
// A slow command also keeps a node running, so that goes last.
std::string likely_cause(const MetricSource& source) {
  const std::vector<MemberDelays> members = delays_of_members(source);
  const auto lacks_processor = [&](bool counts_running) -> std::string {
    for (const MemberDelays& member : members) {
      const Delays& time = member.delays;
      const Duration needed = time.runnable + (counts_running ? time.running : Duration());
      if (!member.handles_requests || needed < kHalfOfTheTime) continue;
      return fmt::format(
          "a lack of processor time: node {} runs {} a second, and waits {} for a processor. Raise "
          "its CPU limit, or reduce the load on it and its host",
          member.id.value(), latency_text(time.running), latency_text(time.runnable));
    }
    return {};
  };
  if (std::string text = lacks_processor(false); !text.empty()) return text;
  const Cause longest = std::ranges::max(waits(source, members), {}, &Cause::delay);
  if (longest.delay >= kMinDelay) return longest.text;
  if (std::string text = lacks_processor(true); !text.empty()) return text;
  return "unknown. Look for pauses of the hosts, and for write stalls in INFO memory";
}

}  // namespace

std::optional<Problem> slow_requests(const MetricSource& source) {
  using enum LatencyMonitor::Kind;
  const LatencyMonitor& monitor = source.parts.stats.monitor;
  if (!monitor.is_slow(kRead) && !monitor.is_slow(kWrite)) return std::nullopt;
  return Problem{
      fmt::format("Node {} has been slow for a minute (median read {}, write {}, sync {}). The "
                  "likely cause is {}.",
                  source.status.id.value(), latency_text(monitor.median(kRead)),
                  latency_text(monitor.median(kWrite)), latency_text(monitor.median(kSync)),
                  likely_cause(source))};
}

std::string describe_slowness(const Parts& parts, const NodeStatus& status) {
  return slow_requests({parts, status}).value_or(Problem{}).text;
}

}  // namespace kvcluster::frontend
