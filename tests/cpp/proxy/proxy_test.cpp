// Tests how a proxy passes bytes on, and limits its memory.
#include "proxy/proxy_fixture.hpp"

namespace kvcluster::proxy {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::Contains;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using wire::FrameKind;

TEST_F(ProxyTest, LargestStreamOverTheBudgetCannotMoveUntilItIsAnswered) {
  Peer& answered = open(Bytes(101, 'b'));
  answer(answered, 102);
  Peer& large = open(Bytes(70, 'b'));
  Peer& small = open(Bytes(40, 'b'));
  EXPECT_EQ(proxy.held_bytes(), 40U);
  EXPECT_EQ(proxy.counters().released, 2U);
  kill(0);
  run(seconds(1));
  expect_dropped(large, "it had too much data in flight");
  EXPECT_EQ(small.node, 1);
  EXPECT_EQ(answered.node, 1);
  proxy.on_client_end(small.id, /*is_reset=*/true, now);
  EXPECT_EQ(proxy.held_bytes(), 0U);
}

TEST_F(ProxyTest, ConnectionIsPassedThroughWithTlsOrWithoutAnOffer) {
  Peer& encrypted = accept();
  send(encrypted, "hello", /*is_encrypted=*/true);
  nodes[0].offer.reset();
  run();
  Peer& old = accept();
  send(old, "hello");
  for (const Peer* peer : {&encrypted, &old}) {
    proxy.on_node_input(peer->id, "\x80", now);
    EXPECT_EQ(peer->to_node + peer->to_client, "hello\x80");
  }
  EXPECT_EQ(proxy.counters().unprotected, 2U);
  nodes[0].readiness = Outcome::kUnanswered;
  run(seconds(2));
  EXPECT_TRUE(encrypted.is_closed);
  expect_dropped(old, "it was only passed through");
}

TEST_F(ProxyTest, RefusalReachesANewClientButAMovedOneTriesTheOtherNodes) {
  Peer& moved = open("b");
  Peer& fresh = accept();
  send(fresh, "a");
  proxy.on_node_input(fresh.id, "-ERR full\r\n", now);
  EXPECT_EQ(fresh.to_client, "-ERR full\r\n");
  signal(moved, FrameKind::kMove);
  for (const NodeIndex node : {1U, 0U, 2U}) {
    ASSERT_EQ(moved.node, node);
    proxy.on_node_input(moved.id, "-ERR full\r\n", now);
    run();
  }
  expect_dropped(moved, "its node refused it: ERR full");
  EXPECT_EQ(moved.to_client, "");
}

TEST_F(ProxyTest, MalformedFrameClosesItsConnection) {
  Peer& peer = open("b");
  proxy.on_node_input(peer.id, "+OK\r\n", now);
  expect_dropped(peer, "its node sent a malformed frame");
}

TEST_F(ProxyTest, ClientThatHangsUpDuringASlowConnectionRequestIsClosed) {
  nodes[0].client_port = Outcome::kUnreachable;
  Peer& prompt = accept();
  Peer& late = accept();
  Peer& patient = accept();
  prompt.has_hung_up = late.has_hung_up = true;
  proxy.on_connected(prompt.id, {Outcome::kPassed, "", now}, now + milliseconds(399));
  proxy.on_connected(late.id, {Outcome::kPassed, "", now}, now + milliseconds(400));
  proxy.on_connected(patient.id, {Outcome::kPassed, "", now}, now + milliseconds(400));
  EXPECT_TRUE(late.is_closed);
  EXPECT_TRUE(proxy.wants_input(prompt.id) && proxy.wants_input(patient.id));
}

TEST_F(ProxyTest, InputThatWasAbandonedDuringAPauseOfTheProxyIsDropped) {
  Peer& before_tick = open();
  Peer& after_tick = open();
  Peer& patient = open();
  Peer& later = open();
  before_tick.has_hung_up = after_tick.has_hung_up = later.has_hung_up = true;
  now += seconds(2);
  send(before_tick, "b");
  run();
  send(after_tick, "b");
  send(patient, "b");
  run();
  send(later, "b");
  EXPECT_TRUE(before_tick.is_closed && after_tick.is_closed);
  EXPECT_THAT(patient.to_node, EndsWith("ab"));
  EXPECT_THAT(later.to_node, EndsWith("ab"));
}

TEST_F(ProxyTest, ResultDoesNotDependOnWhereTheNodesOutputIsSplit) {
  const Bytes frame = frame_bytes({.place = answered_to(1), .state = "redis-py"}, "-ERR a-b\r\n");
  for (const Bytes& bytes : {frame, Bytes("-ERR a-b\r\n")}) {
    for (std::size_t split = 1; split < bytes.size(); ++split) {
      Peer& peer = accept();
      send(peer, "a");
      proxy.on_node_input(peer.id, bytes.substr(0, split), now);
      proxy.on_node_input(peer.id, bytes.substr(split), now);
      EXPECT_EQ(peer.to_client, "-ERR a-b\r\n") << split;
      EXPECT_EQ(peer.is_closed, bytes != frame) << split;
    }
  }
}

TEST_F(ProxyTest, LogHasTheNodesReasonAndCountsItsRepetitions) {
  signal(open(), FrameKind::kEnd);
  EXPECT_THAT(lines, ::testing::Not(Contains(HasSubstr("closed"))));
  const Bytes end = frame_bytes({.kind = FrameKind::kEnd, .place = answered_to(1), .state = "x\a"});
  for (int i = 0; i < 3; ++i) proxy.on_node_input(open().id, end, now);
  EXPECT_EQ(lines.back(), "closed a connection, because x?");
  run(seconds(10));
  EXPECT_EQ(lines.back(), "closed a connection, because x? (2 more)");
}

TEST_F(ProxyTest, UnsentOutputMakesLargeRepliesPassAndFinallyExhaustsTheMemory) {
  Peer& reader = open("b");
  Peer& writer = open("b");
  const Bytes frame = frame_bytes({.place = answered_to(2)}, "12345");
  proxy.on_node_input(reader.id, frame.substr(0, frame.size() - 2), now);
  EXPECT_EQ(reader.to_client, "");
  unsent = 200;
  proxy.on_node_input(reader.id, "4", now);
  EXPECT_EQ(reader.to_client, "1234");
  send(writer, "c");
  EXPECT_EQ(proxy.counters().released, 1U);
  EXPECT_FALSE(proxy.is_out_of_memory());
  unsent = 299;
  EXPECT_TRUE(proxy.is_out_of_memory());
  proxy.evict(writer.id, now);
  expect_dropped(writer, "it held the most data");
  EXPECT_FALSE(proxy.is_out_of_memory());
}

}  // namespace
}  // namespace kvcluster::proxy
