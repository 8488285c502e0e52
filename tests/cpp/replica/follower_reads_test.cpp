// A follower serves linearizable reads from its own state, at a read index from the leader.
#include <gtest/gtest.h>

#include "kv/codec/request_format.hpp"
#include "kv/commands/acl/user_commands.hpp"
#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

class FollowerReadsTest : public testing::Test {
 protected:
  FollowerReadsTest() {
    cluster.call(leader, {"SET", "k", "old"});
    cluster.run_ms(100);
  }

  std::uint64_t start(const std::vector<std::string>& args, std::uint64_t connection = 1) {
    const std::uint64_t id = cluster.submit(follower, args, connection);
    cluster.iterate(follower);
    cluster.run_ms(1);
    return id;
  }
  bool is_pending(std::uint64_t id) { return !cluster.completions.contains(id); }
  kv::Reply reply_to(std::uint64_t id) { return cluster.finish(follower, id).reply; }
  // Diverts the leader's read indices to `intercepted`.
  void intercept() {
    cluster.should_drop = [this](const PeerMessage& message) {
      const auto* reply = std::get_if<ReadIndexReply>(&message);
      if (reply != nullptr) intercepted.push_back(*reply);
      return reply != nullptr;
    };
  }
  void stop_intercepting() {
    cluster.should_drop = [](const PeerMessage&) { return false; };
  }
  void deliver_first_index() {
    ASSERT_TRUE(cluster.at(follower).receive(cluster.now(), NodeId(leader), intercepted.at(0)));
    cluster.iterate(follower);
  }

  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  const std::uint64_t follower = cluster.other_than(leader);
  std::vector<ReadIndexReply> intercepted;
};

TEST(FollowerCatchUp, WorksWithoutForwarding) {
  ReplicaCluster cluster(3, /*forward=*/false);
  const std::uint64_t leader = cluster.wait_for_leader();
  const std::uint64_t follower = cluster.other_than(leader);
  const Index written = cluster.call(leader, {"SET", "k", "v"}).index;
  Bytes request;
  kv::encode_applied_index(request);
  const auto id = cluster.submit_encoded(follower, request, RequestBatch::Mode::kRead);
  EXPECT_EQ(cluster.finish(follower, id).outcome, Completion::Outcome::kReplied);
  EXPECT_GE(cluster.state(follower).applied(), written);
  EXPECT_EQ(cluster.call(follower, {"GET", "k"}).outcome, Completion::Outcome::kNotLeader);
}

// The follower must have the changed user by the time that its client repeats the command.
TEST_F(FollowerReadsTest, RefusedWriteIsAnsweredOnlyAfterFollowerAppliesIt) {
  Bytes request;
  kv::encode(kv::AclCheck{.user = "nobody", .revision = Index(1)}, request);
  ASSERT_TRUE(kv::encode_request(std::vector<BytesView>{"SET", "k", "new"}, {}, request));
  bool leader_replied = false;
  cluster.should_drop = [&](const PeerMessage& message) {
    leader_replied |= std::holds_alternative<ForwardReply>(message);
    return false;
  };
  const auto id = cluster.submit_encoded(follower, request, RequestBatch::Mode::kWrite);
  EXPECT_EQ(reply_to(id), kv::Users::changed_error());
  EXPECT_FALSE(leader_replied);
  EXPECT_EQ(cluster.call(follower, {"GET", "k"}).reply, bulk("old"));
}

// Otherwise a subscriber could receive a message from between a revocation and a new grant.
TEST(Applying, StopsAfterChangeToUsers) {
  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  cluster.run_ms(100);
  const Index before = cluster.state(leader).applied();
  std::vector<raft::Message> acknowledgements;
  cluster.should_drop = [&](const PeerMessage& message) {
    const auto* const sent = std::get_if<raft::Message>(&message);
    if (sent == nullptr || sent->to != NodeId(leader)) return false;
    acknowledgements.push_back(*sent);
    return true;
  };
  Bytes change;
  kv::encode_acl_setuser("default", std::vector<Bytes>{"resetchannels"}, change);
  cluster.submit_encoded(leader, change, RequestBatch::Mode::kWrite);
  cluster.submit(leader, {"PUBLISH", "channel", "message"});
  cluster.iterate(leader);
  cluster.run_ms(10);
  Replica& replica = cluster.at(leader);
  for (const raft::Message& message : acknowledgements)
    ASSERT_TRUE(replica.receive(cluster.now(), message.from, message));
  ASSERT_EQ(replica.core().commit_index(), before.plus(2));
  EXPECT_TRUE(replica.apply(cluster.now()));
  EXPECT_EQ(cluster.state(leader).applied(), before.plus(1));
}

// No time passes, so the follower cannot learn of the commit from a timer of the leader.
TEST(FollowerRead, TakesOneRoundTripIfTwoNodesAreAQuorum) {
  for (const auto& [voters, expected_hops] : {std::pair(3U, 2), std::pair(5U, 4)}) {
    ReplicaCluster cluster(voters);
    const std::uint64_t leader = cluster.wait_for_leader();
    const std::uint64_t follower = cluster.other_than(leader);
    cluster.run_ms(100);
    const auto hops = [&](std::uint64_t node, std::uint64_t id) {
      cluster.iterate(node);
      int count = 0;
      for (; count < 10 && !cluster.completions.contains(id); ++count)
        cluster.run_hop(Duration::zero());
      return count;
    };
    ASSERT_EQ(hops(leader, cluster.submit(leader, {"SET", "k", "new"})), 2);
    ASSERT_LT(cluster.state(follower).applied(), cluster.state(leader).applied());
    const auto read = cluster.submit(follower, {"GET", "k"});
    EXPECT_EQ(hops(follower, read), expected_hops);
    EXPECT_EQ(cluster.completions.at(read).reply, bulk("new"));
  }
}

TEST_F(FollowerReadsTest, OneIndexServesAllReadsOfAnIteration) {
  intercept();
  const auto first = cluster.submit(follower, {"GET", "k"}, 1);
  const auto second = start({"GET", "k"}, 2);
  EXPECT_EQ(intercepted.size(), 1U);
  deliver_first_index();
  EXPECT_EQ(cluster.completions.at(first).reply, bulk("old"));
  EXPECT_EQ(cluster.completions.at(second).reply, bulk("old"));
}

TEST_F(FollowerReadsTest, IndexDoesNotServeLaterRead) {
  intercept();
  const auto early = start({"GET", "k"}, 1);
  const auto late = start({"GET", "k"}, 2);
  deliver_first_index();
  deliver_first_index();
  EXPECT_FALSE(is_pending(early));
  EXPECT_TRUE(is_pending(late));
}

TEST_F(FollowerReadsTest, IgnoresIndexFromBeforeRestart) {
  intercept();
  start({"GET", "k"});
  cluster.crash(follower);
  cluster.start(follower);
  cluster.run_ms(100);
  const auto read = start({"GET", "k"});
  deliver_first_index();
  EXPECT_TRUE(is_pending(read));
}

TEST_F(FollowerReadsTest, ResendsUnansweredRequest) {
  intercept();
  const auto read = start({"GET", "k"});
  stop_intercepting();
  EXPECT_EQ(reply_to(read), bulk("old"));
}

TEST_F(FollowerReadsTest, LaggingFollowerWaitsForTheIndex) {
  cluster.hold_apply(follower);
  EXPECT_EQ(cluster.call(follower, {"SET", "k", "new"}).reply, kv::Reply::ok());
  const auto read = start({"GET", "k"});
  cluster.run_ms(100);
  EXPECT_TRUE(is_pending(read));
  cluster.release_apply(follower);
  EXPECT_EQ(reply_to(read), bulk("new"));
}

TEST_F(FollowerReadsTest, StalledFollowerDoesNotReviveExpiredKey) {
  cluster.call(leader, {"PEXPIRE", "k", "100"});
  cluster.hold_apply(follower);
  cluster.run_ms(200);
  ASSERT_EQ(cluster.call(leader, {"GET", "k"}).reply, kv::Reply::nil());
  EXPECT_EQ(cluster.call(follower, {"GET", "k"}).outcome, Completion::Outcome::kRefused);
}

TEST_F(FollowerReadsTest, ReadRunsJustBeforeNextWriteOfItsConnection) {
  intercept();
  const auto read = start({"GET", "k"});
  EXPECT_EQ(reply_to(start({"SET", "k", "other"}, 2)), kv::Reply::ok());
  EXPECT_TRUE(is_pending(read));
  EXPECT_EQ(reply_to(start({"DEL", "k"})), kv::Reply::integer(1));
  EXPECT_EQ(reply_to(read), bulk("other"));
}

TEST_F(FollowerReadsTest, PipelineContinuesWhenFollowerBecomesLeader) {
  intercept();
  const auto before = start({"GET", "k"});
  start({"SET", "k", "new"});
  const auto after = start({"GET", "k"});
  cluster.make_leader(follower);
  EXPECT_EQ(reply_to(before), bulk("old"));
  EXPECT_EQ(reply_to(after), bulk("new"));
  EXPECT_EQ(cluster.at(follower).pending_requests(), 0U);
}

TEST_F(FollowerReadsTest, PipelineWaitsForALeaderOnlyOnce) {
  cluster.isolate(follower);
  cluster.run_ms(1000);  // writes that are forwarded before this wait for their outcome instead
  for (int i = 0; i < 100; ++i) {
    start({"GET", "n"});
    start({"INCR", "n"});
  }
  cluster.run_ms(1500);
  EXPECT_EQ(cluster.at(follower).pending_requests(), 0U);
}

TEST_F(FollowerReadsTest, ReportsLagBeforeReadsTimeOut) {
  cluster.hold_apply(follower);
  cluster.call(leader, {"SET", "k", "new"});
  EXPECT_FALSE(cluster.at(follower).is_lagging());
  cluster.run_ms(3000);
  EXPECT_TRUE(cluster.at(follower).is_lagging());
  cluster.release_apply(follower);
  cluster.run_ms(100);
  EXPECT_FALSE(cluster.at(follower).is_lagging());
}

TEST_F(FollowerReadsTest, LargeResultOfWriteIsComputedLocally) {
  const std::string value(2 * kMaxForwardedReplyBytes, 'x');
  cluster.call(leader, {"SET", "k", value});
  cluster.should_drop = [](const PeerMessage& message) {
    EXPECT_FALSE(std::holds_alternative<ForwardReply>(message));
    return false;
  };
  EXPECT_EQ(cluster.call(follower, {"GETDEL", "k"}).reply, bulk(value));
}

TEST_F(FollowerReadsTest, ReadRefreshesDurableIndices) {
  cluster.hold_disk(6 - leader - follower);
  const Index write = cluster.call(follower, {"SET", "k", "new"}).index;
  cluster.call(follower, {"GET", "k"});
  const DurableIndices durable = cluster.at(follower).durable_indices();
  EXPECT_EQ(durable.leader, write);
  EXPECT_EQ(std::ranges::count(durable.followers, write), 1);
}

TEST(LaggingFollower, WriteStallDoesNotExtendReadsDuringSnapshot) {
  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  const std::uint64_t follower = cluster.other_than(leader);
  cluster.hold_apply(follower);
  cluster.call(leader, {"SET", "k", "v"});
  const Term term = cluster.at(leader).core().term();
  raft::InstallSnapshot chunk;
  chunk.last = {term, Index(100)};
  ASSERT_TRUE(cluster.at(follower).receive(
      cluster.now(), NodeId(leader), raft::Message{NodeId(leader), NodeId(follower), term, chunk}));

  cluster.writes_must_wait = true;
  const auto read = cluster.submit(follower, {"GET", "k"});
  cluster.iterate(follower);
  cluster.run_ms(Options{}.request_timeout / std::chrono::milliseconds(1) + 100);
  ASSERT_TRUE(cluster.completions.contains(read));
  EXPECT_EQ(cluster.completions.at(read).outcome, Completion::Outcome::kRefused);
}

TEST(BriefRead, WaitsForOneElectionInAllWhetherTheNodeLagsOrHasNoLeader) {
  ReplicaCluster cluster;
  cluster.make_leader(1);
  const auto has_failed_after_ms = [&](std::int64_t ms) {
    const std::uint64_t id = cluster.submit(2, {"GET", "k"});
    cluster.mark_last_brief(2);
    cluster.iterate(2);
    cluster.run_ms(ms);
    return cluster.completions.contains(id) &&
           cluster.completions[id].outcome != Completion::Outcome::kReplied;
  };
  cluster.hold_apply(2);
  cluster.call(1, {"SET", "k", "v"});
  EXPECT_FALSE(has_failed_after_ms(500));
  EXPECT_TRUE(has_failed_after_ms(700));
  cluster.isolate(2);
  cluster.run_ms(1000);
  EXPECT_TRUE(has_failed_after_ms(0));
}

TEST(BriefRead, ConnectionWaitsOnlyOnceForTheSameLag) {
  ReplicaCluster cluster;
  cluster.make_leader(1);
  const auto ends_within_ms = [&](std::int64_t ms, std::uint64_t connection) {
    const std::uint64_t id = cluster.submit(2, {"GET", "k"}, connection);
    cluster.mark_last_brief(2);
    cluster.iterate(2);
    cluster.run_ms(ms);
    return cluster.completions.contains(id);
  };
  cluster.hold_apply(2);
  cluster.call(1, {"SET", "k", "v"});
  EXPECT_TRUE(ends_within_ms(700, 1));
  EXPECT_TRUE(ends_within_ms(0, 1));
  EXPECT_TRUE(ends_within_ms(0, 1));
  EXPECT_FALSE(ends_within_ms(100, 2));

  cluster.release_apply(2);
  cluster.run_ms(100);
  cluster.hold_apply(2);
  cluster.call(1, {"SET", "k", "w"});
  EXPECT_FALSE(ends_within_ms(500, 1));
}

}  // namespace
}  // namespace kvcluster::replica
