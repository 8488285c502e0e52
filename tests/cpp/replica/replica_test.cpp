#include "replica/replica.hpp"

#include <gtest/gtest.h>

#include "kv/commands/encode_request.hpp"
#include "kv/state/databases.hpp"
#include "replica/context/outbox.hpp"
#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

using Mode = RequestBatch::Mode;

TEST(Replica, WriteAndRead) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  const Completion set = cluster.call(leader, {"SET", "k", "v"});
  EXPECT_EQ(set.outcome, Outcome::kReplied);
  EXPECT_EQ(set.reply, kv::Reply::ok());
  EXPECT_GT(set.index, Index(1));
  EXPECT_EQ(cluster.call(leader, {"GET", "k"}).reply, bulk("v"));
  cluster.run_ms(100);
  cluster.expect_equal_states();
}

TEST(Replica, FollowerForwardsToLeader) {
  ReplicaCluster cluster;
  const auto follower = cluster.other_than(cluster.wait_for_leader());
  EXPECT_EQ(cluster.call(follower, {"SET", "k", "v"}).reply, kv::Reply::ok());
  EXPECT_EQ(cluster.call(follower, {"GET", "k"}).reply, bulk("v"));
  EXPECT_EQ(cluster.call(follower, {"INCR", "k"}).reply.is_error(), true);
}

TEST(Replica, RetriesUnsentForward) {
  ReplicaCluster cluster;
  const auto follower = cluster.other_than(cluster.wait_for_leader());
  cluster.block_forwards(follower);
  const auto first = cluster.submit(follower, {"SET", "k", "1"});
  const auto second = cluster.submit(follower, {"APPEND", "k", "2"});
  cluster.iterate(follower);
  cluster.run_ms(200);
  ASSERT_FALSE(cluster.completions.contains(first));
  cluster.unblock_forwards(follower);
  EXPECT_EQ(cluster.finish(follower, second).reply, kv::Reply::integer(2));
  EXPECT_EQ(cluster.completions[first].reply, kv::Reply::ok());
}

TEST(Replica, UnsentForwardFailsWithoutEffect) {
  ReplicaCluster cluster;
  const auto follower = cluster.other_than(cluster.wait_for_leader());
  cluster.block_forwards(follower);
  EXPECT_EQ(cluster.call(follower, {"SET", "k", "v"}).outcome, Completion::Outcome::kNoLeader);
  cluster.unblock_forwards(follower);
  EXPECT_EQ(cluster.call(follower, {"GET", "k"}).reply, kv::Reply::nil());
}

TEST(Replica, FollowerReturnsNotLeaderWithoutForwarding) {
  ReplicaCluster cluster(3, false);
  const auto follower = cluster.other_than(cluster.wait_for_leader());
  EXPECT_EQ(cluster.call(follower, {"SET", "k", "v"}).outcome, Outcome::kNotLeader);
  EXPECT_EQ(cluster.call(follower, {"GET", "k"}).outcome, Outcome::kNotLeader);
}

TEST(Replica, FollowerServesLocalRead) {
  ReplicaCluster cluster(3, false);
  const auto leader = cluster.wait_for_leader();
  cluster.call(leader, {"SET", "k", "v"});
  cluster.run_ms(100);
  const auto follower = cluster.other_than(leader);
  const auto read = cluster.submit(follower, {"GET", "k"}, 1, Mode::kLocalRead);
  EXPECT_EQ(cluster.finish(follower, read).reply, bulk("v"));
}

TEST(Replica, LocalReadWaitsForMinIndex) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  const auto follower = cluster.other_than(leader);
  const Index next = cluster.state(follower).applied().plus(1);
  const auto read = cluster.submit(follower, {"GET", "k"}, 1, Mode::kLocalRead, next);
  cluster.iterate(follower);
  cluster.run_ms(50);
  EXPECT_FALSE(cluster.completions.contains(read));
  cluster.call(leader, {"SET", "k", "v"});
  EXPECT_EQ(cluster.finish(follower, read).reply, bulk("v"));
}

TEST(Replica, KeysExpireWithoutWrites) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  cluster.call(leader, {"SET", "k", "v", "PX", "300"});
  EXPECT_EQ(cluster.call(leader, {"GET", "k"}).reply, bulk("v"));
  cluster.run_ms(500);
  EXPECT_EQ(cluster.call(leader, {"GET", "k"}).reply, kv::Reply::nil());
  cluster.run_ms(100);
  for (const std::uint64_t id : {1U, 2U, 3U}) EXPECT_EQ(cluster.state(id).key_count(), 0U);
  cluster.expect_equal_states();
}

TEST(Replica, TtlDecreasesWithoutWrites) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  cluster.call(leader, {"SET", "k", "v", "PX", "100000"});
  cluster.run_ms(2000);
  const auto follower = cluster.other_than(leader);
  const auto local = cluster.submit(follower, {"PTTL", "k"}, 1, Mode::kLocalRead);
  for (const kv::Reply& ttl :
       {cluster.call(leader, {"PTTL", "k"}).reply, cluster.finish(follower, local).reply}) {
    const auto* const ms = std::get_if<std::int64_t>(&ttl.value);
    ASSERT_NE(ms, nullptr);
    EXPECT_LE(*ms, 98'000);
    EXPECT_GE(*ms, 97'000);
  }
}

TEST(Replica, SlowFollowerDiskDoesNotDelayWrites) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  cluster.hold_disk(cluster.other_than(leader));
  const auto write = cluster.submit(leader, {"SET", "k", "v"});
  cluster.iterate(leader);
  cluster.run_ms(20);
  ASSERT_TRUE(cluster.completions.contains(write));
  EXPECT_EQ(cluster.completions[write].reply, kv::Reply::ok());
}

TEST(Replica, NodeWithSlowDiskServesWritesAndReads) {
  for (const bool is_leader : {true, false}) {
    ReplicaCluster cluster;
    const auto leader = cluster.wait_for_leader();
    const auto slow = is_leader ? leader : cluster.other_than(leader);
    cluster.hold_disk(slow);
    cluster.submit(slow, {"SET", "k", "v"});
    const auto read = cluster.submit(slow, {"GET", "k"});
    cluster.iterate(slow);
    cluster.run_ms(20);
    ASSERT_TRUE(cluster.completions.contains(read));
    EXPECT_EQ(cluster.completions[read].reply, bulk("v"));
  }
}

TEST(Replica, WriteWaitsForDurableQuorum) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  for (const std::uint64_t id : {1U, 2U, 3U}) {
    if (id != leader) cluster.hold_disk(id);
  }
  const auto write = cluster.submit(leader, {"SET", "k", "v"});
  cluster.iterate(leader);
  cluster.run_ms(100);
  EXPECT_FALSE(cluster.completions.contains(write));
  for (const std::uint64_t id : {1U, 2U, 3U}) cluster.release_disk(id);
  EXPECT_EQ(cluster.finish(leader, write).reply, kv::Reply::ok());
}

TEST(Replica, ReadsDeferredByReplyLimitSeeCorrectState) {
  ReplicaCluster cluster(3, true, 0, 1);
  const std::uint64_t leader = cluster.wait_for_leader();
  std::vector<std::uint64_t> reads;
  for (int i = 0; i < 5; ++i) {
    cluster.submit(leader, {"SET", "k", std::to_string(i)});
    reads.push_back(cluster.submit(leader, {"GET", "k"}));
    reads.push_back(cluster.submit(leader, {"GET", "k"}));
  }
  for (std::size_t i = 0; i < reads.size(); ++i) {
    EXPECT_EQ(cluster.finish(leader, reads[i]).reply, bulk(std::to_string(i / 2)));
  }
}

TEST(Replica, RejectsCommandLargerThanPeerFrame) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  std::vector<std::string> args = {"MSET"};
  for (int i = 0; i < 129; ++i) {
    args.push_back("k" + std::to_string(i));
    args.emplace_back(1U << 20U, 'x');
  }
  for (const auto node : {leader, cluster.other_than(leader)}) {
    const Completion rejected = cluster.call(node, args);
    EXPECT_EQ(rejected.outcome, Outcome::kRefused);
    EXPECT_TRUE(rejected.reply.is_error());
  }
  EXPECT_EQ(cluster.call(leader, {"DBSIZE"}).reply, kv::Reply::integer(0));
}

TEST(Replica, FollowerReplyMayExceedPeerFrame) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  std::vector<std::string> args = {"MGET"};
  for (int i = 0; i < 129; ++i) {
    args.push_back("k" + std::to_string(i));
    cluster.call(leader, {"SET", args.back(), std::string(1U << 20U, 'x')});
  }
  const Completion read = cluster.call(cluster.other_than(leader), args);
  EXPECT_GT(memory_of(read.reply), kMaxRequestBytes);
}

TEST(Replica, VerifiesRootsInBackground) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  const Completion set = cluster.call(leader, {"SET", "k", "v"});
  cluster.run_ms(200);
  for (const std::uint64_t id : {1U, 2U, 3U}) {
    const StateHashStatus roots = cluster.at(id).state_hash_status();
    EXPECT_GE(roots.verified, set.index) << "node " << id;
    EXPECT_EQ(roots.mismatches, 0U);
    EXPECT_FALSE(roots.diverged);
  }
}

// A single-node cluster. The test controls its disk and clock.
class SingleReplica {
 public:
  explicit SingleReplica(std::uint64_t entries) : now(std::chrono::seconds(1)) {
    Genesis genesis;
    genesis.configuration.members.push_back({NodeId(1), raft::MemberRole::kVoter, {1}, "node1"});
    Bytes payload;
    encode(genesis, payload);
    raft::Restored restored;
    restored.hard_state = {Term(1), NodeId(1), Index(entries)};
    restored.configuration = genesis.configuration;
    restored.entries.push_back(
        {Term(1), Index(1), raft::EntryKind::kGenesis, Slice::of(std::move(payload))});
    for (std::uint64_t i = 2; i <= entries; ++i) {
      restored.entries.push_back({Term(1), Index(i), raft::EntryKind::kNoop, Slice()});
    }
    options.raft.self = NodeId(1);
    replica = std::make_unique<Replica>(options, std::move(restored), state, 1, now);
  }

  Output iterate() { return replica->end_iteration(now, 1); }
  void run_until_idle() {
    for (bool busy = true; busy;) {
      const Output out = iterate();
      if (!out.persist.empty()) replica->persisted(now, out.persist.back().sequence);
      busy = replica->apply(now) || !out.persist.empty();
    }
  }

  Options options;
  kv::MapTable table;
  kv::StateMachine state{table};
  Instant now;
  std::unique_ptr<Replica> replica;
};

TEST(Replica, CheckpointAheadOfReportedAppliedIndex) {
  SingleReplica node(9);
  static_cast<void>(node.iterate());
  ASSERT_TRUE(node.replica->apply(node.now));
  const Index checkpoint_index = node.state.applied();
  node.replica->checkpointed(node.now, checkpoint_index);
  EXPECT_GE(node.replica->core().status().applied, checkpoint_index);
}

// A node whose state is seconds behind must not become leader or count toward a quorum.
TEST(Replica, AppliesLargeBacklogBeforeHandlingMessages) {
  constexpr std::uint64_t kEntries = 30'000;
  SingleReplica node(kEntries);
  static_cast<void>(node.iterate());
  ASSERT_TRUE(node.replica->apply(node.now));
  EXPECT_GT(node.state.applied(), Index(kEntries - 5000));
  node.run_until_idle();
  EXPECT_EQ(node.state.applied(), node.replica->core().commit_index());
}

TEST(Replica, CommittedWriteDoesNotTimeOut) {
  SingleReplica node(1);
  while (!node.replica->is_leader()) {
    node.now += std::chrono::milliseconds(10);
    node.run_until_idle();
  }
  RequestBatch batch;
  const std::vector<BytesView> args = {"SET", "k", "v"};
  ASSERT_TRUE(kv::encode_request(args, {}, batch.begin()));
  batch.commit(1, 1, Mode::kWrite);
  node.replica->submit(node.now, batch);
  const Output proposed = node.iterate();
  ASSERT_FALSE(proposed.persist.empty());

  node.now += 2 * node.options.request_timeout;
  node.replica->persisted(node.now, proposed.persist.back().sequence);
  EXPECT_TRUE(node.iterate().completions.empty());
  ASSERT_TRUE(node.replica->apply(node.now));
  const Output completed = node.iterate();
  ASSERT_EQ(completed.completions.size(), 1U);
  EXPECT_EQ(completed.completions.front().outcome, Outcome::kReplied);
}

}  // namespace
}  // namespace kvcluster::replica
