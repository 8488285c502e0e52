#include "replica/impl/health.hpp"

#include <gtest/gtest.h>

#include <set>

namespace kvcluster::replica {
namespace {

using raft::MemberRole;

// Returns the health of node 1, the leader. The members are numbered from 1.
Health health_with(const std::vector<MemberRole>& roles, const std::set<std::uint64_t>& active) {
  raft::Configuration configuration;
  raft::CoreStatus status;
  status.self = NodeId(1);
  status.ready = true;
  for (std::uint64_t id = 1; id <= roles.size(); ++id) {
    configuration.members.push_back({NodeId(id), roles[id - 1], {}, {}});
    if (id != 1) status.peers.push_back({NodeId(id), {}, {}, active.contains(id)});
  }
  return leader_health(status, configuration);
}

TEST(LeaderHealth, LearnerDoesNotCountTowardQuorum) {
  using enum MemberRole;
  const std::vector roles = {kVoter, kVoter, kVoter, kLearner};
  EXPECT_TRUE(health_with(roles, {4}).message.contains("only 1 of 3 voters; it needs 2"));
  EXPECT_FALSE(health_with(roles, {2, 3}).healthy);
  EXPECT_TRUE(health_with(roles, {2, 3, 4}).healthy);
}

TEST(LeaderHealth, WritesInFlightDoNotHideFollowerProblems) {
  raft::Configuration configuration;
  configuration.members.push_back({NodeId(1), MemberRole::kVoter, {}, {}});
  raft::CoreStatus status;
  status.self = NodeId(1);
  status.ready = true;
  status.last_log.index = Index(3);
  status.peers.push_back({NodeId(2), {}, {}, true});
  status.peers.back().storage_full = true;
  EXPECT_TRUE(leader_health(status, configuration)
                  .message.ends_with("node 2 is out of disk space; entries being committed: 3"));
}

TEST(LeaderHealth, JointConfigurationNeedsBothMajorities) {
  using enum MemberRole;
  const std::vector roles = {kVoter, kVoter, kOutgoing, kIncoming};
  EXPECT_TRUE(health_with(roles, {3}).message.contains("will step down"));
  EXPECT_FALSE(health_with(roles, {2}).message.contains("will step down"));
}

TEST(LeaderHealth, ReportsWritesInFlightAndEveryLaggingFollower) {
  raft::Configuration configuration;
  configuration.members.push_back({NodeId(1), MemberRole::kVoter, {}, {}});
  raft::CoreStatus status;
  status.self = NodeId(1);
  status.ready = true;
  status.last_log.index = Index(20'001);
  EXPECT_FALSE(leader_health(status, configuration).healthy);
  status.commit_index = status.last_log.index;
  status.peers = {{NodeId(2), {}, {}, true}, {NodeId(3), {}, {}, true}};
  status.peers[0].installing_snapshot = true;
  status.peers[1].match_index = Index(1);
  EXPECT_TRUE(
      leader_health(status, configuration)
          .message.ends_with("node 2 is receiving a snapshot, node 3 is 20000 entries behind"));
}

}  // namespace
}  // namespace kvcluster::replica
