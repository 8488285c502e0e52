// Accepting or refusing a peer by its cluster, ID and incarnation.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>

#include "base/cluster_lineage.hpp"
#include "node/peers/admission.hpp"
#include "node/peers_fixture.hpp"

namespace kvcluster::node {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

TEST_F(PeersTest, SingleNodeIsFencedOnlyByMemberThatDialsItAsItsPeer) {
  replica::ReplicaCluster single{1};
  join(single, replica::Genesis{});
  replica::Hello member = hello(2, make_id(7));
  member.bound = true;
  std::vector<replica::Hello> others(3, member);
  others[0].cluster_id = make_id(1);
  others[1].to = NodeId(3);
  others[2].cluster_id = replica::kNoCluster;
  for (const replica::Hello& other : others) std::ignore = peers->inbound_up(now(), other);
  EXPECT_FALSE(peers->local().fenced_by());
  EXPECT_FALSE(peers->inbound_up(now(), member));
  EXPECT_TRUE(peers->local().fenced_by());
}

TEST_F(PeersTest, RestoredGrownAndShrunkClustersAreNotFenced) {
  replica::ReplicaCluster single{1};
  replica::Hello member = hello(2, make_id(7));
  member.bound = true;
  const auto is_fenced = [&](const replica::Genesis& genesis, replica::ReplicaCluster& current) {
    std::ignore = peers->joined(now(), make_id(1), genesis, current.at(1), false);
    EXPECT_FALSE(peers->inbound_up(now(), member));
    return peers->local().fenced_by().has_value();
  };
  replica::Genesis alone{.configuration = single.at(1).core().configuration()};
  EXPECT_FALSE(is_fenced(alone, cluster));
  EXPECT_FALSE(is_fenced({.configuration = cluster.at(1).core().configuration()}, single));
  alone.predecessor = {make_id(7), {Term(4), Index(70)}};
  EXPECT_FALSE(is_fenced(alone, single));
}

TEST_F(PeersTest, RecoveredClusterTellsOnlyItsPredecessorToStop) {
  const replica::ClusterId recovered = recovered_cluster_id(make_id(7), make_id(1));
  std::ignore = peers->joined(now(), recovered, replica::Genesis{}, cluster.at(1), false);
  replica::Hello old = hello(2, make_id(7));
  for (int dial = 0; dial < 2; ++dial)
    EXPECT_EQ(peers->inbound_up(now(), old).error().code, ErrorCode::kSuperseded);
  EXPECT_THAT(events, ElementsAre("refused by this node 2"));
  old.levels.newest = kSixthLevel;
  EXPECT_EQ(peers->inbound_up(now(), old).error().code, ErrorCode::kWrongIdentity);
  EXPECT_EQ(peers->inbound_up(now(), hello(2, make_id(8))).error().code, ErrorCode::kWrongIdentity);
}

TEST_F(PeersTest, WaitingNodeStopsOldMembersAfterARecoveryButNotAfterARestore) {
  peers->formation().use_backup({make_id(7), {Term(4), Index(70)}}, {5}, kFirstLevel);
  EXPECT_TRUE(peers->inbound_up(now(), hello(2, make_id(7))));
  peers->formation().supersede_predecessor();
  EXPECT_EQ(peers->inbound_up(now(), hello(3, make_id(7))).error().code, ErrorCode::kSuperseded);
}

TEST_F(PeersTest, SupersededMemberLeavesItsOtherPeers) {
  join();
  connect(hello(2, make_id(1)));
  peers->link_refused(now(), NodeId(3), {ErrorCode::kSuperseded, "replaced"});
  EXPECT_TRUE(peers->local().fenced_by());
  EXPECT_FALSE(peers->received(now(), NodeId(2), {}));
  EXPECT_THAT(peers->inbound_up(now(), hello(2, make_id(1))).error().context,
              HasSubstr("'kvcluster recover' has replaced its cluster"));
}

TEST_F(PeersTest, CallFromARecoveredCopyStopsNobody) {
  join();
  EXPECT_FALSE(peers->inbound_up(now(), hello(3, recovered_cluster_id(make_id(1), make_id(5)))));
  EXPECT_FALSE(peers->local().fenced_by());
}

// The member's incarnation was committed while this node was offline. The member may have the
// longest log and need this node's vote.
TEST_F(PeersTest, AcceptsMemberBoundWhileOffline) {
  replica::ReplicaCluster late(3, true, 3);
  join(late, replica::Genesis{});
  replica::Hello remote = hello(3, make_id(1));
  connect(remote);
  EXPECT_FALSE(peers->table()[NodeId(3)].introduced)
      << "the member may have restarted with a wiped disk";
  remote.bound = true;
  connect(remote);
  EXPECT_TRUE(peers->table()[NodeId(3)].introduced);
}

TEST_F(PeersTest, RejectsUnknownIncarnationOrNodeId) {
  join();
  replica::Hello wiped = hello(2, replica::kNoCluster);
  wiped.incarnation = make_id(77);
  EXPECT_FALSE(peers->inbound_up(now(), wiped));
  EXPECT_FALSE(peers->inbound_up(now(), wiped));  // reported only once
  EXPECT_THAT(events, ElementsAre("refused by this node 2"));
  EXPECT_THAT(refusal, HasSubstr("cannot rejoin with a different data directory"));
  EXPECT_EQ(peers->table()[NodeId(2)].refusal(), refusal);
  EXPECT_FALSE(peers->inbound_up(now(), hello(4, make_id(1))));
  EXPECT_FALSE(peers->inbound_up(now(), hello(1, make_id(1))));
}

TEST_F(PeersTest, NewMemberThatDialsEarlyIsNotReported) {
  join();
  EXPECT_EQ(peers->inbound_up(now(), hello(4, make_id(1))).error().code, ErrorCode::kBusy);
  EXPECT_THAT(events, IsEmpty());
  EXPECT_THAT(peers->unknown().recent_refusals(now()), IsEmpty());
}

TEST_F(PeersTest, NonMemberRefusalIsReportedOnceAndExpires) {
  join();
  for (int i = 0; i < 3; ++i) EXPECT_FALSE(peers->inbound_up(now(), hello(4, make_id(5))));
  EXPECT_THAT(events, ElementsAre("refused by this node 4"));
  EXPECT_THAT(peers->unknown().recent_refusals(now()),
              ElementsAre(HasSubstr("node 4 is not among the members")));
  EXPECT_THAT(peers->unknown().recent_refusals(now() + std::chrono::minutes(1)), IsEmpty());
  EXPECT_FALSE(peers->inbound_up(now(), hello(1, make_id(1))));
  EXPECT_THAT(refusal, HasSubstr("two nodes run as node 1"));
}

TEST_F(PeersTest, JoinDisconnectsPeersOfOtherClusters) {
  ASSERT_TRUE(peers->inbound_up(now(), hello(2, replica::kNoCluster)));
  ASSERT_TRUE(peers->inbound_up(now(), hello(3, make_id(5))));  // from another cluster
  EXPECT_THAT(join(), ElementsAre(NodeId(3)));
  EXPECT_TRUE(peers->table()[NodeId(2)].inbound_run_id);
  EXPECT_FALSE(peers->table()[NodeId(3)].inbound_run_id);
}

// A wiped member has lost its vote and acknowledged entries, so its repair floor must cover all
// committed entries.
TEST_F(PeersTest, WipedMemberRejoinsAfterTimeout) {
  replace_after = std::chrono::seconds(2);
  add_peers_late = true;
  start(replica::kNoCluster);
  cluster.make_leader(1);
  join();
  add_all();
  replica::Hello wiped = hello(2, replica::kNoCluster);
  wiped.incarnation = make_id(77);
  connect(wiped);
  EXPECT_THAT(refusal, HasSubstr("has been silent for 2 s"));
  const auto incarnation = [&] {
    return cluster.at(1).core().configuration().find(NodeId(2))->incarnation;
  };
  cluster.run_ms(1900);
  peers->maintain(now());
  EXPECT_NE(incarnation(), make_id(77));
  cluster.run_ms(100);
  peers->maintain(now());
  EXPECT_EQ(incarnation(), make_id(77));
  EXPECT_THAT(events, ElementsAre("refused by this node 2"))
      << "the new incarnation is not committed yet";
  cluster.run_ms(200);
  peers->maintain(now());
  EXPECT_THAT(events, ElementsAre("refused by this node 2", "offer with floor to 2"));

  replica::Hello old = hello(2, make_id(1));
  EXPECT_FALSE(peers->inbound_up(now(), old)) << "the old incarnation must be rejected";
}

// Both nodes were reinitialized at the same time, and this node learns the peer's new incarnation
// only after the link is up.
TEST_F(PeersTest, AcceptsRejectedPeerOnceBound) {
  join();
  replica::Hello remote = hello(2, make_id(1));
  remote.run_id = 5;
  remote.incarnation = make_id(77);
  peers->link_up(now(), remote);
  EXPECT_FALSE(peers->inbound_up(now(), remote));
  remote.bound = true;
  remote.committed = {Term(1), Index(1000)};
  ASSERT_TRUE(peers->inbound_up(now(), remote));
  EXPECT_TRUE(peers->table()[NodeId(2)].introduced);
}

TEST_F(PeersTest, LeaderRejectsPeerWithUnknownCommittedEntries) {
  cluster.make_leader(1);
  join();
  replica::Hello remote = hello(2, make_id(1));
  remote.term = Term(1);
  remote.committed = {Term(1), Index(1000)};
  EXPECT_FALSE(peers->inbound_up(now(), remote));
  EXPECT_THAT(refusal, HasSubstr("from different points in time"));
  remote.term = Term(9);
  EXPECT_TRUE(peers->inbound_up(now(), remote)) << "this leader may have been replaced";
}

TEST_F(PeersTest, UnboundPeerIsIntroducedOnceItLeads) {
  replica::ReplicaCluster partial(3, true, /*unbound=*/3);
  join(partial, replica::Genesis{});
  connect(hello(3, make_id(1)));
  ASSERT_TRUE(peers->received(now(), NodeId(3), {replica::Busy{}}));
  EXPECT_TRUE(events.empty());
  const raft::Message heartbeat{NodeId(3), NodeId(1), Term(5), raft::AppendEntries{}};
  for (int i = 0; i < 2; ++i) ASSERT_TRUE(peers->received(now(), NodeId(3), {heartbeat}));
  EXPECT_THAT(events, ElementsAre("introduced 3"));
}

TEST_F(PeersTest, NodeWithoutGenesisDoesNotTrustEmptyUnboundPeer) {
  replica::ReplicaCluster partial(3, true, /*unbound=*/3);
  join(partial, std::nullopt);
  connect(hello(3, replica::kNoCluster));
  EXPECT_TRUE(events.empty());
}

TEST_F(PeersTest, LeaderRefusesReplacedDirectoryAndMisdirectedStranger) {
  cluster.make_leader(1);
  join();
  replica::Hello replaced = hello(2, make_id(1));
  replaced.incarnation = make_id(77);
  replaced.bound = true;
  EXPECT_THAT(peers->inbound_up(now(), replaced).error().context,
              HasSubstr("different data directory"));
  replica::Hello stranger = hello(4, make_id(1));
  stranger.to = NodeId(2);
  EXPECT_EQ(peers->inbound_up(now(), stranger).error().code, ErrorCode::kWrongIdentity);
}

TEST_F(PeersTest, QuorumIsLostOnceMajorityIsWiped) {
  join();
  for (const std::uint64_t id : {2U, 3U}) {
    EXPECT_EQ(explain_lost_quorum(peers->local(), peers->table()), "");
    replica::Hello wiped = hello(id, replica::kNoCluster);
    wiped.incarnation = make_id(77);
    EXPECT_FALSE(peers->inbound_up(now(), wiped));
  }
  EXPECT_THAT(explain_lost_quorum(peers->local(), peers->table()), HasSubstr("node(s) 2,3"));
}

}  // namespace
}  // namespace kvcluster::node
