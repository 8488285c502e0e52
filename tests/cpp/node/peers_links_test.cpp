// The two links to each peer, and links from cloned nodes.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "node/peers_fixture.hpp"

namespace kvcluster::node {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

TEST_F(PeersTest, ConnectedRequiresBothLinks) {
  join();
  const replica::Hello remote = hello(2, make_id(1));
  peers->link_up(now(), remote);
  EXPECT_FALSE(peers->table()[NodeId(2)].connected);
  ASSERT_TRUE(peers->inbound_up(now(), remote));
  EXPECT_TRUE(peers->table()[NodeId(2)].introduced);
  peers->link_lost(now(), NodeId(2), "cut");
  EXPECT_FALSE(peers->table()[NodeId(2)].connected);
  EXPECT_FALSE(peers->table()[NodeId(2)].introduced);
  EXPECT_THAT(events, ElementsAre("introduced 2", "lost 2: cut"));
  EXPECT_THAT(peers->take_lost(), ElementsAre(NodeId(2)));
  EXPECT_THAT(peers->take_lost(), IsEmpty());
}

TEST_F(PeersTest, NewInboundLinkReplacesOld) {
  join();
  connect(hello(2, make_id(1)));
  ASSERT_TRUE(peers->inbound_up(now(), hello(2, make_id(1))));
  EXPECT_THAT(events,
              ElementsAre("introduced 2", "lost 2: the peer has reconnected", "introduced 2"));
}

TEST_F(PeersTest, SwitchOfEitherLinkIsNotALostLeader) {
  cluster.make_leader(2);
  join();
  connect(hello(2, make_id(1)));
  peers->link_replaced(now(), NodeId(2));
  ASSERT_TRUE(peers->inbound_up(now(), hello(2, make_id(1))));
  EXPECT_THAT(peers->take_lost(), IsEmpty());
  EXPECT_EQ(std::ranges::count(events, "introduced 2"), 3);
  EXPECT_EQ(cluster.at(1).core().leader(), NodeId(2));

  replica::Hello restarted = hello(2, make_id(1));
  restarted.run_id = 1;
  ASSERT_TRUE(peers->inbound_up(now(), restarted));
  EXPECT_EQ(cluster.at(1).core().leader(), kNoNode);
  EXPECT_THAT(peers->take_lost(), ElementsAre(NodeId(2)));
}

TEST_F(PeersTest, WriteThatASwitchHasLostIsSentAgain) {
  cluster.make_leader(2);
  join();
  connect(hello(2, make_id(1)));
  const std::uint64_t write = cluster.submit(1, {"INCR", "n"});
  int forwards = 0;
  cluster.should_drop = [&](const replica::PeerMessage& message) {
    return as_forward(message) != nullptr && ++forwards == 1;
  };
  cluster.iterate(1);
  ASSERT_EQ(forwards, 1);
  ASSERT_TRUE(peers->inbound_up(now(), hello(2, make_id(1))));
  cluster.iterate(1);
  cluster.run_ms(10);
  ASSERT_TRUE(cluster.completions.contains(write));
  EXPECT_EQ(cluster.completions.at(write).reply, kv::Reply::integer(1));
}

// The leader releases the snapshot of a lost peer.
TEST_F(PeersTest, SwitchDuringARepairDiscardsAcknowledgementsButDoesNotLoseThePeer) {
  cluster.make_leader(1);
  join();
  replica::Hello remote = hello(2, make_id(1));
  remote.log_lost = true;
  connect(remote);
  cluster.run_ms(100);
  const auto match_index = [&] { return cluster.at(1).core().status().peers.at(0).match_index; };
  ASSERT_GT(match_index(), Index(0));
  ASSERT_TRUE(peers->inbound_up(now(), remote));
  EXPECT_EQ(match_index(), Index(0));

  cluster.run_ms(100);
  remote.log_lost = false;
  ASSERT_TRUE(peers->inbound_up(now(), remote));
  EXPECT_GT(match_index(), Index(0));
  EXPECT_THAT(peers->take_lost(), IsEmpty());
}

// Models a cloned machine, or a second process started from a copy of the data directory.
TEST_F(PeersTest, PrefersProcessAtMemberAddressOverClone) {
  join();
  replica::Hello first = hello(2, make_id(1));
  first.run_id = 1;
  replica::Hello clone = first;
  clone.run_id = 2;
  connect(first);
  ASSERT_TRUE(peers->inbound_up(now(), clone))
      << "the new process may have replaced a failed machine";
  EXPECT_FALSE(peers->table()[NodeId(2)].connected);
  connect(first);
  EXPECT_TRUE(peers->table()[NodeId(2)].introduced);
  EXPECT_FALSE(peers->inbound_up(now(), clone));
  EXPECT_THAT(refusal, HasSubstr("two processes run as node 2"));
  EXPECT_TRUE(peers->table()[NodeId(2)].introduced);
  EXPECT_EQ(std::ranges::count(events, "redial 2"), 1);
}

// The inbound and outbound links each carry a hello, and the stale one may arrive last.
TEST_F(PeersTest, RedialsAfterRejectingStaleHello) {
  join();
  const replica::Hello current = hello(2, make_id(1));
  replica::Hello older = current;
  older.incarnation = make_id(77);
  ASSERT_TRUE(peers->inbound_up(now(), current));
  peers->link_up(now(), older);
  peers->maintain(now());
  EXPECT_FALSE(peers->table()[NodeId(2)].connected);
  EXPECT_EQ(std::ranges::count(events, "redial 2"), 0);
  cluster.run_ms(1000);
  peers->maintain(now());
  EXPECT_EQ(std::ranges::count(events, "redial 2"), 1);
  peers->link_up(now(), current);
  EXPECT_TRUE(peers->table()[NodeId(2)].introduced);
}

TEST_F(PeersTest, CloneStaysRejectedWhileLinkIsDown) {
  join();
  replica::Hello first = hello(2, make_id(1));
  first.run_id = 1;
  replica::Hello clone = first;
  clone.run_id = 2;
  connect(first);
  ASSERT_TRUE(peers->inbound_up(now(), clone));
  connect(first);
  peers->link_lost(now(), NodeId(2), "reset");
  EXPECT_FALSE(peers->inbound_up(now(), clone));
  peers->link_up(now(), first);
  EXPECT_TRUE(peers->table()[NodeId(2)].introduced) << "the original inbound link must stay up";
  peers->link_lost(now(), NodeId(2), "the member was moved to the copy");
  peers->link_up(now(), clone);
  EXPECT_TRUE(peers->inbound_up(now(), clone));
  EXPECT_TRUE(peers->table()[NodeId(2)].introduced);
}

// Models several machines created from the same image.
TEST_F(PeersTest, EachCloneCausesOneRedial) {
  join();
  replica::Hello first = hello(2, make_id(1));
  first.run_id = 1;
  connect(first);
  for (int attempt = 0; attempt < 5; ++attempt) {
    for (const std::uint64_t run : {2U, 3U}) {
      replica::Hello clone = first;
      clone.run_id = run;
      EXPECT_EQ(peers->inbound_up(now(), clone).has_value(), attempt == 0);
      if (attempt == 0) connect(first);
      EXPECT_TRUE(peers->table()[NodeId(2)].introduced);
    }
  }
  EXPECT_EQ(std::ranges::count(events, "redial 2"), 2);
}

TEST_F(PeersTest, IgnoresEventsOfUnknownAndUnconnectedPeers) {
  peers->link_up(now(), hello(9, make_id(1)));
  peers->link_refused(now(), NodeId(9), {ErrorCode::kNotFound, "node 1 was removed"});
  for (const std::uint64_t id : {2U, 9U}) peers->alive(now(), NodeId(id));
  EXPECT_TRUE(events.empty());
  EXPECT_EQ(peers->removal().sender(), kNoNode);
}

TEST_F(PeersTest, FallsBackToAdvertisedAddressOfUnreachablePeer) {
  join();
  replica::Hello moved = hello(2, make_id(1));
  moved.peer_address = "moved:1";
  ASSERT_TRUE(peers->inbound_up(now(), moved));
  EXPECT_EQ(peers->fallback_address(now() + std::chrono::seconds(9), NodeId(2)), "");
  EXPECT_EQ(peers->fallback_address(now() + std::chrono::seconds(10), NodeId(2)), "moved:1");
}

TEST_F(PeersTest, DelayedHelloDoesNotReplaceNewerOne) {
  join();
  ASSERT_TRUE(peers->inbound_up(now(), hello(2, make_id(1))));
  peers->link_up(now(), hello(2, replica::kNoCluster));
  EXPECT_THAT(events, ElementsAre("introduced 2"));
}

TEST(CloneDetector, ForgetsOldestSuspects) {
  CloneDetector clones;
  for (std::uint64_t run_id = 1; run_id <= 100; ++run_id) clones.suspect(run_id);
  EXPECT_FALSE(clones.is_clone(1));
  EXPECT_TRUE(clones.is_clone(100));
}

}  // namespace
}  // namespace kvcluster::node
