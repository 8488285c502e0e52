// Log compaction and snapshot transfer to lagging followers (dissertation, 5.1, figure 5.3).
#include <gtest/gtest.h>

#include <algorithm>

#include "raft/cluster.hpp"

namespace kvcluster::raft::testing {
namespace {

void disable_log_retention(Config& config) { config.retained_log_bytes = 0; }

// Returns a cluster in which node 3 needs entries that the leader, node 1, has compacted.
Cluster cluster_with_lagging_follower() {
  Cluster cluster({.configure = disable_log_retention});
  cluster.elect(1);
  cluster.isolate(3);
  for (const char* payload : {"a", "b", "c", "d"}) cluster.write(1, payload);
  cluster.advance(400ms);
  cluster.checkpoint(1);
  cluster.checkpoint(2);
  return cluster;
}

TEST(RaftSnapshot, SentToLaggingFollower) {
  Cluster cluster = cluster_with_lagging_follower();
  cluster.heal_all();
  cluster.advance(500ms);
  EXPECT_EQ(cluster.applied(3), "a b c d");
  EXPECT_GT(cluster.core(3).status().first_index, Index(2));
  cluster.write(1, "e");
  EXPECT_EQ(cluster.applied(3), "a b c d e");
}

TEST(RaftSnapshot, SurvivesRestart) {
  Cluster cluster = cluster_with_lagging_follower();
  cluster.heal_all();
  cluster.advance(500ms);
  cluster.restart(3);
  EXPECT_EQ(cluster.applied(3), "a b c d");
  EXPECT_TRUE(cluster.is_live());
}

// The follower crashes after the snapshot is durable but before the log is reset.
TEST(RaftSnapshot, CrashBeforeLogReset) {
  Cluster cluster = cluster_with_lagging_follower();
  cluster.hold_writes(3);
  cluster.heal_all();
  cluster.advance(500ms);
  cluster.at(3).hold_writes = false;
  cluster.restart(3);
  EXPECT_TRUE(cluster.is_live());
  EXPECT_TRUE(cluster.applied(3).starts_with("a b c d"));
}

TEST(RaftSnapshot, AckedOnlyAfterInstall) {
  Cluster cluster = cluster_with_lagging_follower();
  cluster.at(3).hold_snapshots = true;
  cluster.heal_all();
  cluster.advance(250ms);
  EXPECT_TRUE(cluster.core(1).status().peers.at(1).installing_snapshot);
  EXPECT_LE(cluster.core(1).status().peers.at(1).match_index, Index(2));
  cluster.at(3).hold_snapshots = false;
  cluster.advance(1s);
  EXPECT_EQ(cluster.applied(3), "a b c d");
}

TEST(RaftSnapshot, TransferRestartsAfterCrash) {
  Cluster cluster = cluster_with_lagging_follower();
  cluster.heal_all();
  cluster.at(1).hold_snapshots = true;
  cluster.advance(250ms);
  cluster.at(1).hold_snapshots = false;
  cluster.advance_clock(1ms);
  cluster.restart(3);
  cluster.connect(1, 3);
  cluster.advance(1s);
  EXPECT_EQ(cluster.applied(3), "a b c d");
}

// If the leader read corrupt data, resending the same bytes would fail forever.
TEST(RaftSnapshot, RereadFromStartAfterRejection) {
  Cluster cluster = cluster_with_lagging_follower();
  cluster.at(1).hold_snapshots = true;
  cluster.at(3).hold_snapshots = true;
  cluster.heal_all();
  cluster.advance(250ms);
  ASSERT_FALSE(cluster.at(1).snapshot_reads.empty());
  cluster.at(1).snapshot_reads.clear();
  const EntryId last = cluster.at(1).disk.checkpoint.last;
  static_cast<void>(cluster.step(
      1, SnapshotChunk{node_id(3), last, cluster.configuration(), 0, Slice::copy_of("bad"), true}));
  cluster.run_until_idle();
  ASSERT_FALSE(cluster.at(3).snapshot_stores.empty());
  cluster.at(3).snapshot_stores.clear();
  static_cast<void>(cluster.step(3, SnapshotStored{.last = last, .refused = true}));
  cluster.at(3).hold_snapshots = false;
  cluster.run_until_idle();
  EXPECT_TRUE(cluster.at(1).snapshot_reads.empty()) << "the leader must back off before retrying";
  cluster.advance(1s);
  ASSERT_FALSE(cluster.at(1).snapshot_reads.empty());
  EXPECT_EQ(cluster.at(1).snapshot_reads.back().offset, 0U);
  EXPECT_FALSE(cluster.at(1).snapshot_reads.back().last.has_value());
  cluster.at(1).hold_snapshots = false;
  cluster.advance(1s);
  EXPECT_EQ(cluster.applied(3), "a b c d");
}

TEST(RaftSnapshot, FollowerReportsRejection) {
  Cluster cluster = cluster_with_lagging_follower();
  cluster.at(3).hold_snapshots = true;
  cluster.heal_all();
  cluster.advance(250ms);
  const EntryId last = cluster.at(1).disk.checkpoint.last;
  const Effects effects = cluster.step(3, SnapshotStored{.last = last, .refused = true});
  ASSERT_EQ(effects.messages_now.size(), 1U);
  EXPECT_TRUE(std::get<SnapshotReply>(effects.messages_now.front().body).refused);
}

TEST(RaftSnapshot, NewerSnapshotReplacesPartialTransfer) {
  Cluster cluster = cluster_with_lagging_follower();
  cluster.at(3).hold_snapshots = true;
  cluster.heal_all();
  cluster.advance(250ms);
  cluster.write(1, "e");
  cluster.checkpoint(1);
  cluster.at(3).hold_snapshots = false;
  cluster.advance(2s);
  EXPECT_EQ(cluster.applied(3), "a b c d e");
}

// A transfer may take longer than the checkpoint interval. If the leader compacted past the
// snapshot in the meantime, the follower would need another snapshot and might never catch up.
TEST(RaftSnapshot, RetainsLogUntilFollowerCatchesUp) {
  Cluster cluster({.configure = [](Config& config) { config.retained_log_bytes = 200; }});
  const std::string payload(68, 'x');  // 100 bytes each
  cluster.elect(1);
  cluster.isolate(3);
  for (int i = 0; i < 20; ++i) cluster.write(1, payload);
  cluster.advance(400ms);
  cluster.checkpoint(1);
  cluster.at(1).hold_snapshots = true;
  cluster.at(3).hold_snapshots = true;
  cluster.heal_all();
  cluster.advance(250ms);
  const TestSnapshot sent = cluster.at(1).disk.checkpoint;
  static_cast<void>(cluster.step(
      1, SnapshotChunk{node_id(3), sent.last, sent.configuration, 0, Slice::copy_of("all"), true}));
  cluster.run_until_idle();
  ASSERT_FALSE(cluster.at(3).snapshot_stores.empty());
  const auto write_and_checkpoint = [&] {
    for (int i = 0; i < 4; ++i) cluster.write(1, payload);
    cluster.checkpoint(1);
  };
  write_and_checkpoint();
  write_and_checkpoint();
  cluster.at(1).snapshot_reads.clear();
  cluster.at(3).applied = sent.applied;
  cluster.at(3).disk.checkpoint = sent;
  cluster.hold_writes(3);
  static_cast<void>(cluster.step(3, SnapshotStored{sent.last, 3, true, false}));
  cluster.persist_one(3);  // the log reset
  cluster.run_until_idle();
  write_and_checkpoint();
  cluster.release_writes(3);
  cluster.advance(1s);
  EXPECT_TRUE(cluster.at(1).snapshot_reads.empty()) << "unexpected second snapshot";
  EXPECT_EQ(cluster.core(3).status().applied, cluster.core(1).status().applied);
  EXPECT_EQ(cluster.core(1).status().first_index, cluster.core(1).last_index().prev())
      << "retained entries must be compacted without another checkpoint";
  write_and_checkpoint();
  EXPECT_EQ(cluster.core(1).status().first_index, cluster.core(1).last_index().prev());
}

TEST(RaftSnapshot, RetentionAfterSnapshotIsBounded) {
  Cluster cluster({.configure = [](Config& config) { config.retained_log_bytes = 200; }});
  cluster.elect(1);
  cluster.isolate(3);
  for (int i = 0; i < 20; ++i) cluster.write(1, std::string(68, 'x'));  // 100 bytes each
  cluster.advance(400ms);
  cluster.checkpoint(1);
  cluster.at(3).hold_snapshots = true;
  cluster.heal_all();
  cluster.advance(250ms);
  ASSERT_FALSE(cluster.at(3).snapshot_stores.empty());
  for (int i = 0; i < 100; ++i) cluster.write(1, std::string(68, 'x'));
  cluster.checkpoint(1);
  const CoreStatus status = cluster.core(1).status();
  EXPECT_EQ(status.last_log.index.value() - status.first_index.value() + 1, 16U);
}

// A follower that loses a partial snapshot receives the latest one, because the original may have
// been deleted.
TEST(RaftSnapshot, RestartedTransferUsesLatestSnapshot) {
  Cluster cluster = cluster_with_lagging_follower();
  cluster.at(1).hold_snapshots = true;
  cluster.heal_all();
  cluster.advance(250ms);
  const EntryId original = cluster.at(1).disk.checkpoint.last;
  const auto chunk = [&](EntryId last, std::uint64_t offset) {
    return cluster.step(1, SnapshotChunk{node_id(3), last, cluster.configuration(), offset,
                                         Slice::copy_of("part"), false});
  };
  static_cast<void>(chunk(original, 0));
  cluster.run_until_idle();
  static_cast<void>(chunk(original, 4));
  cluster.drop(1, 3);
  cluster.write(1, "e");
  cluster.checkpoint(1);
  static_cast<void>(cluster.step(1, Receive{{node_id(3), node_id(1), cluster.core(1).term(),
                                             SnapshotReply{.last = original, .next_offset = 0}}}));
  const Effects effects = chunk(cluster.at(1).disk.checkpoint.last, 0);
  EXPECT_TRUE(std::ranges::any_of(effects.messages_now, [](const Message& message) {
    return std::holds_alternative<InstallSnapshot>(message.body);
  }));
}

// The follower's commit index cannot advance until the snapshot is installed. It must not conclude
// that the leader is stuck.
TEST(RaftSnapshot, FollowerDoesNotCampaignDuringTransfer) {
  Cluster cluster({.configure = disable_log_retention});
  cluster.elect(1);
  cluster.hold_writes(2);
  cluster.propose(1, "a");
  cluster.propose(1, "b");
  cluster.deliver_one(1, 3);
  cluster.deliver_one(1, 3);
  cluster.persist_one(3);
  cluster.persist_one(3);
  cluster.isolate(3);
  cluster.release_writes(2);
  cluster.restart(3);
  ASSERT_LT(cluster.core(3).commit_index(), cluster.core(3).last_index());
  cluster.write(1, "c");
  cluster.checkpoint(1);
  cluster.advance(400ms);
  cluster.at(3).hold_snapshots = true;  // simulates a slow chunk write
  cluster.heal_all();
  cluster.advance(1s);
  ASSERT_FALSE(cluster.at(3).snapshot_stores.empty());
  cluster.at(3).trace.clear();
  cluster.advance(10s);
  EXPECT_EQ(std::ranges::count(cluster.at(3).trace, Trace::Kind::kPreCandidate, &Trace::kind), 0);
}

// Returns a cluster whose leader, node 1, can reach only node 3 and is waiting to read the first
// snapshot chunk for it.
Cluster cluster_awaiting_snapshot() {
  Cluster cluster = cluster_with_lagging_follower();
  cluster.at(1).hold_snapshots = true;
  cluster.heal_all();
  cluster.advance(250ms);
  cluster.cut(1, 2);
  return cluster;
}

// Fails every snapshot read until node 1 steps down, for at most three seconds.
void fail_snapshot_reads(Cluster& cluster) {
  for (int i = 0; i < 300 && cluster.core(1).role() == Role::kLeader; ++i) {
    if (!cluster.at(1).snapshot_reads.empty()) {
      cluster.at(1).snapshot_reads.clear();
      static_cast<void>(cluster.step(1, SnapshotUnavailable{node_id(3)}));
    }
    cluster.advance(10ms);
  }
}

TEST(RaftSnapshot, LeaderStepsDownIfQuorumNeedsUnreadableSnapshot) {
  Cluster cluster = cluster_awaiting_snapshot();
  fail_snapshot_reads(cluster);
  ASSERT_NE(cluster.core(1).role(), Role::kLeader);
  cluster.isolate(1);
  ASSERT_EQ(cluster.wait_for_leader(), 2U);
  cluster.write(2, "e");
  EXPECT_EQ(cluster.applied(3), "a b c d e");
}

TEST(RaftSnapshot, LeaderStepsDownIfChunksAreLost) {
  Cluster cluster = cluster_awaiting_snapshot();
  static_cast<void>(
      cluster.step(1, SnapshotChunk{node_id(3), cluster.at(1).disk.checkpoint.last,
                                    cluster.configuration(), 0, Slice::copy_of("part"), false}));
  const auto is_chunk = [](const Message& message) {
    return std::holds_alternative<InstallSnapshot>(message.body);
  };
  int lost = 0;
  for (int i = 0; i < 300 && cluster.core(1).role() == Role::kLeader; ++i) {
    if (std::ranges::any_of(cluster.network(), is_chunk)) {
      cluster.drop(1, 3);
      ++lost;
    }
    cluster.run_until_idle();
    cluster.advance_clock(10ms);
  }
  EXPECT_NE(cluster.core(1).role(), Role::kLeader);
  EXPECT_GE(lost, 3);
}

TEST(RaftSnapshot, NoStepDownIfQuorumDoesNotNeedSnapshot) {
  Cluster cluster = cluster_awaiting_snapshot();
  cluster.heal_all();
  fail_snapshot_reads(cluster);
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader);
}

TEST(RaftSnapshot, FailuresCountOnlyWhileQuorumIsBlocked) {
  Cluster cluster = cluster_awaiting_snapshot();
  cluster.heal_all();
  fail_snapshot_reads(cluster);
  const Term term = cluster.core(1).term();
  cluster.cut(1, 2);
  cluster.advance(2s);
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader);
  EXPECT_EQ(cluster.core(1).term(), term);
}

// A follower rejects a snapshot if, for example, it is out of disk space.
TEST(RaftSnapshot, LeaderServesReadsWhileSnapshotIsRejected) {
  Cluster cluster = cluster_awaiting_snapshot();
  cluster.at(1).hold_snapshots = false;
  cluster.at(3).hold_snapshots = true;
  int rejections = 0;
  for (int i = 0; i < 300; ++i) {
    cluster.advance(10ms);
    if (cluster.at(3).snapshot_stores.empty()) continue;
    const EntryId last = cluster.at(3).snapshot_stores.front().last;
    cluster.at(3).snapshot_stores.clear();
    static_cast<void>(cluster.step(3, SnapshotStored{.last = last, .refused = true}));
    ++rejections;
  }
  EXPECT_GT(rejections, 3);
  const std::uint64_t read = cluster.read(1);
  cluster.run_until_idle();
  EXPECT_TRUE(cluster.reads[read]);
}

TEST(RaftSnapshot, NoStepDownForFollowerWithLostLog) {
  Cluster cluster = cluster_awaiting_snapshot();
  static_cast<void>(cluster.step(1, PeerConnected{.peer = node_id(3), .log_lost = true}));
  fail_snapshot_reads(cluster);
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader);
}

TEST(RaftSnapshot, NoStepDownForSlowFollower) {
  Cluster cluster = cluster_awaiting_snapshot();
  const Term term = cluster.core(1).term();
  cluster.at(1).hold_snapshots = false;
  cluster.at(3).hold_snapshots = true;
  cluster.advance(5s);
  ASSERT_FALSE(cluster.at(3).snapshot_stores.empty());
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader);
  EXPECT_EQ(cluster.core(1).term(), term);
}

TEST(RaftSnapshot, StaleReplyDoesNotRewindTransfer) {
  Cluster cluster = cluster_awaiting_snapshot();
  const EntryId last = cluster.at(1).disk.checkpoint.last;
  const auto send = [&](std::uint64_t offset) {
    static_cast<void>(cluster.step(1, SnapshotChunk{node_id(3), last, cluster.configuration(),
                                                    offset, Slice::copy_of("part"), false}));
    cluster.drop(1, 3);
  };
  const auto ack = [&](std::uint64_t next_offset) {
    cluster.at(1).snapshot_reads.clear();
    static_cast<void>(
        cluster.step(1, Receive{{node_id(3), node_id(1), cluster.core(1).term(),
                                 SnapshotReply{.last = last, .next_offset = next_offset}}}));
  };
  for (const std::uint64_t offset : {0U, 4U}) {
    send(offset);
    ack(offset + 4);
  }
  send(8);
  ack(4);
  EXPECT_TRUE(cluster.at(1).snapshot_reads.empty());
  // The leader accepts a lower offset only after it has retransmitted the chunk.
  cluster.advance(400ms);
  EXPECT_FALSE(cluster.at(1).snapshot_reads.empty());
}

// The follower has stored the first chunk, and the second is lost with the connection.
class RaftSnapshotRedial : public ::testing::TestWithParam<bool> {
 protected:
  RaftSnapshotRedial() {
    connect(/*run_id=*/1);
    cluster.at(1).hold_snapshots = true;
    cluster.heal_all();
    cluster.advance(250ms);
    for (const std::uint64_t offset : {0U, 4U}) {
      cluster.run_until_idle();
      static_cast<void>(cluster.step(
          1, SnapshotChunk{node_id(3), cluster.at(1).disk.checkpoint.last, cluster.configuration(),
                           offset, Slice::copy_of("part"), false}));
    }
    cluster.drop(1, 3);
  }

  void connect(std::uint64_t run_id) {
    static_cast<void>(cluster.step(
        1, PeerConnected{.peer = node_id(3), .log_lost = GetParam(), .run_id = run_id}));
  }
  // Returns the offset of the leader's next read.
  std::uint64_t next_read() {
    cluster.at(1).snapshot_reads.clear();
    cluster.run_until_idle();
    const auto& reads = cluster.at(1).snapshot_reads;
    return reads.empty() ? UINT64_MAX : reads.back().offset;
  }

  Cluster cluster = cluster_with_lagging_follower();
};

TEST_P(RaftSnapshotRedial, ContinuesAtOnceOnANewConnection) {
  connect(/*run_id=*/1);
  EXPECT_EQ(next_read(), 8U);
}

TEST_P(RaftSnapshotRedial, ContinuesIfOnlyTheReplyWasLost) {
  connect(/*run_id=*/1);
  cluster.cut_one_way(3, 1);
  ASSERT_EQ(next_read(), UINT64_MAX);
  cluster.heal_all();
  connect(/*run_id=*/1);
  EXPECT_EQ(next_read(), 8U);
}

TEST_P(RaftSnapshotRedial, StartsOverAfterARestart) {
  connect(/*run_id=*/2);
  EXPECT_EQ(next_read(), 0U);
}

TEST_P(RaftSnapshotRedial, StartsOverIfTheSameProcessHasDiscardedItsPart) {
  cluster.restart(3);
  connect(/*run_id=*/1);
  EXPECT_EQ(next_read(), 0U);
}

INSTANTIATE_TEST_SUITE_P(InRepair, RaftSnapshotRedial, ::testing::Bool());

// Installing a snapshot of already committed entries could roll back the state machine.
TEST(RaftSnapshot, ObsoleteSnapshotIsAckedButNotStored) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.write(1, "a");
  const EntryId last = cluster.core(1).status().last_log;
  const Effects effects = cluster.step(2, Receive{{node_id(1), node_id(2), cluster.core(1).term(),
                                                   InstallSnapshot{.last = last,
                                                                   .configuration = {},
                                                                   .offset = 0,
                                                                   .data = Slice::copy_of("x"),
                                                                   .done = true}}});
  EXPECT_FALSE(effects.snapshot_store.has_value());
  ASSERT_EQ(effects.messages_now.size(), 1U);
  EXPECT_TRUE(std::get<SnapshotReply>(effects.messages_now.at(0).body).installed);
}

// Figure 5.3, step 6: if the log contains the snapshot's last entry, later entries are retained.
TEST(RaftSnapshot, InstallKeepsMatchingLogSuffix) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.isolate(3);
  cluster.propose(1, "a");
  cluster.propose(1, "b");
  cluster.heal_all();
  cluster.run_until_idle();
  cluster.restart(3);  // node 3 has both entries but does not know that they are committed
  const CoreStatus before = cluster.core(3).status();
  ASSERT_GE(before.last_log.index, Index(4));
  ASSERT_LT(before.commit_index, before.last_log.index);
  cluster.at(3).hold_snapshots = true;
  const EntryId last{before.last_log.term, before.commit_index.next()};
  static_cast<void>(
      cluster.step(3, Receive{{node_id(1), node_id(3), cluster.core(1).term(),
                               InstallSnapshot{.last = last,
                                               .configuration = cluster.configuration(),
                                               .offset = 0,
                                               .data = Slice::copy_of("x"),
                                               .done = true}}}));
  const Effects effects = cluster.core(3).step(cluster.now(), SnapshotStored{last, 1, true, false});
  EXPECT_FALSE(effects.persist && effects.persist->log_reset);
  EXPECT_EQ(cluster.core(3).last_index(), before.last_log.index);
  EXPECT_EQ(cluster.core(3).status().applied, last.index);
}

TEST(RaftSnapshot, IgnoresOutOfOrderChunk) {
  Cluster cluster({});
  cluster.elect(1);
  const EntryId last{cluster.core(1).term(), Index(50)};
  const Effects effects = cluster.step(2, Receive{{node_id(1), node_id(2), cluster.core(1).term(),
                                                   InstallSnapshot{.last = last,
                                                                   .configuration = {},
                                                                   .offset = 8,
                                                                   .data = Slice::copy_of("x"),
                                                                   .done = false}}});
  EXPECT_FALSE(effects.snapshot_store.has_value());
  ASSERT_EQ(effects.messages_now.size(), 1U);
  EXPECT_EQ(std::get<SnapshotReply>(effects.messages_now.at(0).body).next_offset, 0U);
}

// The leader probes before sending a snapshot, because the follower may have the compacted entries.
TEST(RaftSnapshot, NotSentToUpToDateFollowerOnReconnect) {
  Cluster cluster({.configure = disable_log_retention});
  cluster.elect(1);
  cluster.write(1, "a");
  cluster.checkpoint(1);
  cluster.elect(2);
  cluster.checkpoint(2);
  cluster.disconnect(2, 3);
  cluster.connect(2, 3);
  cluster.run_until_idle();
  EXPECT_EQ(std::ranges::count(cluster.at(2).trace, Trace::Kind::kSnapshotSending, &Trace::kind),
            0);
  EXPECT_TRUE(cluster.is_live());
}

TEST(RaftSnapshot, RetainsEntriesForActiveFollower) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.hold_writes(3);
  cluster.write(1, "a");
  cluster.write(1, "b");
  cluster.checkpoint(1);
  EXPECT_LE(cluster.core(1).status().first_index, Index(3));
  cluster.release_writes(3);
  cluster.run_until_idle();
  EXPECT_EQ(cluster.applied(3), "a b");
}

TEST(RaftSnapshot, RetentionForLaggingFollowerIsBounded) {
  Cluster cluster({.configure = [](Config& config) { config.retained_log_bytes = 200; }});
  cluster.elect(1);
  cluster.hold_writes(3);
  for (int i = 0; i < 20; ++i) cluster.write(1, std::string(68, 'x'));  // 100 bytes each
  cluster.checkpoint(1);
  EXPECT_EQ(cluster.core(1).status().first_index, cluster.core(1).last_index().prev());
}

// 5.1: after full compaction the last log term is the snapshot's, so elections still work.
TEST(RaftSnapshot, ElectionWithFullyCompactedLog) {
  Cluster cluster({.configure = disable_log_retention});
  cluster.elect(1);
  cluster.write(1, "a");
  for (unsigned n = 1; n <= 3; ++n) cluster.checkpoint(n);
  for (unsigned n = 1; n <= 3; ++n) cluster.restart(n);
  EXPECT_EQ(cluster.core(1).status().last_log.term, Term(2));
  cluster.elect(3);
  EXPECT_EQ(cluster.core(3).role(), Role::kLeader);
  EXPECT_TRUE(cluster.is_live());
}

}  // namespace
}  // namespace kvcluster::raft::testing
