// Requests that need a dry run: batching, order, leader changes and timeouts.
#include "replica/writes/dry_run_queue.hpp"

#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

class DryRunQueueTest : public ::testing::Test {
 protected:
  static constexpr const char* kDouble = "return redis.call('INCRBY', 'n', redis.call('GET', 'n'))";

  // Appends SET n 1, which cannot commit until release_disks().
  void block_log() {
    for (const std::uint64_t id : {1U, 2U, 3U}) {
      if (id != leader) cluster.hold_disk(id);
    }
    cluster.submit(leader, {"SET", "n", "1"}, 9);
    cluster.iterate(leader);
  }
  void release_disks() {
    for (const std::uint64_t id : {1U, 2U, 3U}) cluster.release_disk(id);
  }

  ReplicaCluster cluster;
  std::uint64_t leader = cluster.wait_for_leader();
  std::uint64_t follower = cluster.other_than(leader);
};

TEST_F(DryRunQueueTest, WritesWaitForCommitAndStayOrdered) {
  block_log();
  const Index last = cluster.at(leader).core().last_index();
  const auto first = cluster.submit(leader, {"EVAL", kDouble, "0"});
  const auto read = cluster.submit(leader, {"GET", "n"});
  cluster.submit(leader, {"INCR", "n"});
  const auto second = cluster.submit(leader, {"EVAL", kDouble, "0"});
  const auto unrelated_read = cluster.submit(leader, {"GET", "n"}, 2);
  EXPECT_EQ(cluster.finish(leader, unrelated_read).reply, kv::Reply::nil());
  EXPECT_EQ(cluster.at(leader).core().last_index(), last);

  release_disks();
  EXPECT_EQ(cluster.finish(leader, second).reply, kv::Reply::integer(6));
  EXPECT_EQ(cluster.finish(leader, first).reply, kv::Reply::integer(2));
  EXPECT_EQ(cluster.finish(leader, read).reply, bulk("2"));
  cluster.run_ms(100);
  cluster.expect_equal_states();
}

TEST_F(DryRunQueueTest, WriteStallHoldsNewWritesButNotReads) {
  block_log();
  cluster.writes_must_wait = true;
  const auto local = cluster.submit(leader, {"INCR", "n"}, 2);
  cluster.iterate(leader);
  const auto forwarded = cluster.submit(follower, {"INCR", "n"}, 2);
  cluster.iterate(follower);
  release_disks();
  cluster.run_ms(20'000);  // several request timeouts
  for (const std::uint64_t node : {leader, follower}) {
    EXPECT_EQ(cluster.call(node, {"GET", "n"}).reply, bulk("1"));
  }
  cluster.writes_must_wait = false;
  EXPECT_EQ(cluster.finish(leader, local).reply, kv::Reply::integer(2));
  EXPECT_EQ(cluster.finish(follower, forwarded).reply, kv::Reply::integer(3));
}

TEST_F(DryRunQueueTest, RejectedReadStillPrecedesLaterWrite) {
  cluster.max_pending_reads = 1;
  cluster.crash(leader);
  cluster.start(leader);
  cluster.make_leader(leader);
  block_log();
  cluster.submit(leader, {"GET", "n"}, 2);
  cluster.iterate(leader);
  const auto read = cluster.submit(leader, {"GET", "n"});
  cluster.submit(leader, {"EVAL", kDouble, "0"});
  cluster.iterate(leader);
  release_disks();
  EXPECT_EQ(cluster.finish(leader, read).reply, bulk("1"));
}

TEST_F(DryRunQueueTest, AbortedWritesAreNotVisible) {
  cluster.at(leader).set_limits({.max_memory_bytes = 1U << 20U});
  cluster.submit(leader, {"SET", "n", "1"});
  const auto aborted = cluster.submit(
      leader, {"EVAL", "for i = 1, 1e5 do redis.call('MSET', 'n', i, i, i) end", "0"});
  const auto next = cluster.submit(leader, {"EVAL", kDouble, "0"});
  EXPECT_EQ(cluster.finish(leader, next).reply, kv::Reply::integer(2));
  EXPECT_TRUE(cluster.completions.at(aborted).reply.is_error());
  EXPECT_EQ(cluster.state(leader).key_count(), 1U);
}

TEST_F(DryRunQueueTest, ScriptAndAbortAgreeInEitherOrder) {
  block_log();
  const auto script = cluster.submit(leader, {"KV.ONCE", "a", "1", "EVAL", kDouble, "0"}, 1);
  const auto early_abort = cluster.submit(leader, {"KV.ONCE", "b", "1", "ABORT"}, 2);
  cluster.iterate(leader);
  const auto late_abort = cluster.submit(follower, {"KV.ONCE", "a", "1", "ABORT"}, 3);
  const auto late_script = cluster.submit(follower, {"KV.ONCE", "b", "1", "EVAL", kDouble, "0"}, 4);
  cluster.run_ms(10);

  release_disks();
  EXPECT_EQ(cluster.finish(leader, script).reply, kv::Reply::integer(2));
  EXPECT_EQ(cluster.finish(follower, late_abort).reply, kv::Reply::integer(2));
  EXPECT_EQ(cluster.finish(leader, early_abort).reply, kv::Reply::nil_array());
  EXPECT_EQ(cluster.finish(follower, late_script).reply, kv::Reply::nil_array());
  EXPECT_EQ(cluster.call(leader, {"GET", "n"}).reply, bulk("2"));
  cluster.run_ms(100);
  cluster.expect_equal_states();
}

TEST_F(DryRunQueueTest, AbortSurvivesFailover) {
  EXPECT_EQ(cluster.call(follower, {"KV.ONCE", "a", "1", "ABORT"}).reply, kv::Reply::nil_array());
  cluster.crash(leader);
  const std::uint64_t next = cluster.wait_for_leader();
  EXPECT_EQ(cluster.call(next, {"KV.ONCE", "a", "1", "INCR", "n"}).reply, kv::Reply::nil_array());
  EXPECT_EQ(cluster.state(next).key_count(), 0U);
}

TEST_F(DryRunQueueTest, WaitingRequestMovesToNewLeader) {
  block_log();
  const auto script = cluster.submit(leader, {"EVAL", kDouble, "0"});
  cluster.iterate(leader);
  cluster.at(leader).transfer_leadership(cluster.now(), NodeId(follower));
  release_disks();
  EXPECT_EQ(cluster.finish(leader, script).reply, kv::Reply::integer(2));
  EXPECT_TRUE(cluster.at(follower).is_leader());
}

TEST_F(DryRunQueueTest, ForwardedRequestRunsOnceAfterLinkReset) {
  block_log();
  const auto script = cluster.submit(follower, {"EVAL", kDouble, "0"});
  cluster.iterate(follower);
  cluster.run_ms(10);
  cluster.reset_link(leader, follower);
  cluster.run_ms(100);
  release_disks();
  EXPECT_EQ(cluster.finish(follower, script).reply, kv::Reply::integer(2));
  EXPECT_EQ(cluster.call(leader, {"GET", "n"}).reply, bulk("2"));
}

TEST_F(DryRunQueueTest, TimedOutRequestIsNeverApplied) {
  block_log();
  EXPECT_EQ(cluster.call(leader, {"EVAL", kDouble, "0"}).outcome, Completion::Outcome::kRefused);
  release_disks();
  cluster.run_ms(1000);
  EXPECT_EQ(cluster.call(leader, {"GET", "n"}).reply, bulk("1"));
}

TEST_F(DryRunQueueTest, LongRequestsDoNotStarveExpiryOrTimeouts) {
  cluster.call(leader, {"SET", "k", "v", "PX", "3000"});
  const auto read =
      cluster.submit(leader, {"GET", "k"}, 2, RequestBatch::Mode::kLocalRead, Index(1000));
  for (int i = 0; i < 50; ++i) {
    for (const NodeId peer : cluster.at(leader).peers_awaiting_heartbeats()) {
      ASSERT_TRUE(cluster.at(peer.value()).receive(cluster.now(), NodeId(leader), Busy{}));
    }
    cluster.advance_clock_ms(1500);
    cluster.at(leader).resumed(cluster.now(), std::chrono::milliseconds(1500));
    cluster.run_ms(20);
  }
  EXPECT_EQ(cluster.state(leader).key_count(), 0U);
  EXPECT_TRUE(cluster.completions.contains(read));
}

TEST(DryRunQueue, WritesOfUnknownConnectionsAreNotOvertakenByTheirNode) {
  const auto write = [](std::uint64_t id, std::uint64_t node, std::uint64_t connection) {
    return QueuedWrite{{NodeId(node), id, connection}, Slice::copy_of("write"), {}};
  };
  DryRunQueue queue;
  EXPECT_TRUE(
      queue.admit({write(1, 2, 0), write(2, 2, 7), write(3, 3, 7)}, /*is_stalled=*/true).empty());
  queue.move_to_back({queue.front().origin.connection_key()});
  for (const std::uint64_t id : {3U, 1U, 2U}) EXPECT_EQ(queue.pop().origin.id, id);
}

TEST(ExecutionTime, IncludesTheDryRunOnTheLeader) {
  ReplicaCluster cluster(3);
  const auto leader = cluster.wait_for_leader();
  const auto follower = cluster.other_than(leader);
  cluster.clock_steps = {{leader, Duration(100)}, {follower, Duration(1)}};
  const auto time = [&](std::uint64_t node, const std::vector<std::string>& command) {
    return cluster.call(node, command).execution_time.count();
  };
  EXPECT_EQ(time(leader, {"SET", "k", "v"}), 100);
  EXPECT_EQ(time(leader, {"EVAL", "return 1", "0"}), 200);
  EXPECT_EQ(time(follower, {"GET", "k"}), 1);
  // The follower computes a large reply itself.
  EXPECT_EQ(time(follower, {"EVAL", "return ('x'):rep(9999)", "0"}), 101);
  cluster.hold_apply(follower);
  EXPECT_EQ(time(follower, {"EVAL", "return 1", "0"}), 200);
}

}  // namespace
}  // namespace kvcluster::replica
