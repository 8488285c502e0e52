// Tests how a proxy moves its connections between nodes.
#include "proxy/proxy_fixture.hpp"

namespace kvcluster::proxy {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using wire::FrameKind;

TEST_F(ProxyTest, StreamsOfADeadNodeContinueInAHigherEpoch) {
  Peer& busy = open("b");
  Peer& idle = open();
  Peer& unused = accept();
  const std::uint64_t epoch = hello_in(busy.to_node).epoch;
  kill(0);
  for (const Peer* peer : {&busy, &idle, &unused}) proxy.on_node_end(peer->id, now);
  EXPECT_FALSE(proxy.wants_input(busy.id));
  run();
  for (const Peer* peer : {&busy, &idle, &unused}) EXPECT_EQ(peer->node, 1);
  EXPECT_GT(hello_in(busy.to_node).epoch, epoch);
  EXPECT_EQ(hello_in(busy.to_node).epoch, hello_in(idle.to_node).epoch);
  EXPECT_THAT(busy.to_node, EndsWith("KV.STREAM\r\nb"));
  EXPECT_EQ(unused.to_node, "");
  answer(busy, 2, "reply");
  EXPECT_EQ(busy.to_client, "reply");
  EXPECT_EQ(proxy.counters().closed, 0U);
}

TEST_F(ProxyTest, CloseByALivingNodeIsFinalAndMovesNoOtherStream) {
  Peer& killed = open("b");
  Peer& quitting = open("b");
  Peer& other = open();
  proxy.on_node_end(killed.id, now);
  signal(quitting, FrameKind::kEnd);
  proxy.on_result(0, {Outcome::kPassed, "", now - milliseconds(1), nodes[0].offer}, now);
  EXPECT_FALSE(killed.is_closed) << "that check began before the close";
  run();
  EXPECT_TRUE(killed.is_closed && quitting.is_closed);
  EXPECT_FALSE(hello_in(other.to_node).is_resumed);
  EXPECT_EQ(proxy.counters().closed, 0U);
}

TEST_F(ProxyTest, StreamsSurviveTheLossOfTheirLinkToALivingNode) {
  Peer& busy = open("b");
  Peer& idle = open();
  const std::uint64_t epoch = proxy.epoch();
  run();
  proxy.on_link_lost(busy.id, now);
  run();
  for (const Peer* peer : {&busy, &idle}) {
    EXPECT_EQ(peer->node, 0);
    EXPECT_GT(hello_in(peer->to_node).epoch, epoch);
  }
  EXPECT_EQ(proxy.counters().closed, 0U);
}

TEST_F(ProxyTest, CloseByANodeThatHasRestartedIsNotFinal) {
  Peer& peer = open("b");
  const std::uint64_t epoch = hello_in(peer.to_node).epoch;
  proxy.on_node_end(peer.id, now);
  nodes[0].offer->run_id = 2;
  run();
  EXPECT_EQ(peer.node, 0);
  EXPECT_GT(hello_in(peer.to_node).epoch, epoch);
}

TEST_F(ProxyTest, StoppingNodeMayAnswerBusyConnectionsForAWhile) {
  Peer& idle = open();
  Peer& answered = open("b");
  Peer& slow = open("b");
  Peer& plain = accept();
  send(plain, "tls", /*is_encrypted=*/true);
  kill(0);
  run();
  EXPECT_EQ(idle.node, 1);
  EXPECT_FALSE(proxy.wants_input(answered.id));
  answer(answered, 2, "reply");
  EXPECT_EQ(answered.node, 1);
  EXPECT_EQ(slow.node, 0);
  run(milliseconds(500));
  EXPECT_EQ(slow.node, 1);
  EXPECT_EQ(plain.node, 0);
  run(milliseconds(2500));
  expect_dropped(plain, "it was only passed through");
}

TEST_F(ProxyTest, FrozenNodeLosesItsConnectionsAtTheMove) {
  Peer& peer = open("b");
  nodes[0].readiness = Outcome::kUnanswered;
  run(milliseconds(1500));
  EXPECT_EQ(peer.node, 1);
}

TEST_F(ProxyTest, SlowNodeMayAnswerAndDoesNotCountAsFailed) {
  Peer& idle = open();
  Peer& answered = open("b");
  Peer& slow = open("b");
  nodes[0].delay = milliseconds(100);
  run(8 * kTestRound);
  EXPECT_EQ(idle.node, 1);
  EXPECT_EQ(answered.node, 0);
  answer(answered, 2, "reply");
  EXPECT_EQ(answered.node, 1);
  run(milliseconds(500));
  answer(slow, 1);
  kill(1);
  proxy.on_link_lost(slow.id, now);
  run();
  EXPECT_EQ(slow.node, 2);
  EXPECT_EQ(hello_in(slow.to_node).fatal, 0U);
}

TEST_F(ProxyTest, ElectionTouchesNoConnection) {
  Peer& peer = open("b");
  set_all(Outcome::kNotReady);
  run(seconds(30));
  set_all(Outcome::kPassed);
  run(seconds(2));
  EXPECT_FALSE(hello_in(peer.to_node).is_resumed);
}

TEST_F(ProxyTest, MoveIsIgnoredWhileNoNodeIsUsable) {
  Peer& peer = open("bc");
  set_all(Outcome::kNotReady);
  run();
  signal(peer, FrameKind::kMove);
  answer(peer, 2, "error");
  EXPECT_EQ(peer.to_client, "error");
  nodes[2] = {};
  run();
  EXPECT_EQ(peer.node, 0);
  proxy.on_node_input(peer.id,
                      frame_bytes({.kind = FrameKind::kMove, .place = answered_to(2)}) +
                          frame_bytes({.place = answered_to(3)}, "dropped"),
                      now);
  EXPECT_EQ(peer.node, 2);
  EXPECT_EQ(peer.to_client, "error");
}

TEST_F(ProxyTest, UndecidedStreamTriesEveryNodeAndThenClosesAlone) {
  Peer& peer = open("b");
  Peer& other = open();
  for (NodeIndex node = 0; node < 3; ++node) {
    ASSERT_EQ(peer.node, node);
    signal(peer, FrameKind::kUndecided);
    run();
  }
  expect_dropped(peer, "no node has its last write's reply or its missed messages");
  EXPECT_EQ(other.node, 2);
}

TEST_F(ProxyTest, StreamClosesIfNoNodeServesItFor10Seconds) {
  Peer& peer = open("b");
  for (const Instant end = now + seconds(10); now < end; run()) {
    ASSERT_TRUE(peer.node);
    signal(peer, FrameKind::kMoveOrEnd);
  }
  if (peer.node) signal(peer, FrameKind::kMoveOrEnd);
  expect_dropped(peer, "no node could serve it");
}

TEST_F(ProxyTest, StreamWithAnIncompleteCommandSurvivesTwoMoves) {
  Peer& peer = open("b");
  for (const NodeIndex node : {NodeIndex{0}, NodeIndex{1}}) {
    kill(node);
    proxy.on_node_end(peer.id, now);
    run();
    ASSERT_EQ(peer.node, node + 1);
    answer(peer, 1);
    run(seconds(11));
  }
}

TEST_F(ProxyTest, ConnectionsCloseIfNoNodeIsReachableFor10Seconds) {
  Peer& peer = open();
  set_all(Outcome::kUnreachable, Outcome::kUnreachable);
  run(seconds(10));
  EXPECT_FALSE(peer.is_closed);
  run();
  expect_dropped(peer, "no node is reachable");
}

TEST_F(ProxyTest, StreamSurvivesARestartOfAllNodes) {
  Peer& peer = open("b");
  set_all(Outcome::kRefused, Outcome::kRefused);
  proxy.on_node_end(peer.id, now);
  run(seconds(8));
  nodes[1] = {};
  run();
  EXPECT_EQ(peer.node, 1);
}

TEST_F(ProxyTest, NewClientOfARefusingNodeGetsTheNextOne) {
  kill(0);
  EXPECT_EQ(accept().node, 1);
}

TEST_F(ProxyTest, RefusedStateIsCountedAndLogged) {
  Peer& peer = open();
  signal(peer, FrameKind::kMove);
  signal(peer, FrameKind::kEnd);
  expect_dropped(peer, "the next node did not continue it");
}

TEST_F(ProxyTest, CacheIsEmptiedWhenTheProxyLeavesItsNodeAndDoesNotLinger) {
  Peer& cache = open("b");
  wire::StreamPlace place = answered_to(1);
  place.listening = wire::Listening{Index(1), wire::Invalidation::kPush};
  proxy.on_node_input(cache.id, frame_bytes({.place = place, .journal = "journal"}), now);
  signal(open(), FrameKind::kMove);
  EXPECT_EQ(cache.to_client, to_output(wire::Invalidation::kPush));
  EXPECT_EQ(cache.node, 1U);
  EXPECT_EQ(hello_in(cache.to_node).place.listening, place.listening);
  EXPECT_THAT(cache.to_node, HasSubstr("journal"));
}

TEST_F(ProxyTest, IdleStreamThatReliesOnItsNodeClosesAtAMove) {
  Peer& peer = open();
  proxy.on_node_input(peer.id, frame_bytes({.place = {1, 1, Index(1), false, true}}), now);
  kill(0);
  run();
  expect_dropped(peer, std::string(wire::kTiedToNode));
}

TEST_F(ProxyTest, NoOtherNodeGetsTheInputOfAClientThatHasHungUp) {
  Peer& half_closed = open("bc");
  Peer& unread = open("b");
  Peer& fencing = open("b");
  proxy.on_client_end(half_closed.id, /*is_reset=*/false, now);
  answer(half_closed, 2, "reply");
  EXPECT_EQ(half_closed.to_client, "reply");
  unread.has_hung_up = true;
  kill(0);
  run(seconds(1));
  EXPECT_TRUE(half_closed.is_closed && unread.is_closed);
  ASSERT_EQ(fencing.node, 1);
  proxy.on_client_end(fencing.id, /*is_reset=*/false, now);
  EXPECT_TRUE(fencing.is_closed);
}

TEST_F(ProxyTest, ClientThatIsKilledBeforeItsFirstFrameMovesNoOther) {
  Peer& other = open();
  Peer& killed = accept();
  send(killed, "a");
  proxy.on_node_end(killed.id, now, /*is_final=*/true);
  expect_dropped(killed, "its node has closed it");
  run();
  EXPECT_FALSE(hello_in(other.to_node).is_resumed);
}

TEST_F(ProxyTest, LostLinkCountsAgainstACommandOnlyIfItsNodeHasFailed) {
  for (const bool restarts : {false, true}) {
    Peer& peer = open("b");
    for (int loss = 0; loss < 2; ++loss) {
      proxy.on_link_lost(peer.id, now);
      nodes[0].offer->run_id += restarts ? 1 : 0;
      run();
      answer(peer, 1);
    }
    EXPECT_EQ(hello_in(peer.to_node).fatal, restarts ? 2U : 0U);
  }
}

TEST_F(ProxyTest, StreamContinuesInItsClusterIfAnotherOneTakesTheAddress) {
  Peer& busy = open("b");
  nodes[0].offer->cluster = "other";
  run();
  EXPECT_EQ(busy.node, 1);
  EXPECT_EQ(accept().node, 1);
}

}  // namespace
}  // namespace kvcluster::proxy
