// Stepping down and leadership transfer (dissertation, 3.10, 6.2, 6.4).
#include <gtest/gtest.h>

#include <algorithm>

#include "raft/cluster.hpp"

namespace kvcluster::raft::testing {
namespace {

std::size_t count_trace(Cluster& cluster, unsigned node, Trace::Kind kind) {
  return static_cast<std::size_t>(std::ranges::count(cluster.at(node).trace, kind, &Trace::kind));
}

// 6.2: a leader that loses contact with a quorum steps down, so that its clients try another node.
TEST(RaftLeadership, IsolatedLeaderStepsDown) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.isolate(1);
  cluster.advance(400ms);
  EXPECT_NE(cluster.core(1).role(), Role::kLeader);
  EXPECT_EQ(cluster.core(1).leader(), kNoNode);
}

TEST(RaftLeadership, LeaderWithQuorumDoesNotStepDown) {
  Cluster cluster({.voters = 5});
  cluster.elect(1);
  cluster.isolate(4);
  cluster.isolate(5);
  cluster.advance(3s);
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader);
}

TEST(RaftLeadership, DisconnectedLeaderStepsDownAtNextHeartbeat) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.advance(100ms);
  cluster.isolate(1);
  cluster.disconnect(1, 2);
  cluster.disconnect(1, 3);
  cluster.advance(60ms);
  EXPECT_NE(cluster.core(1).role(), Role::kLeader);
}

// 3.6.3, 3.7: entries accepted by a stale leader are overwritten and never applied.
TEST(RaftLeadership, StaleLeaderEntriesAreOverwritten) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.isolate(1);
  cluster.propose(1, "lost");
  cluster.elect(2);
  cluster.write(2, "kept");
  cluster.heal_all();
  cluster.advance(500ms);
  EXPECT_EQ(count_trace(cluster, 1, Trace::Kind::kLogTruncated), 1U);
  for (unsigned n = 1; n <= 3; ++n) EXPECT_EQ(cluster.applied(n), "kept");
}

// A batch queued during a sync waits for two syncs. This is not a stall, because the disk keeps
// completing writes.
TEST(RaftLeadership, ToleratesSlowDisk) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.hold_writes(1);
  cluster.propose(1, "a");
  for (int i = 0; i < 10; ++i) {
    cluster.advance(10ms);
    cluster.propose(1, "b");
    cluster.advance(1200ms);
    cluster.persist_one(1);
    cluster.run_until_idle();
    ASSERT_EQ(cluster.core(1).role(), Role::kLeader) << i;
  }
}

// Heartbeats continue during a disk stall, so the leader must step down on its own.
TEST(RaftLeadership, StepsDownOnDiskStall) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.hold_writes(1);
  cluster.propose(1, "a");
  cluster.advance(4s);
  EXPECT_NE(cluster.core(1).role(), Role::kLeader);
  const unsigned leader = cluster.leader();
  ASSERT_NE(leader, 0U);
  EXPECT_NE(leader, 1U);
  cluster.write(leader, "b");
  EXPECT_EQ(cluster.applied(leader), "a b");
  cluster.release_writes(1);
  EXPECT_TRUE(cluster.is_live());
}

TEST(RaftLeadership, DiskStallCostsNoElectionTimeout) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.hold_writes(1);
  cluster.propose(1, "a");
  for (int step = 0; step < 400; ++step) {
    cluster.advance(10ms);
    ASSERT_NE(cluster.leader(), 0U) << step;
  }
  EXPECT_NE(cluster.leader(), 1U);
}

TEST(RaftLeadership, PauseOfTheProcessIsNoDiskStall) {
  Cluster cluster({.voters = 1});
  cluster.elect(1);
  cluster.hold_writes(1);
  cluster.propose(1, "a");
  cluster.advance_clock(5s);
  cluster.advance(100ms);
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader);
  cluster.advance(3s);
  EXPECT_NE(cluster.core(1).role(), Role::kLeader);
}

// 3.10: the leader brings the target up to date and then asks it to campaign immediately.
TEST(RaftLeadership, TransferToUpToDateFollower) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.advance(100ms);
  static_cast<void>(cluster.step(1, TransferLeadership{node_id(3)}));
  cluster.run_until_idle();
  EXPECT_EQ(cluster.core(3).role(), Role::kLeader);
  EXPECT_TRUE(cluster.core(3).ready());
  EXPECT_EQ(cluster.core(1).role(), Role::kFollower);
}

TEST(RaftLeadership, TransferWaitsForTargetToCatchUp) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.advance(100ms);
  cluster.hold_writes(3);
  cluster.write(1, "a");
  static_cast<void>(cluster.step(1, TransferLeadership{node_id(3)}));
  cluster.run_until_idle();
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader);
  EXPECT_FALSE(cluster.propose(1, "b").accepted) << "proposals must be rejected during a transfer";
  cluster.release_writes(3);
  cluster.run_until_idle();
  EXPECT_EQ(cluster.core(3).role(), Role::kLeader);
}

TEST(RaftLeadership, TransferAbortsAfterElectionTimeout) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.cut(1, 3);
  static_cast<void>(cluster.step(1, TransferLeadership{node_id(3)}));
  EXPECT_FALSE(cluster.propose(1, "a").accepted);
  cluster.advance(400ms);
  EXPECT_EQ(count_trace(cluster, 1, Trace::Kind::kTransferAborted), 1U);
  EXPECT_TRUE(cluster.propose(1, "a").accepted);
}

TEST(RaftLeadership, TransferWithoutTargetPicksBestFollower) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.hold_writes(2);
  cluster.write(1, "a");
  static_cast<void>(cluster.step(1, TransferLeadership{kNoNode}));
  cluster.run_until_idle();
  EXPECT_EQ(cluster.core(3).role(), Role::kLeader);
}

TEST(RaftLeadership, RejectsInvalidTransferTarget) {
  Cluster cluster({.voters = 3, .learners = 1});
  cluster.elect(1);
  for (const unsigned target : {4U, 1U, 9U}) {
    static_cast<void>(cluster.step(1, TransferLeadership{node_id(target)}));
    cluster.run_until_idle();
    EXPECT_EQ(cluster.core(1).role(), Role::kLeader);
    EXPECT_EQ(cluster.core(1).status().transfer_to, kNoNode);
  }
}

TEST(RaftLeadership, TransfersToHigherPriorityNode) {
  Cluster cluster({.configure = [](Config& config) {
    config.priority = static_cast<std::uint32_t>(config.self.value());
  }});
  cluster.elect(1);
  cluster.connect(1, 2, 2);
  cluster.connect(1, 3, 3);
  cluster.run_until_idle();
  cluster.advance(500ms);
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader)
      << "the target has not been healthy for long enough";
  cluster.advance(1s);
  EXPECT_EQ(cluster.core(3).role(), Role::kLeader);
}

TEST(RaftLeadership, NoTransferToLaggingHigherPriorityNode) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.connect(1, 3, 9);
  cluster.run_until_idle();
  cluster.isolate(3);
  cluster.advance(5s);
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader);
}

TEST(RaftLeadership, TransfersOnFullDisk) {
  Cluster cluster({});
  cluster.elect(1);
  static_cast<void>(cluster.step(2, StorageFull{true}));
  cluster.advance(2s);
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader);
  EXPECT_TRUE(cluster.core(1).quorum_may_have_space());
  static_cast<void>(cluster.step(1, StorageFull{true}));
  cluster.advance(5s);
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader) << "only one of three nodes has disk space";
  EXPECT_FALSE(cluster.core(1).quorum_may_have_space());
  static_cast<void>(cluster.step(2, StorageFull{false}));
  static_cast<void>(cluster.step(3, StorageFull{true}));
  cluster.advance(5s);
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader);
  static_cast<void>(cluster.step(3, StorageFull{false}));
  cluster.advance(5s);
  EXPECT_NE(cluster.leader(), 1U);
  EXPECT_TRUE(cluster.is_live());
}

TEST(RaftLeadership, NoTransferOnBrieflyFullDisk) {
  Cluster cluster({});
  cluster.elect(1);
  const Term term = cluster.core(1).term();
  for (unsigned round = 0; round < 30; ++round) {
    static_cast<void>(cluster.step(1 + round % 3, StorageFull{true}));
    cluster.advance(500ms);
    static_cast<void>(cluster.step(1 + round % 3, StorageFull{false}));
  }
  EXPECT_EQ(cluster.core(1).term(), term);
}

TEST(RaftLeadership, UnreachableNodeDoesNotCountAsHavingSpace) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.isolate(3);
  cluster.advance(2s);
  EXPECT_TRUE(cluster.core(1).quorum_may_have_space());
  static_cast<void>(cluster.step(2, StorageFull{true}));
  cluster.advance(1s);
  EXPECT_FALSE(cluster.core(1).quorum_may_have_space());
  static_cast<void>(cluster.step(2, StorageFull{false}));
}

// The leader transfers because node 2 might be able to reach node 3. Node 2 remains leader even
// though it cannot.
TEST(RaftLeadership, TransfersOnFullDiskWithOneReachableFollower) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.isolate(3);
  static_cast<void>(cluster.step(1, StorageFull{true}));
  cluster.advance(5s);
  EXPECT_EQ(cluster.core(2).role(), Role::kLeader);
  EXPECT_FALSE(cluster.core(2).quorum_may_have_space());
  const Term term = cluster.core(2).term();
  cluster.advance(30s);
  EXPECT_EQ(cluster.core(2).role(), Role::kLeader);
  EXPECT_EQ(cluster.core(2).term(), term);
}

TEST(RaftLeadership, IgnoresPriorityOfNodeWithFullDisk) {
  Cluster cluster({});
  cluster.elect(1);
  static_cast<void>(cluster.step(3, StorageFull{true}));
  cluster.connect(1, 3, 9);
  cluster.run_until_idle();
  cluster.advance(5s);
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader);
  static_cast<void>(cluster.step(3, StorageFull{false}));
  cluster.advance(5s);
  EXPECT_EQ(cluster.core(3).role(), Role::kLeader);
}

// The preferred node can reach only the leader. Each failed transfer costs two elections.
TEST(RaftLeadership, FailedPriorityTransfersBackOff) {
  Cluster cluster({.voters = 5, .configure = [](Config& config) {
                     if (config.self.value() < 3) return;
                     config.election_timeout_min = 1500ms;  // ensures that node 1 is re-elected
                     config.election_timeout_max = 2000ms;
                   }});
  cluster.elect(1);
  cluster.connect(1, 2, 9);
  for (const unsigned other : {3U, 4U, 5U}) cluster.cut(2, other);
  cluster.advance(10s);
  const std::size_t early_transfers = count_trace(cluster, 1, Trace::Kind::kTransferStarted);
  EXPECT_GE(early_transfers, 2U);
  cluster.advance(50s);
  EXPECT_LE(count_trace(cluster, 1, Trace::Kind::kTransferStarted), early_transfers + 3);
  EXPECT_TRUE(cluster.is_live());
  // The leader keeps retrying, so the transfer succeeds after the partition heals.
  cluster.heal_all();
  cluster.advance(130s);
  EXPECT_EQ(cluster.core(2).role(), Role::kLeader);
}

TEST(RaftLeadership, OutgoingLeaderDoesNotBackOff) {
  Cluster cluster({.voters = 5, .spares = 1, .configure = [](Config& config) {
                     config.promote_after = 500ms;
                     if (config.self.value() < 3) return;
                     config.election_timeout_min = 1500ms;  // ensures that node 1 is re-elected
                     config.election_timeout_max = 2000ms;
                   }});
  cluster.elect(1);
  cluster.connect(1, 2, 9);
  for (const unsigned other : {3U, 4U, 5U, 6U}) cluster.cut(2, other);
  for (int second = 0; count_trace(cluster, 1, Trace::Kind::kTransferStarted) < 6; ++second) {
    ASSERT_LT(second, 600);
    cluster.advance(1s);
  }
  cluster.advance(5s);
  ASSERT_EQ(cluster.leader(), 1U);
  cluster.heal_all();
  cluster.change_membership(1, AddMember{node_id(6), {}, "n6", node_id(1)});
  cluster.advance(10s);
  EXPECT_EQ(cluster.voters(2), "2 3 4 5 6");
}

// 4.1: a configuration takes effect when it is appended and is rolled back if it is truncated.
TEST(RaftLeadership, TruncationRollsBackConfiguration) {
  Cluster cluster({});
  cluster.elect(1);
  Configuration moved = cluster.configuration();
  moved.members[1].address = "elsewhere";
  Bytes encoded;
  encode(moved, encoded);
  cluster.isolate(1);
  Propose batch;
  batch.items.push_back({EntryKind::kConfiguration, Slice::of(encoded)});
  static_cast<void>(cluster.step(1, std::move(batch)));
  EXPECT_EQ(cluster.core(1).configuration(), moved);
  cluster.elect(2);
  cluster.heal_all();
  cluster.advance(500ms);
  EXPECT_EQ(cluster.core(1).configuration(), cluster.configuration());
}

TEST(RaftLeadership, ConfigurationSurvivesRestart) {
  Cluster cluster({});
  cluster.elect(1);
  Configuration moved = cluster.configuration();
  moved.members[1].address = "elsewhere";
  Bytes encoded;
  encode(moved, encoded);
  Propose batch;
  batch.items.push_back({EntryKind::kConfiguration, Slice::of(encoded)});
  static_cast<void>(cluster.step(1, std::move(batch)));
  cluster.run_until_idle();
  cluster.restart(2);
  EXPECT_EQ(cluster.core(2).configuration(), moved);
  cluster.checkpoint(3);
  cluster.restart(3);
  EXPECT_EQ(cluster.core(3).configuration(), moved);
}

TEST(RaftLeadership, RetainsLogOnFullDiskWhileSnapshotProgresses) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.isolate(3);
  cluster.write(1, "a");
  cluster.advance(400ms);
  for (unsigned n = 3; n >= 1; --n) {
    static_cast<void>(cluster.step(n, StorageFull{true, true}));
    cluster.advance(200ms);  // no follower is eligible for a transfer
  }
  cluster.checkpoint(1);
  cluster.at(1).hold_snapshots = true;
  cluster.heal_all();
  cluster.advance(250ms);
  const TestSnapshot sent = cluster.at(1).disk.checkpoint;
  const auto send_chunk = [&](std::uint64_t offset) {
    static_cast<void>(cluster.step(1, SnapshotChunk{node_id(3), sent.last, sent.configuration,
                                                    offset, Slice::copy_of("p"), false}));
    cluster.advance(3s);
    cluster.write(1, "b");
    cluster.checkpoint(1);
  };
  for (std::uint64_t offset = 0; offset < 10; ++offset) send_chunk(offset);
  EXPECT_EQ(cluster.core(1).status().first_index, sent.last.index.next());
  cluster.isolate(3);
  cluster.advance(1s);
  EXPECT_GT(cluster.core(1).status().first_index, sent.last.index.next());
}

}  // namespace
}  // namespace kvcluster::raft::testing
