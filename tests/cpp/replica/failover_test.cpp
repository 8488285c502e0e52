// Command outcomes when the leader crashes, is partitioned or transfers leadership.
#include <gtest/gtest.h>

#include "replica/context/outbox.hpp"
#include "replica/replica.hpp"
#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

// Dissertation, 6.4: a deposed leader must not serve reads.
TEST(Failover, IsolatedLeaderServesNoReads) {
  ReplicaCluster cluster;
  const auto old_leader = cluster.wait_for_leader();
  cluster.call(old_leader, {"SET", "k", "old"});
  cluster.isolate(old_leader);
  const auto read = cluster.submit(old_leader, {"GET", "k"});
  cluster.iterate(old_leader);
  const auto new_leader = cluster.wait_for_leader();
  ASSERT_NE(new_leader, old_leader);
  cluster.call(new_leader, {"SET", "k", "new"});
  cluster.run_ms(2000);
  ASSERT_TRUE(cluster.completions.contains(read));
  EXPECT_EQ(cluster.completions[read].outcome, Outcome::kNoLeader);
}

TEST(Failover, CampaigningDoesNotProlongTheWaitOfARead) {
  ReplicaCluster cluster;
  cluster.isolate(1);
  const auto read = cluster.submit(1, {"GET", "k"});
  cluster.iterate(1);
  cluster.run_ms(590);  // Options::election_wait is 600 ms
  EXPECT_FALSE(cluster.completions.contains(read));
  cluster.run_ms(20);
  ASSERT_TRUE(cluster.completions.contains(read));
  EXPECT_EQ(cluster.completions[read].outcome, Outcome::kNoLeader);
}

TEST(Failover, LongRequestCausesNoElectionOrTimeout) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  const auto follower = cluster.other_than(leader);
  const Term term = cluster.at(leader).core().term();
  cluster.run_ms(100);
  // The write is appended everywhere, but neither durable nor committed, when the stall begins.
  const auto write = cluster.submit(follower, {"SET", "k", "v"});
  cluster.iterate(follower);
  cluster.deliver();
  cluster.deliver();
  for (std::uint32_t elapsed_ms = 25; elapsed_ms <= 10'000; elapsed_ms += 25) {
    cluster.advance_clock_ms(25);
    for (const NodeId peer : cluster.at(leader).peers_awaiting_heartbeats()) {
      ASSERT_TRUE(
          cluster.at(peer.value()).receive(cluster.now(), NodeId(leader), Busy{elapsed_ms}));
      cluster.iterate(peer.value());
    }
  }
  cluster.at(leader).resumed(cluster.now(), std::chrono::seconds(10));
  cluster.iterate(leader);
  EXPECT_EQ(cluster.finish(follower, write).reply, kv::Reply::ok());
  for (const std::uint64_t id : {1U, 2U, 3U}) {
    EXPECT_EQ(cluster.at(id).core().leader(), NodeId(leader));
    EXPECT_EQ(cluster.at(id).core().term(), term);
  }
  cluster.isolate(leader);
  cluster.run_ms(1000);
  EXPECT_FALSE(cluster.at(leader).is_leader());
}

TEST(Failover, WriteOnIsolatedLeaderIsUncertain) {
  ReplicaCluster cluster;
  const auto old_leader = cluster.wait_for_leader();
  cluster.isolate(old_leader);
  const auto write = cluster.submit(old_leader, {"SET", "k", "lost"});
  cluster.iterate(old_leader);
  cluster.run_ms(6000);
  ASSERT_TRUE(cluster.completions.contains(write));
  EXPECT_EQ(cluster.completions[write].outcome, Outcome::kUncertain);
  EXPECT_GT(cluster.completions[write].index, Index(0));
}

TEST(Failover, OverwrittenWriteIsRejectedWithoutProxying) {
  ReplicaCluster cluster(3, /*forward=*/false);
  const auto old_leader = cluster.wait_for_leader();
  cluster.isolate(old_leader);
  const auto write = cluster.submit(old_leader, {"SET", "k", "lost"});
  cluster.iterate(old_leader);
  const auto new_leader = cluster.wait_for_leader();
  cluster.call(new_leader, {"SET", "other", "1"});
  cluster.heal(old_leader);
  cluster.run_ms(1000);
  ASSERT_TRUE(cluster.completions.contains(write));
  EXPECT_EQ(cluster.completions[write].outcome, Outcome::kRefused);
  EXPECT_EQ(cluster.call(new_leader, {"GET", "k"}).reply, kv::Reply::nil());
}

// An isolated leader has appended one write, and a second one waits for its dry run.
class DeposedLeaderTest : public testing::Test {
 protected:
  DeposedLeaderTest() {
    cluster.client_waits[1] = ClientWait::kOutage;
    cluster.isolate(node);
    appended = append("a");
    unproposed = append("b");
    cluster.run_ms(2000);
  }
  std::uint64_t append(const std::string& text) {
    const auto id = cluster.submit(node, {"EVAL", "redis.call('APPEND', 'k', ARGV[1])", "0", text});
    cluster.iterate(node);
    return id;
  }

  ReplicaCluster cluster;
  const std::uint64_t node = cluster.wait_for_leader();
  std::uint64_t appended = 0;
  std::uint64_t unproposed = 0;
};

TEST_F(DeposedLeaderTest, ResendsWritesOnceAndInOrder) {
  cluster.hold_apply(node);
  cluster.heal(node);
  append("c");
  cluster.run_ms(400);
  cluster.release_apply(node);
  EXPECT_EQ(cluster.call(node, {"GET", "k"}).reply, bulk("abc"));
  EXPECT_EQ(cluster.completions.at(appended).outcome, Outcome::kReplied);
  EXPECT_EQ(cluster.completions.at(unproposed).outcome, Outcome::kReplied);
}

TEST_F(DeposedLeaderTest, DropsWritesOfClientThatHasHungUp) {
  cluster.client_waits[1] = ClientWait::kHungUp;
  cluster.heal(node);
  EXPECT_EQ(cluster.finish(node, appended).outcome, Outcome::kNoLeader);
  EXPECT_EQ(cluster.finish(node, unproposed).outcome, Outcome::kNoLeader);
  EXPECT_EQ(cluster.call(node, {"GET", "k"}).reply, kv::Reply::nil());
}

TEST_F(DeposedLeaderTest, WritesTimeOutOnTime) {
  const auto late = cluster.submit(node, {"SET", "k", "c"}, /*connection=*/2);
  cluster.iterate(node);
  cluster.run_ms(660);  // an election, and one check of the waiting clients
  EXPECT_EQ(cluster.completions.at(late).outcome, Outcome::kNoLeader);
  EXPECT_FALSE(cluster.completions.contains(unproposed));
  cluster.run_ms(2350);
  EXPECT_EQ(cluster.completions.at(appended).outcome, Outcome::kUncertain);
  cluster.run_ms(5600);
  EXPECT_EQ(cluster.completions.at(unproposed).outcome, Outcome::kNoLeader);
}

TEST(Failover, CommandWaitsForElection) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  cluster.crash(leader);
  const auto survivor = cluster.other_than(leader);
  EXPECT_EQ(cluster.call(survivor, {"SET", "k", "v"}).reply, kv::Reply::ok());
}

TEST(Failover, UnansweredReadTimesOutAcrossLeaders) {
  ReplicaCluster cluster(5);
  const std::uint64_t first = cluster.wait_for_leader();
  const std::uint64_t follower = cluster.other_than(first);
  cluster.should_drop = [&](const PeerMessage& message) {
    const auto* raft_message = std::get_if<raft::Message>(&message);
    const bool is_follower_campaign = raft_message != nullptr &&
                                      raft_message->from == NodeId(follower) &&
                                      std::holds_alternative<raft::RequestVote>(raft_message->body);
    // Keep the follower from becoming leader and serving the read locally.
    return std::holds_alternative<ReadIndexRequest>(message) || is_follower_campaign;
  };
  const auto read = cluster.submit(follower, {"GET", "k"});
  cluster.iterate(follower);
  const Instant begin = cluster.now();
  while (!cluster.completions.contains(read) && cluster.now() - begin < std::chrono::seconds(20)) {
    const std::uint64_t leader = cluster.wait_for_leader();
    cluster.isolate(leader);
    cluster.run_ms(600);
    cluster.heal(leader);
  }
  ASSERT_TRUE(cluster.completions.contains(read));
  EXPECT_EQ(cluster.completions[read].outcome, Outcome::kNoLeader);
  EXPECT_LT(cluster.now() - begin, std::chrono::seconds(7));
}

TEST(Failover, WriteFailsWithoutQuorum) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  cluster.crash(leader);
  const std::uint64_t second = cluster.other_than(leader);
  const std::uint64_t third = 6 - leader - second;
  cluster.crash(second);
  const Completion write = cluster.call(third, {"SET", "k", "v"});
  EXPECT_EQ(write.outcome, Outcome::kNoLeader);
  EXPECT_NE(cluster.at(third).diagnose(Instant::max()).message.find("no leader"),
            std::string::npos);
}

TEST(Failover, SessionRetryReturnsOriginalReply) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  EXPECT_EQ(cluster.call(leader, {"KV.ONCE", "alice", "1", "INCR", "n"}).reply,
            kv::Reply::integer(1));
  cluster.crash(leader);
  const auto next = cluster.wait_for_leader();
  EXPECT_EQ(cluster.call(next, {"KV.ONCE", "alice", "1", "INCR", "n"}).reply,
            kv::Reply::integer(1));
  EXPECT_EQ(cluster.call(next, {"GET", "n"}).reply, bulk("1"));
  cluster.start(leader);
  cluster.run_ms(500);
  cluster.expect_equal_states();
}

TEST(Failover, AckedWritesSurviveFullRestart) {
  ReplicaCluster cluster;
  auto leader = cluster.wait_for_leader();
  for (int i = 0; i < 20; ++i) {
    cluster.call(leader, {"SET", "k" + std::to_string(i), std::to_string(i)});
  }
  for (const std::uint64_t id : {1U, 2U, 3U}) cluster.crash(id);
  for (const std::uint64_t id : {1U, 2U, 3U}) cluster.start(id);
  leader = cluster.wait_for_leader();
  for (int i = 0; i < 20; ++i) {
    EXPECT_EQ(cluster.call(leader, {"GET", "k" + std::to_string(i)}).reply,
              bulk(std::to_string(i)));
  }
  cluster.run_ms(200);
  cluster.expect_equal_states();
}

// The connection stays open, so the follower receives no disconnect event.
TEST(Failover, WriteToUnresponsiveLeaderIsRetried) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  const auto follower = cluster.other_than(leader);
  cluster.isolate(leader);
  const auto write = cluster.submit(follower, {"SET", "k", "v"});
  const auto read = cluster.submit(follower, {"GET", "k"}, 2);
  cluster.iterate(follower);
  cluster.run_ms(1200);
  ASSERT_TRUE(cluster.completions.contains(write));
  EXPECT_EQ(cluster.completions[write].reply, kv::Reply::ok());
  ASSERT_TRUE(cluster.completions.contains(read));
  EXPECT_EQ(cluster.completions[read].outcome, Outcome::kReplied);
}

// The old leader still reports the outcome of commands forwarded to it before the transfer.
TEST(Failover, WriteCompletesDuringTransfer) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  const auto follower = cluster.other_than(leader);
  const auto write = cluster.submit(follower, {"SET", "k", "v"});
  cluster.iterate(follower);
  cluster.at(leader).transfer_leadership(cluster.now(), kNoNode);
  EXPECT_EQ(cluster.finish(follower, write).reply, kv::Reply::ok());
}

// Forward IDs must not be reused after a restart. Otherwise a late reply to an old command would be
// matched to a new one.
TEST(Failover, RestartedFollowerIgnoresStaleReply) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  const auto follower = cluster.other_than(leader);
  const std::uint64_t third = 6 - leader - follower;
  cluster.crash(third);
  cluster.submit(follower, {"SET", "before", "1"});
  cluster.iterate(follower);
  cluster.hold_disk(leader);  // delays the reply
  cluster.run_ms(1);
  cluster.crash(follower);
  cluster.start(follower);
  cluster.run_ms(100);  // lets the follower rediscover the leader
  const auto write = cluster.submit(follower, {"INCR", "after"});
  cluster.iterate(follower);
  cluster.run_ms(1);
  cluster.release_disk(leader);
  EXPECT_EQ(cluster.finish(follower, write).reply, kv::Reply::integer(1));
}

// A follower has been cut off for a second, and its client waits through outages.
class OutageTest : public testing::Test {
 protected:
  OutageTest() {
    cluster.client_waits[1] = ClientWait::kOutage;
    cluster.isolate(node);
    cluster.run_ms(1000);
  }
  std::uint64_t send(const std::vector<std::string>& command, std::uint64_t connection = 1) {
    const auto id = cluster.submit(node, command, connection);
    cluster.iterate(node);
    return id;
  }
  kv::Reply value_after_healing() {
    cluster.heal(node);
    cluster.run_ms(1000);
    return cluster.finish(node, send({"GET", "k"}, /*connection=*/9)).reply;
  }

  ReplicaCluster cluster;
  const std::uint64_t node = cluster.other_than(cluster.wait_for_leader());
};

TEST_F(OutageTest, PipelineWaitsAndKeepsItsOrder) {
  send({"APPEND", "k", "a"});
  const auto read = send({"GET", "k"});
  cluster.run_ms(4000);
  send({"APPEND", "k", "b"});
  EXPECT_TRUE(cluster.completions.empty());
  EXPECT_EQ(value_after_healing(), bulk("ab"));
  EXPECT_EQ(cluster.completions.at(read).reply, bulk("a"));
}

TEST_F(OutageTest, OtherClientWaitsOnlyForAnElection) {
  send({"SET", "k", "v"});
  cluster.run_ms(1000);
  const auto requests = {send({"SET", "k", "w"}, 2), send({"GET", "k"}, 3)};
  cluster.run_ms(660);
  for (const auto id : requests) EXPECT_EQ(cluster.completions.at(id).outcome, Outcome::kNoLeader);
  EXPECT_EQ(value_after_healing(), bulk("v"));
}

TEST_F(OutageTest, CommandsFailAtOnceInALongOutage) {
  cluster.run_ms(8000);
  std::vector requests = {send({"GET", "k"}), send({"SET", "k", "v"})};
  cluster.run_ms(1000);
  EXPECT_TRUE(cluster.completions.empty());
  cluster.run_ms(400);
  requests.insert(requests.end(), {send({"GET", "k"}), send({"SET", "k", "v"})});
  for (const auto id : requests) EXPECT_EQ(cluster.completions.at(id).outcome, Outcome::kNoLeader);
  EXPECT_EQ(value_after_healing(), kv::Reply::nil());

  cluster.isolate(node);  // the next outage has the full wait again
  cluster.run_ms(1000);
  send({"SET", "k", "v"});
  cluster.run_ms(2000);
  EXPECT_EQ(value_after_healing(), bulk("v"));
}

// The same fault may have delayed the write before it reached the node.
TEST_F(OutageTest, HangUpDropsARecentWriteAfterAnAbsence) {
  cluster.client_waits[1] = ClientWait::kHungUp;
  send({"SET", "k", "v"});
  cluster.run_ms(300);
  EXPECT_EQ(value_after_healing(), kv::Reply::nil());
}

TEST_F(OutageTest, HangUpDropsAnOverdueWriteWithTheRestOfItsPipeline) {
  send({"SET", "k", "overdue"});
  cluster.run_ms(1000);
  for (int i = 0; i < 100; ++i) send({"GETSET", "k", "recent"});  // exceeds the window
  cluster.client_waits[1] = ClientWait::kHungUp;
  EXPECT_EQ(value_after_healing(), kv::Reply::nil());
  EXPECT_EQ(cluster.call(node, {"SET", "k", "unread"}).outcome, Outcome::kNoLeader);
  EXPECT_EQ(cluster.at(node).pending_requests(), 0U);
}

TEST_F(OutageTest, HangUpDropsTheWritesBehindAnOverdueRead) {
  send({"GET", "k"});
  cluster.run_ms(1000);
  cluster.client_waits[1] = ClientWait::kHungUp;
  cluster.run_ms(60);
  send({"SET", "k", "v"});
  EXPECT_EQ(value_after_healing(), kv::Reply::nil());
}

TEST(Failover, WriteOutlastsAnElectionAfterAHangUp) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  const auto follower = cluster.other_than(leader);
  cluster.run_ms(1000);  // the start counts as the end of an outage
  cluster.client_waits[1] = ClientWait::kHungUp;
  cluster.isolate(leader);
  EXPECT_EQ(cluster.call(follower, {"SET", "k", "v"}).reply, kv::Reply::ok());
}

TEST(Failover, LostWriteIsResentOnlyWhileItsClientWaits) {
  for (const ClientWait wait : {ClientWait::kOutage, ClientWait::kHungUp}) {
    ReplicaCluster cluster;
    const auto leader = cluster.wait_for_leader();
    const auto follower = cluster.other_than(leader);
    cluster.client_waits[1] = wait;
    cluster.isolate(follower);
    const auto write = cluster.submit(follower, {"INCR", "n"});
    cluster.iterate(follower);
    cluster.run_ms(2000);
    cluster.heal(follower);
    cluster.reset_link(leader, follower);
    EXPECT_EQ(cluster.finish(follower, write).outcome,
              wait == ClientWait::kOutage ? Outcome::kReplied : Outcome::kNoLeader);
  }
}

// Only the writes whose input waited through the outage are dropped, however late they are parsed.
TEST(Failover, HangUpDropsTheHeldWritesThatWereThrottledInAnOutage) {
  for (const bool was_throttled : {false, true}) {
    ReplicaCluster cluster;
    const auto follower = cluster.other_than(cluster.wait_for_leader());
    cluster.isolate(follower);
    const Instant isolated_at = cluster.now();
    cluster.run_ms(1000);
    cluster.heal(follower);
    cluster.run_ms(200);
    std::vector<std::uint64_t> writes;
    for (int i = 0; i < 100; ++i) {  // the window holds most of them back
      writes.push_back(cluster.submit(follower, {"GETSET", "k", "v"}));
      if (was_throttled) cluster.mark_last_throttled(follower, isolated_at);
    }
    cluster.iterate(follower);
    cluster.client_waits[1] = ClientWait::kHungUp;
    EXPECT_EQ(cluster.finish(follower, writes.front()).outcome, Outcome::kReplied);
    EXPECT_EQ(cluster.finish(follower, writes.back()).outcome,
              was_throttled ? Outcome::kNoLeader : Outcome::kReplied);
  }
}

TEST(Failover, HangUpDropsTheWritesBehindOneThatOutlastedAnOutage) {
  ReplicaCluster cluster;
  const auto follower = cluster.other_than(cluster.wait_for_leader());
  const auto write = cluster.submit(follower, {"INCR", "n"});
  cluster.iterate(follower);
  cluster.deliver();
  cluster.isolate(follower);
  cluster.client_waits[1] = ClientWait::kHungUp;
  cluster.run_ms(2000);
  cluster.heal(follower);
  EXPECT_EQ(cluster.finish(follower, write).outcome, Outcome::kReplied);
  EXPECT_EQ(cluster.call(follower, {"INCR", "n"}).outcome, Outcome::kNoLeader);
}

}  // namespace
}  // namespace kvcluster::replica
