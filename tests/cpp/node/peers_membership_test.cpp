// Nodes that join or leave the cluster, and their feature levels.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>

#include "node/peers/upgrade.hpp"
#include "node/peers_fixture.hpp"

namespace kvcluster::node {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

replica::Hello join_hello(std::uint64_t id) {
  replica::Hello message;
  message.from = NodeId(id);
  message.incarnation = make_id(static_cast<std::uint8_t>(id));
  message.peer_address = "new:1";
  return message;
}

TEST_F(PeersTest, JoinRequestAddsLearner) {
  cluster.make_leader(1);
  join();
  const Status status = peers->inbound_up(now(), join_hello(4));
  ASSERT_FALSE(status);
  EXPECT_EQ(status.error().code, ErrorCode::kBusy);
  EXPECT_THAT(status.error().context, HasSubstr("node 4 is being added"));
  const raft::Member* const member = cluster.at(1).core().configuration().find(NodeId(4));
  ASSERT_NE(member, nullptr);
  EXPECT_EQ(member->role, raft::MemberRole::kLearner);
  EXPECT_EQ(member->address, "new:1");
  EXPECT_EQ(member->incarnation, make_id(4));
}

TEST_F(PeersTest, RejectsJoinWithExistingId) {
  cluster.make_leader(1);
  join();
  replica::Hello impostor = join_hello(2);
  impostor.incarnation = make_id(77);
  EXPECT_THAT(peers->inbound_up(now(), impostor).error().context,
              HasSubstr("node 2 is already a member"));
}

TEST_F(PeersTest, FollowerForwardsJoinRequest) {
  cluster.make_leader(2);
  join();
  connect(hello(2, make_id(1)));
  EXPECT_THAT(peers->inbound_up(now(), join_hello(4)).error().context,
              HasSubstr("forwarded to the leader, node 2"));
  EXPECT_THAT(events, ElementsAre("introduced 2", "join request for 4 to 2"));
}

TEST_F(PeersTest, DiscoversMemberAddedWhileOffline) {
  join();
  replica::Hello remote = hello(4, make_id(1));
  remote.peer_address = "new:1";
  remote.bound = true;
  ASSERT_TRUE(peers->inbound_up(now(), remote));
  peers->link_up(now(), remote);
  EXPECT_THAT(events, ElementsAre("found 4: new:1", "introduced 4"));
  peers->inbound_lost(now(), NodeId(4), "gone");
  peers->maintain(now() + std::chrono::seconds(20));
  EXPECT_EQ(events.back(), "removed 4");
}

TEST_F(PeersTest, LeaderNotifiesRemovedMember) {
  cluster.make_leader(1);
  join();
  replica::Hello remote = hello(4, make_id(1));
  remote.bound = true;
  const Status status = peers->inbound_up(now(), remote);
  ASSERT_FALSE(status);
  EXPECT_EQ(status.error().code, ErrorCode::kNotFound);
}

// The notice may come from a deposed leader with a stale configuration. The delay gives the current
// leader time to contact this node.
TEST_F(PeersTest, ConfirmsRemovalAfterLeaderlessDelay) {
  join();
  const Error removed{ErrorCode::kNotFound, "node 1 was removed"};
  peers->link_refused(now(), NodeId(2), removed);
  EXPECT_FALSE(peers->removal().confirmed(now() + std::chrono::seconds(2)));
  EXPECT_TRUE(peers->removal().confirmed(now() + std::chrono::seconds(3)));
  cluster.make_leader(2);
  peers->maintain(now());
  EXPECT_FALSE(peers->removal().confirmed(now() + std::chrono::seconds(9)));
}

TEST_F(PeersTest, RecordsSenderOfRemovalNotice) {
  join();
  EXPECT_EQ(peers->removal().sender(), kNoNode);
  peers->link_refused(now(), NodeId(3), {ErrorCode::kNotFound, "node 1 was removed"});
  EXPECT_EQ(peers->removal().sender(), NodeId(3));
}

TEST_F(PeersTest, UpgradeRequiresAllMembers) {
  join();
  EXPECT_EQ(plan_upgrade(*peers).next, kSupportedLevels.newest);
  replica::Hello newer = hello(2, make_id(1));
  newer.levels.newest = 200;
  connect(newer);
  const Upgrade upgrade = plan_upgrade(*peers);
  EXPECT_EQ(upgrade.level, cluster.at(1).state().level());
  EXPECT_EQ(upgrade.next, 200);
  EXPECT_THAT(upgrade.missing, ElementsAre(HasSubstr("node 1 runs an older version"),
                                           HasSubstr("node 3 is not connected")));
}

TEST_F(PeersTest, RejectsIncompatibleFeatureLevel) {
  join();
  replica::Hello incompatible = hello(2, make_id(1));
  incompatible.levels = {kSupportedLevels.newest + 1, kSupportedLevels.newest + 1};
  const Status status = peers->inbound_up(now(), incompatible);
  ASSERT_FALSE(status);
  EXPECT_THAT(status.error().context, HasSubstr("the cluster is at feature level " +
                                                std::to_string(cluster.at(1).state().level())));
  EXPECT_THAT(status.error().context, HasSubstr("an older version there"));
}

TEST_F(PeersTest, TellsOldBinaryToUpgrade) {
  join();
  replica::Hello old = hello(2, make_id(1));
  old.levels = {0, 0};
  EXPECT_THAT(peers->inbound_up(now(), old).error().context, HasSubstr("a newer version there"));
}

TEST_F(PeersTest, RefusalOfAnOldReleaseNamesTheNextOne) {
  replica::ReplicaCluster replicas(3, true, 0, replica::Options{}.max_reply_bytes, kFourthLevel);
  join(replicas, replica::Genesis{});
  replica::Hello old = hello(2, make_id(1));
  old.levels.newest = kFourthLevel;
  EXPECT_THAT(peers->inbound_up(now(), old).error().context,
              HasSubstr("node 2 runs version 0.6.0. First run version 0.7.0 on all nodes"));
  old.levels.newest = kSupportedLevels.newest - 1;
  EXPECT_TRUE(peers->inbound_up(now(), old));
}

TEST_F(PeersTest, RefusesJoinWithoutClusterOrPermission) {
  join_refusal = "no peer secret";
  start(replica::kNoCluster);
  EXPECT_THAT(peers->inbound_up(now(), join_hello(4)).error().context, HasSubstr("no cluster yet"));
  join();
  EXPECT_THAT(peers->inbound_up(now(), join_hello(4)).error().context, HasSubstr(join_refusal));
}

TEST_F(PeersTest, EmptyNodeWithoutPasswordSaysWhyItCannotJoin) {
  join_refusal = "no password";
  start(replica::kNoCluster);
  EXPECT_THAT(peers->formation().explain(), HasSubstr("not formed yet"));
  peers->link_refused(now(), NodeId(2), {ErrorCode::kBusy, "node 2 has a cluster"});
  EXPECT_THAT(peers->formation().explain(), HasSubstr("needs a password"));
}

TEST_F(PeersTest, RepeatedJoinRequestChangesOnlyTheAddress) {
  cluster.make_leader(1);
  join();
  const raft::Core& core = cluster.at(1).core();
  const Index before = core.last_index();
  replica::Hello request = join_hello(3);
  for (const char* address : {"moved:1", "moved:1"}) {
    request.peer_address = address;
    EXPECT_THAT(peers->inbound_up(now(), request).error().context, HasSubstr("is being added"));
    cluster.run_ms(100);
  }
  EXPECT_EQ(core.configuration().find(NodeId(3))->address, "moved:1");
  EXPECT_EQ(core.last_index(), before.next());
}

TEST_F(PeersTest, OnlyLeaderReportsFailedForwardedJoinOnce) {
  join_refusal = "no peer secret";
  start(make_id(1));
  join();
  connect(hello(2, make_id(1)));
  const replica::JoinRequest request{{NodeId(4), make_id(4), "new:1"}};
  ASSERT_TRUE(peers->received(now(), NodeId(2), {request}));
  EXPECT_TRUE(notices.empty());
  cluster.make_leader(1);
  ASSERT_TRUE(peers->received(now(), NodeId(2), {request, request}));
  EXPECT_THAT(notices, ElementsAre(HasSubstr("cannot add node 4")));
}

}  // namespace
}  // namespace kvcluster::node
