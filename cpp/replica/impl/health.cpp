// Describes the health of a replica for KV.WHY.
#include "replica/impl/health.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <string>
#include <vector>

namespace kvcluster::replica {
namespace {

// A follower that is further behind than this is reported as lagging.
constexpr std::uint64_t kMaxLagEntries = 10'000;

// Lists the problems of the leader's followers, e.g. "node 2 is receiving a snapshot". Returns an
// empty string if there are none.
std::string follower_problems(const raft::CoreStatus& status) {
  std::string problems;
  for (const raft::PeerStatus& peer : status.peers) {
    std::string problem;
    if (!peer.recently_active) continue;  // the caller reports unreachable peers
    if (peer.installing_snapshot) {
      problem = "is receiving a snapshot";
    } else if (peer.storage_full) {
      problem = "is out of disk space";
    } else if (peer.match_index > Index{} &&  // zero until its first reply
               peer.match_index.plus(kMaxLagEntries) < status.commit_index) {
      problem = fmt::format("is {} entries behind",
                            status.commit_index.value() - peer.match_index.value());
    } else {
      continue;
    }
    problems += fmt::format("{}node {} {}", problems.empty() ? "" : ", ", peer.id.value(), problem);
  }
  return problems;
}

}  // namespace

Health leader_health(const raft::CoreStatus& status, const raft::Configuration& configuration) {
  const auto term = status.term.value();
  const auto is_active = [&](NodeId id) {
    const auto matches = [id](const auto& peer) { return peer.id == id && peer.recently_active; };
    return id == status.self || std::ranges::any_of(status.peers, matches);
  };
  if (!raft::quorum_value(configuration, is_active)) {
    const auto active =
        std::ranges::count_if(configuration.members, [&](const raft::Member& member) {
          return configuration.is_voter(member.id) && is_active(member.id);
        });
    return {false,
            fmt::format("this node is the leader in term {} but can reach only {} of {} voters; it "
                        "needs {} to commit and will step down",
                        term, active, configuration.voter_count(), configuration.quorum())};
  }
  if (!status.ready) {
    return {false, fmt::format("this node was just elected for term {}; its first entry is not "
                               "committed yet",
                               term)};
  }
  const std::string problems = follower_problems(status);
  const std::uint64_t in_flight = status.last_log.index.value() - status.commit_index.value();
  std::string message = fmt::format("this node is the leader in term {}", term);
  if (!problems.empty()) message += ", but " + problems;
  if (in_flight > 0) message += fmt::format("; entries being committed: {}", in_flight);
  const bool all_active = std::ranges::all_of(status.peers, &raft::PeerStatus::recently_active);
  return {all_active && problems.empty() && in_flight == 0, message};
}

Health Replica::diagnose(Instant now) const {
  if (state_hash_status().diverged) {
    return {false,
            "this node's state differs from the majority's; it rejects requests until it is "
            "repaired from a snapshot"};
  }
  const raft::CoreStatus status = core().status();
  const std::size_t quorum = core().configuration().quorum();
  const std::size_t voters = core().configuration().voter_count();
  if (status.role == raft::Role::kLeader) {
    if (const auto refusal = quota_error()) return {false, "writes are refused: " + *refusal};
    return leader_health(status, core().configuration());
  }
  if (status.leader != kNoNode && !service().has_leader()) {
    return {false,
            fmt::format("this node hears node {}, the leader, but its own messages do not arrive "
                        "there. Check the network in that direction",
                        status.leader.value())};
  }
  if (status.leader != kNoNode) {
    return {false, fmt::format("this node follows node {}, the leader of term {}{}{}",
                               status.leader.value(), status.term.value(),
                               quota_error() ? "; " : "", quota_error().value_or(""))};
  }
  const auto wait =
      std::chrono::duration_cast<std::chrono::milliseconds>(core().next_deadline() - now);
  return {false, fmt::format("no leader is known in term {}: this node is a {} and needs {} of {} "
                             "votes; next election attempt in {} ms",
                             status.term.value(),
                             status.role == raft::Role::kFollower ? "follower" : "candidate",
                             quorum, voters, std::max<std::int64_t>(wait.count(), 0))};
}

}  // namespace kvcluster::replica
