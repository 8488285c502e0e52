#include "node/election_log.hpp"

#include <fmt/format.h>

#include <chrono>
#include <string>
#include <string_view>
#include <utility>

namespace kvcluster::node {

namespace {

using Kind = raft::Trace::Kind;

constexpr Duration kRepeatInterval = std::chrono::seconds(10);

struct Line {
  LogLevel level;
  const char* event;  // machine-readable event name
  std::string message;
};

Line describe(const raft::Trace& trace, const raft::Configuration& configuration,
              std::uint64_t uptime_ms) {
  const auto term = trace.term.value();
  const auto peer = trace.peer.value();
  const char* vote = std::string_view(trace.detail) == "pre-vote" ? "pre-vote" : "vote";
  switch (trace.kind) {
    case Kind::kElectionTimeout:
      if (trace.value > uptime_ms) {
        return {
            LogLevel::kInfo, "election_timeout",
            fmt::format("election timeout after {} ms without a leader since startup", uptime_ms)};
      }
      return {LogLevel::kInfo, "election_timeout",
              fmt::format("election timeout after {} ms without a heartbeat", trace.value)};
    case Kind::kLeaderLost:
      return {LogLevel::kInfo, "leader_lost",
              fmt::format("leader lost: node {} closed its connection", peer)};
    case Kind::kAskedToCampaign:
      return {LogLevel::kInfo, "asked_to_campaign",
              fmt::format("node {} is transferring leadership to this node", peer)};
    case Kind::kPreCandidate:
      return {LogLevel::kInfo, "pre_candidate",
              fmt::format("pre-candidate for term {}: {} of {} members must agree", term + 1,
                          configuration.quorum(), configuration.voter_count())};
    case Kind::kCandidate:
      return {LogLevel::kInfo, "candidate", fmt::format("candidate in term {}", term)};
    case Kind::kVoteGranted:
      return {LogLevel::kInfo, "vote_granted",
              fmt::format("{} granted to node {} in term {}", vote, peer, term)};
    case Kind::kVoteRefused:
      return {LogLevel::kInfo, "vote_refused",
              fmt::format("vote refused to node {} in term {}: {}", peer, term, trace.detail)};
    case Kind::kVoteReceived:
      return {LogLevel::kInfo, "vote_received",
              fmt::format("{} from node {}: {} of {} needed", vote, peer, trace.value,
                          configuration.quorum())};
    case Kind::kBecameLeader:
      return {LogLevel::kInfo, "became_leader", fmt::format("became LEADER for term {}", term)};
    case Kind::kBecameFollower:
      if (trace.peer == kNoNode) {
        return {LogLevel::kInfo, "became_follower",
                fmt::format("follower in term {}, leader not yet known", term)};
      }
      return {LogLevel::kInfo, "became_follower",
              fmt::format("following node {} in term {}", peer, term)};
    case Kind::kSteppedDown:
      return {LogLevel::kWarn, "stepped_down", fmt::format("stepping down: {}", trace.detail)};
    case Kind::kLogTruncated:
      return {LogLevel::kInfo, "log_truncated",
              fmt::format("log truncated from index {}: the entries conflict with the leader's log",
                          trace.value)};
    case Kind::kSnapshotSending:
      return {
          LogLevel::kInfo, "snapshot_sending",
          fmt::format("catching up: sending node {} the snapshot at index {}", peer, trace.value)};
    case Kind::kSnapshotInstalled:
      return {LogLevel::kInfo, "snapshot_installed",
              fmt::format("catching up: snapshot at index {} installed", trace.value)};
    case Kind::kEntriesLost:
      return {LogLevel::kWarn, "entries_lost",
              fmt::format("node {} restarted without entries that it had acknowledged, up to index "
                          "{}. Its disk lost them, or its data directory was restored from an "
                          "older copy. Resending the entries",
                          peer, trace.value)};
    case Kind::kFollowerCaughtUp:
      return {LogLevel::kInfo, "follower_caught_up",
              fmt::format("caught up: node {} has all entries up to index {}", peer, trace.value)};
    case Kind::kTransferStarted:
      return {LogLevel::kInfo, "transfer_started",
              fmt::format("transferring leadership to node {}{}{}", peer,
                          *trace.detail == '\0' ? "" : ": ", trace.detail)};
    case Kind::kTransferAborted:
      return {LogLevel::kWarn, "transfer_aborted",
              fmt::format("leadership transfer to node {} aborted", peer)};
    case Kind::kMembersChanging:
      if (trace.peer == kNoNode) {
        return {LogLevel::kInfo, "members_changed",
                fmt::format("membership changed: the number of voters is now {}", trace.value)};
      }
      return {LogLevel::kInfo, "members_changing",
              fmt::format("node {} has caught up, promoting it to voter", peer)};
  }
  return {LogLevel::kWarn, "unknown", "unknown Raft trace event"};
}

}  // namespace

void ElectionLog::write(const std::vector<raft::Trace>& trace,
                        const raft::Configuration& configuration, Duration uptime) {
  const auto uptime_ms = static_cast<std::uint64_t>(
      std::chrono::duration_cast<std::chrono::milliseconds>(uptime).count());
  for (const raft::Trace& step : trace) {
    if (should_suppress(step, uptime)) continue;
    Line line = describe(step, configuration, uptime_ms);
    if (step.kind == Kind::kTransferStarted) transferring_ = true;
    if (step.kind == Kind::kTransferAborted) transferring_ = false;
    if (step.kind == Kind::kSteppedDown && std::exchange(transferring_, false)) {
      line.level = LogLevel::kInfo;
      line.message = "leadership transferred";
    }
    log_.write(line.level, line.message,
               {{"event", line.event},
                {"term", step.term},
                {"peer", step.peer},
                {"value", step.value},
                {"detail", step.detail}});
  }
}

bool ElectionLog::should_suppress(const raft::Trace& step, Duration uptime) {
  if (step.kind == Kind::kVoteRefused) {
    auto& [term, logged_at] = refused_[step.peer];
    const bool recently_logged = term == step.term && uptime < logged_at + kRepeatInterval;
    if (!recently_logged) logged_at = uptime;
    term = step.term;
    return recently_logged;
  }
  const Term campaign_term = step.kind == Kind::kPreCandidate ? step.term : Term{};
  if (campaign_term != Term{} && campaign_term == last_campaign_term_ &&
      uptime < last_logged_at_ + kRepeatInterval) {
    return true;
  }
  last_campaign_term_ = campaign_term;
  last_logged_at_ = uptime;
  return false;
}

}  // namespace kvcluster::node
