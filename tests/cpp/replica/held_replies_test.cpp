// A follower with tracking clients applies a write before it replies.
#include <gtest/gtest.h>

#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

// Node 1 leads, and node 2 has the clients.
class Tracking : public ReplicaCluster {
 public:
  Tracking() : ReplicaCluster(3) {
    make_leader(1);
    run_ms(1000);
    has_tracking_clients = true;
  }

  // Runs the cluster until it is idle, without advancing the clock.
  std::uint64_t write(const std::vector<std::string>& command = {"INCR", "k"}) {
    const std::uint64_t id = submit(2, command);
    iterate(2);
    run_ms(0);
    return id;
  }
};

TEST(HeldReplies, WriteIsAppliedBeforeItsReplyWithoutWaitingForATimer) {
  Tracking cluster;
  const Completion& completion = cluster.completions.at(cluster.write());
  EXPECT_EQ(completion.applied, completion.index);
}

TEST(HeldReplies, NothingIsHeldWithoutTrackingClients) {
  Tracking cluster;
  cluster.has_tracking_clients = false;
  const Completion& completion = cluster.completions.at(cluster.write());
  EXPECT_LT(completion.applied, completion.index);
}

TEST(HeldReplies, FollowerThatLagsRepliesWithinASecond) {
  for (const bool has_hung_disk : {false, true}) {
    Tracking cluster;
    cluster.hold_apply(2);
    if (has_hung_disk) cluster.hold_disk(2);
    const std::uint64_t id = cluster.write();
    cluster.run_ms(800);
    EXPECT_FALSE(cluster.completions.contains(id));
    cluster.run_ms(200);
    EXPECT_EQ(cluster.completions.at(id).reply, kv::Reply::integer(1));
  }
}

TEST(HeldReplies, WriteDoesNotTimeOutWhileItsReplyIsHeld) {
  Tracking cluster;
  cluster.hold_apply(2);
  cluster.hold_apply(1);
  const std::uint64_t id = cluster.write();
  cluster.run_ms(4800);
  cluster.release_apply(1);
  EXPECT_EQ(cluster.finish(2, id).reply, kv::Reply::integer(1));
}

TEST(HeldReplies, PauseDuringTheHoldGrantsNoExpiredLock) {
  Tracking cluster;
  cluster.hold_apply(2);
  const std::uint64_t id = cluster.write({"SET", "lock", "mine", "NX", "PX", "1000"});
  cluster.pause(2);
  cluster.run_ms(1500);
  cluster.resume(2);
  cluster.release_apply(2);
  const Completion completion = cluster.finish(2, id);
  EXPECT_TRUE(std::get<kv::ErrorReply>(completion.reply.value).text.starts_with("UNCERTAIN"));
}

TEST(HeldReplies, PauseBeforeTheReplyCountsTowardTheHold) {
  Tracking cluster;
  cluster.hold_apply(2);
  const std::uint64_t id = cluster.submit(2, {"SET", "lock", "mine", "NX", "PX", "1000"});
  cluster.iterate(2);
  cluster.deliver();
  cluster.pause(2);
  cluster.run_ms(700);
  cluster.resume(2);
  cluster.run_ms(300);
  EXPECT_EQ(cluster.completions.at(id).reply, kv::Reply::ok());
}

// The node may never see such a write in its log.
TEST(HeldReplies, NoReplyIsHeldAcrossASnapshot) {
  for (const bool has_reply : {true, false}) {
    Tracking cluster;
    cluster.hold_apply(2);
    const std::uint64_t id = cluster.submit(2, {"INCR", "k"});
    cluster.iterate(2);
    if (has_reply) cluster.run_ms(0);
    cluster.install_snapshot(2);
    cluster.run_ms(100);
    EXPECT_EQ(cluster.completions.at(id).reply, kv::Reply::integer(1));
  }
}

}  // namespace
}  // namespace kvcluster::replica
