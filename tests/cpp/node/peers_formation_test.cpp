// Forming a cluster, and offering its genesis to empty members.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>

#include "node/peers_fixture.hpp"

namespace kvcluster::node {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

TEST_F(PeersTest, FirstNodeBootstrapsWhenAllConnect) {
  ASSERT_TRUE(peers->inbound_up(now(), hello(2, replica::kNoCluster)));
  EXPECT_EQ(peers->formation().genesis(), nullptr);
  EXPECT_THAT(peers->formation().explain(), HasSubstr("node(s) 3 cannot be reached"));
  ASSERT_TRUE(peers->inbound_up(now(), hello(3, replica::kNoCluster)));
  ASSERT_NE(peers->formation().genesis(), nullptr);
  EXPECT_EQ(peers->formation().genesis()->cluster_id, make_id(99));
  EXPECT_EQ(peers->formation().genesis()->configuration.members[0].address, "here:1");
}

TEST_F(PeersTest, ForcedBootstrapWaitsForGracePeriod) {
  start(replica::kNoCluster, true);
  ASSERT_TRUE(peers->inbound_up(now(), hello(2, replica::kNoCluster)));
  peers->maintain(now() + std::chrono::seconds(2));
  EXPECT_EQ(peers->formation().genesis(), nullptr);
  peers->maintain(now() + std::chrono::seconds(3));
  EXPECT_NE(peers->formation().genesis(), nullptr);
}

// A rejected peer keeps redialing, which must not extend the wait.
TEST_F(PeersTest, RejectedPeerDoesNotDelayForcedBootstrap) {
  start(replica::kNoCluster, true);
  ASSERT_TRUE(peers->inbound_up(now(), hello(2, replica::kNoCluster)));
  replica::Hello misconfigured = hello(3, replica::kNoCluster);
  misconfigured.members = {NodeId(3), NodeId(4)};
  EXPECT_FALSE(peers->inbound_up(now() + std::chrono::seconds(2), misconfigured));
  peers->maintain(now() + std::chrono::seconds(3));
  EXPECT_NE(peers->formation().genesis(), nullptr);
}

TEST_F(PeersTest, RefusedEmptyNodeAlternatesJoinRequestAndHello) {
  for (const NodeId recipient : {NodeId(2), kNoNode, NodeId(2), kNoNode}) {
    EXPECT_EQ(peers->hello_for(NodeId(2)).to, recipient);
    peers->link_refused(now(), NodeId(2), {ErrorCode::kBusy, "refused"});
  }
}

TEST_F(PeersTest, EmptyNodeAsksUnusedPeerOnlyIfAllOtherPeersAreEmpty) {
  const auto asks = [this] {
    peers->link_refused(now(), NodeId(2), {ErrorCode::kWrongIdentity, "unused"});
    return peers->hello_for(NodeId(2)).to == kNoNode;
  };
  EXPECT_FALSE(asks()) << "node 3 is down";
  replica::Hello other = hello(3, replica::kNoCluster);
  other.log_end = Index(70);
  connect(other);
  EXPECT_FALSE(asks()) << "node 3 has a backup";
  start(replica::kNoCluster);
  connect(hello(3, replica::kNoCluster));
  EXPECT_TRUE(asks());
}

class JoinAddressTest : public PeersTest {
 protected:
  JoinAddressTest() {
    join_existing = true;
    start(replica::kNoCluster);
    peers->set_join_addresses({"a:1", "b:1"});
  }

  // Delivers a refusal, and returns whether a join request follows.
  bool asks_after(const std::string& address, ErrorCode code) {
    const bool asks = peers->link_refused(address, {code, "refused"});
    EXPECT_NE(ClusterProbe::is_question(peers->hello_for(address)), asks);
    return asks;
  }

  // Returns the code with which this node refuses the question of the joining node `from`.
  ErrorCode answer(replica::Hello question, std::uint64_t from) {
    question.from = NodeId(from);
    return peers->inbound_up(now(), question).error().code;
  }
};

TEST_F(JoinAddressTest, ClusterIsAskedAlthoughAnotherAddressIsDown) {
  EXPECT_TRUE(ClusterProbe::is_question(peers->hello_for("a:1")));
  peers->link_lost("b:1", "down");
  for (const bool asks : {true, false, true}) EXPECT_EQ(asks_after("a:1", ErrorCode::kBusy), asks);
}

TEST_F(JoinAddressTest, UnusedNodeIsAskedOnlyIfAllOtherAddressesAreEmpty) {
  const auto asks_unused = [this] { return asks_after("a:1", ErrorCode::kWrongIdentity); };
  EXPECT_FALSE(asks_unused()) << "b has not answered";
  EXPECT_FALSE(asks_after("b:1", ErrorCode::kWrongIdentity));
  EXPECT_FALSE(asks_unused()) << "b may have a backup, or another peer secret";
  EXPECT_TRUE(asks_after("b:1", ErrorCode::kBusy));
  EXPECT_FALSE(asks_after("b:1", ErrorCode::kNotFound));
  EXPECT_FALSE(asks_unused()) << "b has a cluster, whatever it replies to the request";
  EXPECT_FALSE(asks_after("b:1", ErrorCode::kNotFound));
  peers->link_lost("b:1", "down");
  EXPECT_FALSE(asks_unused()) << "b was empty, but is down";
  EXPECT_FALSE(asks_after("b:1", ErrorCode::kNotFound));
  EXPECT_TRUE(asks_unused());
}

TEST_F(JoinAddressTest, OnlyAddressIsAlwaysAsked) {
  peers->set_join_addresses({"a:1"});
  EXPECT_TRUE(asks_after("a:1", ErrorCode::kWrongIdentity));
}

TEST_F(JoinAddressTest, AnswerShowsWhetherTheNodeIsEmptyOrHasCluster) {
  const replica::Hello question = peers->hello_for("a:1");
  EXPECT_EQ(answer(question, 4), ErrorCode::kNotFound);
  EXPECT_EQ(answer(question, 1), ErrorCode::kNotFound) << "the list names the node itself";
  peers->local().set_backup_end(Index(70));
  EXPECT_EQ(answer(question, 4), ErrorCode::kWrongIdentity);
  start(make_id(1));
  join();
  EXPECT_EQ(answer(question, 4), ErrorCode::kBusy);
  EXPECT_EQ(answer(question, 1), ErrorCode::kBusy) << "the sender has already been added";
  peers->local().set_unused(true);
  EXPECT_EQ(answer(question, 4), ErrorCode::kWrongIdentity);
}

TEST_F(PeersTest, RestoredNodeAndMemberNeverAskToJoin) {
  const auto asks = [this] {
    peers->link_refused(now(), NodeId(2), {ErrorCode::kBusy, "refused"});
    return peers->hello_for(NodeId(2)).to == kNoNode;
  };
  peers->formation().use_backup({make_id(9), {Term(4), Index(70)}}, {5}, kFirstLevel);
  EXPECT_FALSE(asks());
  start(make_id(1));
  join();
  EXPECT_FALSE(asks());
}

TEST_F(PeersTest, ForcedNodeFormsNoClusterBesidePeerThatHasOne) {
  start(replica::kNoCluster, true);
  connect(hello(2, replica::kNoCluster));
  peers->link_refused(now(), NodeId(3), {ErrorCode::kBusy, "refused"});
  peers->link_lost(now(), NodeId(3), "down");
  peers->maintain(now() + std::chrono::seconds(9));
  EXPECT_EQ(peers->formation().genesis(), nullptr);
  connect(hello(3, replica::kNoCluster));
  EXPECT_NE(peers->formation().genesis(), nullptr);
}

TEST_F(PeersTest, UnlistedMemberOfExistingClusterPreventsFormation) {
  connect(hello(4, make_id(1)));
  for (const std::uint64_t id : {2U, 3U}) connect(hello(id, replica::kNoCluster));
  EXPECT_EQ(peers->formation().genesis(), nullptr);
  EXPECT_THAT(peers->formation().explain(), HasSubstr("join the cluster of node 4"));
}

TEST_F(PeersTest, OfferCountsOnlyWhileItsSenderIsReachable) {
  const raft::Configuration& members = cluster.at(1).core().configuration();
  const replica::GenesisOffer offer{{make_id(1), {}, members}, {}, members};
  connect(hello(2, make_id(1)));
  peers->link_lost(now(), NodeId(2), "down");
  ASSERT_TRUE(peers->received(now(), NodeId(2), {offer}));
  EXPECT_EQ(peers->formation().genesis(), nullptr);
  peers->link_up(now(), hello(2, make_id(1)));
  ASSERT_TRUE(peers->received(now(), NodeId(2), {offer}));
  EXPECT_NE(peers->formation().genesis(), nullptr);
}

TEST_F(PeersTest, OffersGenesisToEmptyMember) {
  join();
  connect(hello(2, replica::kNoCluster));
  EXPECT_THAT(events, ElementsAre("offer to 2"));
  EXPECT_FALSE(peers->table()[NodeId(2)].introduced);
}

// An empty member must not become leader before it has the restored data.
TEST_F(PeersTest, RestoredClusterOffersGenesisWithFloor) {
  replica::Genesis genesis;
  genesis.predecessor = {make_id(9), {Term(4), Index(70)}};
  join(genesis);
  connect(hello(2, replica::kNoCluster));
  EXPECT_THAT(events, ElementsAre("offer with floor to 2"));
}

TEST_F(PeersTest, BootstrapsFromBackup) {
  start(replica::kNoCluster);
  peers->local().set_backup_end(Index(70));
  peers->formation().use_backup({make_id(9), {Term(4), Index(70)}}, {5}, kFirstLevel);
  peers->open(now(), "here:1", "here:2");
  EXPECT_EQ(peers->local().hello_for(NodeId(2)).log_end, Index(70));
  connect(hello(2, replica::kNoCluster));
  connect(hello(3, replica::kNoCluster));
  ASSERT_NE(peers->formation().genesis(), nullptr);
  EXPECT_EQ(peers->formation().genesis()->configuration.level, kSupportedLevels.newest);
  EXPECT_EQ(peers->formation().genesis()->hash_key, HashKey{5});
  EXPECT_EQ(peers->formation().genesis()->entry(), (raft::EntryId{Term(5), Index(71)}));
}

TEST_F(PeersTest, NoOfferWithoutGenesis) {
  join(std::nullopt);
  connect(hello(2, replica::kNoCluster));
  connect(hello(3, make_id(1)));
  EXPECT_THAT(events, ElementsAre("introduced 3"));
}

TEST_F(PeersTest, ReportsJoinReplyOnce) {
  for (int i = 0; i < 2; ++i) peers->formation().on_join_reply("seed:1", "no leader");
  EXPECT_THAT(notices, ElementsAre("waiting to join: seed:1: no leader"));
  EXPECT_THAT(peers->formation().explain(), HasSubstr("seed:1: no leader"));
}

TEST_F(PeersTest, EmptyNodeIgnoresMessagesAndRefusesForeignOffer) {
  connect(hello(2, make_id(1)));
  ASSERT_TRUE(peers->received(now(), NodeId(2), {replica::Busy{}, replica::GenesisOffer{}}));
  EXPECT_THAT(events, ElementsAre("refused by this node 2"));
  EXPECT_EQ(peers->formation().genesis(), nullptr);
}

TEST_F(PeersTest, MemberWithoutReplicaFormsNoCluster) {
  join();
  peers->left();
  for (const std::uint64_t id : {2U, 3U}) connect(hello(id, replica::kNoCluster));
  EXPECT_TRUE(peers->received(now(), NodeId(2), {replica::GenesisOffer{}}));
  EXPECT_FALSE(peers->inbound_up(now(), hello(4, make_id(1))));
  EXPECT_EQ(peers->formation().genesis(), nullptr);
  EXPECT_EQ(peers->formation().explain(), "");
}

TEST_F(PeersTest, EmptyNodeRefusesMisdirectedHello) {
  for (const auto& [from, to] : {std::pair(2U, 3U), std::pair(4U, 3U), std::pair(1U, 1U)}) {
    replica::Hello remote = hello(from, make_id(1));
    remote.to = NodeId(to);
    EXPECT_FALSE(peers->inbound_up(now(), remote));
  }
  EXPECT_EQ(peers->table().size(), 2U);
}

TEST_F(PeersTest, StrangersTakeBoundedMemory) {
  for (std::uint64_t id = 2; id < 3 * raft::kMaxMembers; ++id)
    EXPECT_EQ(peers->inbound_up(now(), hello(id, make_id(1))).has_value(),
              id < 2 + raft::kMaxMembers);
  EXPECT_EQ(peers->unknown().recent_refusals(now()).size(), raft::kMaxMembers);
}

}  // namespace
}  // namespace kvcluster::node
