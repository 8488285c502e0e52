// Pipelined commands on one connection must behave as if they were executed sequentially.
#include <gtest/gtest.h>

#include "kv/commands/encode_request.hpp"
#include "replica/context/outbox.hpp"
#include "replica/replica.hpp"
#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

TEST(Order, PipelineOnLeader) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  const auto before = cluster.submit(leader, {"GET", "k"});
  const auto first = cluster.submit(leader, {"SET", "k", "1"});
  const auto between = cluster.submit(leader, {"GET", "k"});
  const auto second = cluster.submit(leader, {"SET", "k", "2"});
  const auto after = cluster.submit(leader, {"GET", "k"});
  cluster.finish(leader, after);
  EXPECT_EQ(cluster.completions[before].reply, kv::Reply::nil());
  EXPECT_EQ(cluster.completions[first].reply, kv::Reply::ok());
  EXPECT_EQ(cluster.completions[between].reply, bulk("1"));
  EXPECT_EQ(cluster.completions[second].reply, kv::Reply::ok());
  EXPECT_EQ(cluster.completions[after].reply, bulk("2"));
}

TEST(Order, PipelineThroughFollower) {
  ReplicaCluster cluster;
  const auto follower = cluster.other_than(cluster.wait_for_leader());
  cluster.submit(follower, {"SET", "k", "1"});
  const auto between = cluster.submit(follower, {"GET", "k"});
  cluster.submit(follower, {"SET", "k", "2"});
  const auto after = cluster.submit(follower, {"GET", "k"});
  cluster.finish(follower, after);
  EXPECT_EQ(cluster.completions[between].reply, bulk("1"));
  EXPECT_EQ(cluster.completions[after].reply, bulk("2"));
}

// A typical worker claims a job with a pipelined GET and DEL.
TEST(Order, WriteDoesNotOvertakeReadSentToOldLeader) {
  for (const std::uint64_t which : {0U, 1U}) {  // try both followers, since either may be elected
    ReplicaCluster cluster;
    const auto leader = cluster.wait_for_leader();
    const auto follower =
        which == 0 ? cluster.other_than(leader) : 6 - leader - cluster.other_than(leader);
    cluster.call(leader, {"SET", "job", "work"});
    cluster.run_ms(100);
    cluster.isolate(leader);
    const auto read = cluster.submit(follower, {"GET", "job"});
    cluster.iterate(follower);
    cluster.wait_for_leader();
    const auto erase = cluster.submit(follower, {"DEL", "job"});
    cluster.finish(follower, erase);
    EXPECT_EQ(cluster.completions[read].reply, bulk("work")) << "through node " << follower;
    EXPECT_EQ(cluster.completions[erase].reply, kv::Reply::integer(1));
  }
}

// The leader steps down before the read is confirmed, but the following write still commits.
TEST(Order, ReadDoesNotSeeLaterWriteAfterStepDown) {
  for (const bool through_follower : {false, true}) {
    ReplicaCluster cluster;
    const auto leader = cluster.wait_for_leader();
    const NodeId peer(cluster.other_than(leader));
    const auto target = through_follower ? peer.value() : leader;
    cluster.call(leader, {"SET", "job", "work"});
    cluster.run_ms(100);
    const auto read = cluster.submit(target, {"GET", "job"});
    const auto erase = cluster.submit(target, {"DEL", "job"});
    cluster.iterate(target);
    if (through_follower) cluster.deliver();
    const Term newer = cluster.at(leader).core().term().next();
    ASSERT_TRUE(cluster.at(leader).receive(
        cluster.now(), peer, raft::Message{peer, NodeId(leader), newer, raft::VoteReply{}}));
    cluster.finish(target, erase);
    cluster.finish(target, read);
    EXPECT_EQ(cluster.completions[erase].reply, kv::Reply::integer(1));
    if (cluster.completions[read].outcome == Outcome::kReplied) {
      EXPECT_EQ(cluster.completions[read].reply, bulk("work")) << "through node " << target;
    }
  }
}

TEST(Order, ReadAndLaterWriteSurviveLeaderCrash) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  const auto follower = cluster.other_than(leader);
  cluster.call(leader, {"SET", "job", "work"});
  cluster.run_ms(100);
  const auto read = cluster.submit(follower, {"GET", "job"});
  const auto erase = cluster.submit(follower, {"DEL", "job"});
  cluster.iterate(follower);
  cluster.deliver();  // the leader crashes before it confirms the read index
  cluster.crash(leader);
  cluster.finish(follower, read);
  cluster.finish(follower, erase);
  EXPECT_EQ(cluster.completions[erase].reply, kv::Reply::integer(1));
  EXPECT_EQ(cluster.completions[read].reply, bulk("work"));
}

// The second command is already in flight. If the leader rejected the first, its retry would arrive
// out of order.
TEST(Order, ForwardedWritesStayOrderedDuringTransfer) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  const auto successor = cluster.other_than(leader);
  const NodeId peer(6 - leader - successor);
  cluster.hold_disk(successor);  // makes the transfer time out
  cluster.submit(leader, {"SET", "other", "1"}, 9);
  cluster.iterate(leader);
  cluster.at(leader).transfer_leadership(cluster.now(), NodeId(successor));
  for (const BytesView digit : {"1", "2"}) {
    Bytes request;
    ASSERT_TRUE(kv::encode_request(std::vector<BytesView>{"APPEND", "k", digit}, {}, request));
    const std::uint64_t id = digit == "1" ? 1 : 2;
    ASSERT_TRUE(cluster.at(leader).receive(
        cluster.now(), peer,
        Forward{id, Slice::of(std::move(request)), cluster.at(leader).core().term()}));
    cluster.iterate(leader);
    for (int i = 0; i < 100 && cluster.at(leader).core().status().transfer_to != kNoNode; ++i) {
      cluster.run_ms(10);
    }
  }
  cluster.run_ms(50);
  EXPECT_EQ(cluster.call(leader, {"GET", "k"}).reply, bulk("12"));
}

// A leader may reject a forwarded command that timed out waiting for log capacity, and then execute
// the next command from the same connection. The timeout depends on the leader's clock and
// settings.
class RejectedForwardTest : public testing::Test {
 protected:
  // Submits two commands to the follower. The first is rejected and the second reaches the leader.
  void submit_pair(const std::vector<std::string>& first_args,
                   const std::vector<std::string>& second_args) {
    cluster.call(leader, {"SET", "k", "old"});
    cluster.run_ms(100);
    std::optional<std::uint64_t> id;
    cluster.should_drop = [&id](const PeerMessage& message) {
      const auto* forward = as_forward(message);
      if (forward == nullptr || id) return false;
      id = forward->id;
      return true;
    };
    first = cluster.submit(follower, first_args);
    second = cluster.submit(follower, second_args);
    cluster.iterate(follower);
    cluster.should_drop = [](const PeerMessage&) { return false; };
    reject(id.value());
  }
  void reject(std::uint64_t id) {
    ASSERT_TRUE(cluster.at(follower).receive(cluster.now(), NodeId(leader),
                                             ForwardReply{id, ForwardOutcome::kNotLeader, {}, {}}));
  }

  ReplicaCluster cluster;
  std::uint64_t leader = cluster.wait_for_leader();
  std::uint64_t follower = cluster.other_than(leader);
  std::uint64_t first = 0;
  std::uint64_t second = 0;
};

TEST_F(RejectedForwardTest, ReadWaitsForResentWrite) {
  submit_pair({"SET", "k", "new"}, {"GET", "k"});
  EXPECT_EQ(cluster.finish(follower, second).reply, bulk("new"));
}

TEST_F(RejectedForwardTest, WriteWaitsForOutcomeOfLaterWrite) {
  submit_pair({"SET", "k", "first"}, {"SET", "k", "second"});
  for (const std::uint64_t id : {1U, 2U, 3U}) cluster.hold_disk(id);
  cluster.run_ms(100);
  for (const std::uint64_t id : {1U, 2U, 3U}) cluster.release_disk(id);
  EXPECT_EQ(cluster.finish(follower, first).outcome, Outcome::kRefused);
  EXPECT_EQ(cluster.call(leader, {"GET", "k"}).reply, bulk("second"));
}

TEST_F(RejectedForwardTest, OrderIsPreservedAfterClientDisconnects) {
  submit_pair({"SET", "k", "first"}, {"SET", "k", "second"});
  cluster.run_ms(1);
  ASSERT_TRUE(cluster.completions.contains(second));
  cluster.at(follower).connection_closed(1);
  cluster.finish(follower, first);
  EXPECT_EQ(cluster.call(leader, {"GET", "k"}).reply, bulk("second"));
}

TEST_F(RejectedForwardTest, ResendsBothIfBothAreRejected) {
  std::vector<std::uint64_t> ids;
  cluster.run_ms(100);
  cluster.should_drop = [&ids](const PeerMessage& message) {
    const auto* forward = as_forward(message);
    if (forward == nullptr || ids.size() == 2) return false;
    ids.push_back(forward->id);
    return true;
  };
  cluster.submit(follower, {"SET", "k", "new"});
  const auto take = cluster.submit(follower, {"GETDEL", "k"});
  cluster.iterate(follower);
  reject(ids.at(0));
  cluster.run_ms(100);
  reject(ids.at(1));
  EXPECT_EQ(cluster.finish(follower, take).reply, bulk("new"));
}

TEST(Order, PreservedAcrossPerIterationAppendLimit) {
  ReplicaCluster cluster(1);
  const auto leader = cluster.wait_for_leader();
  std::uint64_t last = 0;
  for (int i = 0; i < 40; ++i) {
    last = cluster.submit(leader, {"SET", "k", std::string(1U << 20U, static_cast<char>('A' + i))});
  }
  const auto read = cluster.submit(leader, {"GET", "k"});
  const Index before = cluster.at(leader).core().last_index();
  cluster.iterate(leader);
  EXPECT_LT(cluster.at(leader).core().last_index(), before.plus(33));
  cluster.finish(leader, read);
  EXPECT_EQ(cluster.completions[last].reply, kv::Reply::ok());
  EXPECT_EQ(cluster.completions[read].reply, bulk(std::string(1U << 20U, 'A' + 39)));
}

TEST(Order, ReadDoesNotOvertakeQueuedWrite) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  const auto successor = cluster.other_than(leader);
  cluster.call(leader, {"SET", "k", "old"});
  cluster.hold_disk(successor);  // delays the transfer
  cluster.submit(leader, {"SET", "other", "1"}, 9);
  cluster.iterate(leader);
  cluster.at(leader).transfer_leadership(cluster.now(), NodeId(successor));
  const auto write = cluster.submit(leader, {"SET", "k", "new"});
  const auto read = cluster.submit(leader, {"GET", "k"});
  cluster.iterate(leader);
  cluster.run_ms(20);
  cluster.release_disk(successor);
  cluster.finish(leader, read);
  EXPECT_EQ(cluster.completions[write].reply, kv::Reply::ok());
  EXPECT_EQ(cluster.completions[read].reply, bulk("new"));
}

// The connection's new write has a lower index than its discarded writes from the earlier term.
TEST(Order, ReadWaitsForWriteAfterReelection) {
  ReplicaCluster cluster(3, /*forward=*/false);
  const auto leader = cluster.wait_for_leader();
  cluster.call(leader, {"SET", "k", "old"});
  cluster.isolate(leader);
  std::uint64_t stale_write = 0;
  for (int i = 0; i < 20; ++i) stale_write = cluster.submit(leader, {"SET", "lost", "1"});
  cluster.iterate(leader);
  const auto successor = cluster.wait_for_leader();
  cluster.heal(leader);
  cluster.run_ms(500);
  cluster.at(successor).transfer_leadership(cluster.now(), NodeId(leader));
  cluster.iterate(successor);
  cluster.run_ms(100);
  ASSERT_EQ(cluster.wait_for_leader(), leader);
  ASSERT_TRUE(cluster.completions.contains(stale_write));
  EXPECT_EQ(cluster.completions[stale_write].outcome, Outcome::kRefused)
      << "superseded by a later term";
  for (const std::uint64_t id : {1U, 2U, 3U}) {
    if (id != leader) cluster.hold_disk(id);
  }
  cluster.submit(leader, {"SET", "k", "new"});
  cluster.iterate(leader);
  cluster.run_ms(10);
  const auto read = cluster.submit(leader, {"GET", "k"});
  cluster.iterate(leader);
  for (const std::uint64_t id : {1U, 2U, 3U}) cluster.release_disk(id);
  EXPECT_EQ(cluster.finish(leader, read).reply, bulk("new"));
}

TEST(Order, ForwardDoesNotLoopDuringTransfer) {
  ReplicaCluster cluster;
  const auto leader = cluster.wait_for_leader();
  const auto successor = cluster.other_than(leader);
  const std::uint64_t third = 6 - leader - successor;
  cluster.hold_disk(successor);
  cluster.submit(leader, {"SET", "other", "1"}, 9);
  cluster.iterate(leader);
  cluster.at(leader).transfer_leadership(cluster.now(), NodeId(successor));
  const auto write = cluster.submit(third, {"SET", "k", "v"});
  cluster.iterate(third);
  cluster.run_ms(100);  // fails if messages loop forever
  EXPECT_FALSE(cluster.completions.contains(write));
  cluster.release_disk(successor);
  EXPECT_EQ(cluster.finish(third, write).reply, kv::Reply::ok());
}

}  // namespace
}  // namespace kvcluster::replica
