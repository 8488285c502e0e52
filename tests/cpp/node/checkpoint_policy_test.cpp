#include "node/checkpoint/checkpoint_policy.hpp"

#include <gtest/gtest.h>

namespace kvcluster::node {
namespace {

raft::Configuration three_voters() {
  raft::Configuration configuration;
  for (std::uint64_t id = 1; id <= 3; ++id)
    configuration.members.push_back({NodeId(id), raft::MemberRole::kVoter, {}, {}});
  return configuration;
}

// Returns a policy that triggers at 1000 bytes of log, 100 bytes of memory or 500 bytes of dirty
// pages.
CheckpointPolicy policy_for(std::uint64_t id, Index restored = Index(5), std::uint64_t replayed = 0,
                            Index replay_end = {}) {
  return {{.self = NodeId(id),
           .trigger = {1000, 100, 500},
           .throttle = {2000, 200, 750},
           .limit = {3000, 300, 1000}},
          restored,
          0,
          replayed,
          replay_end};
}

TEST(CheckpointPolicy, TriggersOnLogOrMemorySize) {
  const CheckpointPolicy policy = policy_for(1);
  EXPECT_FALSE(policy.due({Index(9), 999, 99}, three_voters()));
  EXPECT_TRUE(policy.due({Index(9), 1000, 0}, three_voters()));
  EXPECT_TRUE(policy.due({Index(9), 0, 100}, three_voters()));
  EXPECT_FALSE(policy.due({Index(5), 1000, 100}, three_voters()));  // no new entries applied
}

TEST(CheckpointPolicy, TriggersOnDirtyPages) {
  EXPECT_FALSE(policy_for(1).due({Index(9), 0, 0, 499}, three_voters()));
  EXPECT_TRUE(policy_for(1).due({Index(9), 0, 0, 500}, three_voters()));
}

TEST(CheckpointPolicy, BlocksApplyOnlyIfCheckpointCanHelp) {
  CheckpointPolicy policy = policy_for(1);
  EXPECT_FALSE(policy.at_limit({Index(5), 9000, 0, 0}));
  policy.on_started({Index(9), 1000, 100, 0});
  EXPECT_FALSE(policy.at_limit({Index(9), 9000, 0, 0}));
  EXPECT_FALSE(policy.at_limit({Index(10), 2999, 199, 999}));
  EXPECT_TRUE(policy.at_limit({Index(10), 3000, 0, 0}));
  EXPECT_TRUE(policy.at_limit({Index(10), 1000, 200, 0}));
  EXPECT_TRUE(policy.at_limit({Index(10), 1000, 0, 1000}));
}

TEST(CheckpointPolicy, ThrottlesWritesBeforeApplyUntilCheckpointFinishes) {
  for (const CheckpointPolicy::Load load :
       {CheckpointPolicy::Load{Index(10), 2000, 0}, {Index(10), 1000, 100}}) {
    CheckpointPolicy policy = policy_for(1);
    policy.on_started({Index(9), 1000, 100});
    EXPECT_FALSE(policy.throttles({Index(10), 1999, 99}));
    EXPECT_TRUE(policy.throttles(load));
    EXPECT_FALSE(policy.at_limit(load));
    policy.on_finished(Index(9));
    EXPECT_FALSE(policy.throttles(load));
  }
}

TEST(CheckpointPolicy, AnnouncesThrottlingHalfwayThroughCheckpoint) {
  CheckpointPolicy policy = policy_for(1);
  policy.on_started({Index(9), 1000, 100});
  EXPECT_FALSE(policy.will_throttle_soon({Index(10), 1499, 49}));
  EXPECT_TRUE(policy.will_throttle_soon({Index(10), 1500, 0}));
  EXPECT_TRUE(policy.will_throttle_soon({Index(10), 1000, 50}));
}

TEST(CheckpointPolicy, CountsReplayedLog) {
  EXPECT_TRUE(policy_for(1, Index(5), 600).due({Index(9), 400, 0}, three_voters()));
  EXPECT_FALSE(policy_for(1, Index(5), 600).due({Index(9), 399, 0}, three_voters()));
}

TEST(CheckpointPolicy, CheckpointDuringReplayIsRepeatedAtItsEnd) {
  EXPECT_FALSE(policy_for(1, Index(5), 999, Index(90)).due({Index(90)}, three_voters()));
  CheckpointPolicy policy = policy_for(1, Index(5), 1000, Index(90));
  policy.on_started({Index(10)});
  policy.on_finished(Index(10));
  EXPECT_FALSE(policy.due({Index(89)}, three_voters()));
  EXPECT_TRUE(policy.due({Index(90)}, three_voters()));
  policy.on_started({Index(90)});
  policy.on_finished(Index(90));
  EXPECT_FALSE(policy.due({Index(91)}, three_voters()));
}

TEST(CheckpointPolicy, StaggersFirstCheckpointAcrossMembers) {
  EXPECT_TRUE(policy_for(1, Index{}).due({Index(9), 1000, 0}, three_voters()));
  EXPECT_FALSE(policy_for(2, Index{}).due({Index(9), 1329, 0}, three_voters()));
  EXPECT_TRUE(policy_for(2, Index{}).due({Index(9), 1330, 0}, three_voters()));
  EXPECT_FALSE(policy_for(3, Index{}).due({Index(9), 1659, 0}, three_voters()));
  EXPECT_TRUE(policy_for(3, Index{}).due({Index(9), 1660, 0}, three_voters()));
}

TEST(CheckpointPolicy, CountsFromStartOfPreviousCheckpoint) {
  CheckpointPolicy policy = policy_for(1);
  policy.on_started({Index(9), 1000, 100});
  EXPECT_FALSE(policy.due({Index(20), 3000, 300}, three_voters()));
  policy.on_finished(Index(9));
  EXPECT_EQ(policy.newest(), Index(9));
  EXPECT_FALSE(policy.due({Index(20), 1999, 0}, three_voters()));
  EXPECT_TRUE(policy.due({Index(20), 2000, 0}, three_voters()));
}

TEST(CheckpointPolicy, DiskLimitTriggersAndBlocksApply) {
  CheckpointPolicy policy = policy_for(1);
  EXPECT_TRUE(policy.due({.applied = Index(9), .at_disk_limit = true}, three_voters()));
  policy.on_started({.applied = Index(9)});
  EXPECT_FALSE(policy.at_limit({.applied = Index(10)}));
  EXPECT_TRUE(policy.at_limit({.applied = Index(10), .at_disk_limit = true}));
}

TEST(CheckpointPolicy, RequestTriggersImmediately) {
  CheckpointPolicy policy = policy_for(1);
  policy.request();
  EXPECT_TRUE(policy.due({Index(6), 0, 0}, three_voters()));
  policy.on_started({Index(6), 0, 0});
  policy.on_finished(Index(6));
  EXPECT_FALSE(policy.due({Index(7), 0, 0}, three_voters()));
}

TEST(CheckpointPolicy, SnapshotInstallCountsAsCheckpoint) {
  CheckpointPolicy policy = policy_for(2);
  policy.on_started({Index(9), 1000, 0});
  policy.on_snapshot_installed(Index(50), NodeId(1), 1000);
  EXPECT_EQ(policy.newest(), Index(50));
  // Staggered by a third from the leader.
  EXPECT_FALSE(policy.due({Index(60), 2329, 0}, three_voters()));
  EXPECT_TRUE(policy.due({Index(60), 2330, 0}, three_voters()));
}

TEST(CheckpointPolicy, ThrottlesNearDiskLimitOnlyIfCheckpointCanHelp) {
  EXPECT_FALSE(policy_for(1).throttles({.applied = Index(5), .near_disk_limit = true}));
  EXPECT_TRUE(policy_for(1).throttles({.applied = Index(6), .near_disk_limit = true}));
}

}  // namespace
}  // namespace kvcluster::node
