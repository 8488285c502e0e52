#include "proxy/proxy.hpp"

#include <gmock/gmock.h>

#include <array>

#include "proxy/frames.hpp"
#include "proxy/status_pages.hpp"

namespace kvcluster::proxy {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::Contains;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using wire::FrameKind;

constexpr Duration kTestRound = milliseconds(250);

// Runs a proxy with three nodes, whose probes end at once. It starts on the first node.
class ProxyTest : public ::testing::Test, Ports {
 protected:
  struct Node {
    Outcome readiness = Outcome::kPassed;
    Outcome client_port = Outcome::kPassed;
    std::optional<wire::StreamOffer> offer = wire::StreamOffer{"c", 1, Index(5)};
    Duration delay{};
  };
  struct Peer {
    ClientId id = 0;
    std::optional<NodeIndex> node{};
    Bytes to_node{};  // on the current connection
    Bytes to_client{};
    bool is_connecting = false;
    bool is_half_closed = false;  // toward the node
    bool is_closed = false;
    bool has_hung_up = false;
  };

  ProxyTest() { run(seconds(4)); }

  void run(Duration length = kTestRound) {
    for (const Instant end = now + length; now < end;) {
      now += kTestRound;
      Measurements round;
      for (NodeIndex index = 0; index < nodes.size(); ++index) {
        const Node& node = nodes[index];
        CheckResult result{node.readiness, "reason", now};
        if (result.has_answer()) result.offer = node.offer;
        proxy.on_result(index, result, now);
        round[index].sample.delay = node.delay;
      }
      proxy.tick(round, now);
      finish_connecting();
    }
  }
  // Lets time pass without a check.
  void wait(Duration length) {
    for (const Instant end = now + length; now < end;) {
      now += kWakeDelay;
      if (std::exchange(is_wake_due, false)) proxy.on_wake(now);
    }
  }
  // Returns at the last moment at which the proxy accepts clients.
  void begin_stop() {
    proxy.stop(now);
    wait(milliseconds(290));
  }
  void finish_connecting() {
    for (auto& [id, peer] : peers) {
      while (peer.is_connecting && nodes[*peer.node].client_port != Outcome::kUnreachable) {
        peer.is_connecting = false;
        proxy.on_connected(id, {nodes[*peer.node].client_port, "reason", now}, now);
      }
    }
  }
  Peer& accept() {
    const ClientId id = peers.size() + 1;
    peers[id].id = id;
    proxy.on_accepted(id, now, now);
    finish_connecting();
    return peers[id];
  }
  void send(const Peer& peer, BytesView bytes, bool is_encrypted = false) {
    ASSERT_TRUE(proxy.wants_input(peer.id));
    proxy.on_client_input(peer.id, bytes, is_encrypted, now);
  }
  void answer(const Peer& peer, std::uint64_t position, BytesView output = {}) {
    proxy.on_node_input(peer.id, frame_bytes({.place = answered_to(position)}, output), now);
  }
  void signal(const Peer& peer, FrameKind kind) {
    proxy.on_node_input(peer.id, frame_bytes({.kind = kind, .place = answered_to(1)}), now);
    finish_connecting();
  }
  // Returns a stream whose first byte is answered, and which has then sent `unanswered`.
  Peer& open(BytesView unanswered = {}) {
    Peer& peer = accept();
    send(peer, "a");
    answer(peer, 1);
    if (!unanswered.empty()) send(peer, unanswered);
    return peer;
  }
  void kill(NodeIndex node) { nodes[node] = {Outcome::kRefused, Outcome::kRefused}; }
  void set_all(Outcome readiness, Outcome client_port = Outcome::kPassed) {
    nodes.fill({readiness, client_port});
  }
  void expect_dropped(const Peer& peer, const std::string& reason) const {
    EXPECT_TRUE(peer.is_closed);
    EXPECT_THAT(lines, Contains(HasSubstr("closed a connection, because " + reason)));
  }

  Instant now{seconds(100)};
  std::array<Node, 3> nodes;
  std::map<ClientId, Peer> peers;
  std::vector<std::string> lines;
  std::size_t unsent = 0;
  bool is_wake_due = false;
  Proxy proxy{{Bytes(16, 'p'), {{"a", 1}, {"b", 1}, {"c", 1}}, 100}, *this, now};

 private:
  Peer& open_peer(ClientId id) {
    EXPECT_FALSE(peers.at(id).is_closed);
    return peers.at(id);
  }
  void connect(ClientId id, NodeIndex node) override {
    EXPECT_FALSE(std::exchange(open_peer(id).node, node));
    peers[id].is_connecting = true;
  }
  void disconnect(ClientId id) override {
    open_peer(id).node.reset();
    peers[id].to_node.clear();
    peers[id].is_connecting = false;
  }
  void send_to_node(ClientId id, BytesView bytes) override {
    EXPECT_TRUE(peers[id].node && !peers[id].is_connecting);
    peers[id].to_node += bytes;
  }
  void send_to_client(ClientId id, BytesView bytes) override { open_peer(id).to_client += bytes; }
  void end_input(ClientId id) override {
    EXPECT_FALSE(std::exchange(open_peer(id).is_half_closed, true));
  }
  void wake_soon() override { is_wake_due = true; }
  [[nodiscard]] std::size_t unsent_bytes() const override { return unsent; }
  void close(ClientId id) override { open_peer(id).is_closed = true; }
  bool has_hung_up(ClientId id) override { return peers[id].has_hung_up; }
  void log(std::string_view line) override { lines.emplace_back(line); }
};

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

TEST_F(ProxyTest, PageNamesASlowNodeThatAConnectionCannotLeave) {
  send(accept(), "hello", /*is_encrypted=*/true);
  nodes[0].delay = milliseconds(100);
  run(seconds(5));
  const std::string page = status_text(proxy, {.limit = 5}, {}, {now, 0});
  EXPECT_THAT(page, HasSubstr("Node a:1 is slow: it is often late, last by 100 ms.\n"));
  EXPECT_THAT(page, HasSubstr("stayed with slow node a:1, because a move would close"));
  EXPECT_THAT(metrics_text(proxy, {}, {}), HasSubstr("node_slow{node=\"a:1\"} 1\n"));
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

TEST_F(ProxyTest, RefusalReachesANewClientButIsNoReplyAfterAMove) {
  Peer& moved = open("b");
  Peer& fresh = accept();
  send(fresh, "a");
  proxy.on_node_input(fresh.id, "-ERR full\r\n", now);
  EXPECT_EQ(fresh.to_client, "-ERR full\r\n");
  signal(moved, FrameKind::kMove);
  proxy.on_node_input(moved.id, "-ERR full\r\n", now);
  expect_dropped(moved, "its node refused it: ERR full");
  EXPECT_EQ(moved.to_client, "");
}

TEST_F(ProxyTest, RefusedStateIsCountedAndLogged) {
  Peer& peer = open();
  signal(peer, FrameKind::kMove);
  signal(peer, FrameKind::kEnd);
  expect_dropped(peer, "the next node did not continue it");
}

TEST_F(ProxyTest, MalformedFrameClosesItsConnection) {
  Peer& peer = open("b");
  proxy.on_node_input(peer.id, "+OK\r\n", now);
  expect_dropped(peer, "its node sent a malformed frame");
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

TEST_F(ProxyTest, StopEndsAConnectionAfterItsWholePipeline) {
  Peer& idle = open();
  Peer& busy = open();
  begin_stop();
  EXPECT_TRUE(proxy.accepts_clients(now));
  send(busy, "b");
  wait(milliseconds(10));
  EXPECT_FALSE(proxy.accepts_clients(now));
  expect_dropped(idle, "the proxy is stopping");
  answer(busy, 2, "1");
  wait(milliseconds(30));
  EXPECT_EQ(busy.to_client, "") << "the client would start another pipeline";
  send(busy, "c");
  EXPECT_EQ(busy.to_client, "1");
  wait(milliseconds(200));
  answer(busy, 3, "2");
  wait(milliseconds(10));
  EXPECT_TRUE(busy.is_closed);
  EXPECT_EQ(busy.to_client, "12");
  EXPECT_EQ(proxy.counters().ended, 2U);
  EXPECT_EQ(proxy.counters().closed, 0U);
}

TEST_F(ProxyTest, StopLetsTheNodeEndABlockedOrPassedThroughConnection) {
  Peer& blocked = open("b");
  proxy.on_node_input(blocked.id, frame_bytes({.place = answered_to(1), .is_waiting = true}), now);
  Peer& plain = accept();
  send(plain, "tls", /*is_encrypted=*/true);
  begin_stop();
  wait(milliseconds(10));
  for (Peer* const peer : {&blocked, &plain}) {
    EXPECT_TRUE(peer->is_half_closed && !proxy.wants_input(peer->id));
    peer == &plain ? proxy.on_node_input(peer->id, "late", now) : answer(*peer, 2, "late");
    proxy.on_node_end(peer->id, now, /*is_final=*/true);
    EXPECT_EQ(peer->to_client, "late");
  }
  EXPECT_EQ(proxy.counters().ended, 1U);
  EXPECT_EQ(proxy.counters().closed, 0U);
}

TEST_F(ProxyTest, StopWaitsOneSecondForAPauseAndReportsAMissingReply) {
  Peer& peer = open("b");
  begin_stop();
  wait(seconds(1));
  EXPECT_TRUE(proxy.wants_input(peer.id));
  wait(milliseconds(10));
  EXPECT_TRUE(peer.is_half_closed && !peer.is_closed);
  wait(milliseconds(600));
  expect_dropped(peer, "the proxy is stopping. An unanswered command may have run");
  EXPECT_EQ(proxy.counters().closed, 1U);
}

TEST_F(ProxyTest, StreamMovesDuringAStop) {
  Peer& peer = open("b");
  begin_stop();
  wait(milliseconds(100));
  kill(0);
  proxy.on_link_lost(peer.id, now);
  run();
  answer(peer, 2, "saved");
  wait(milliseconds(50));
  EXPECT_TRUE(peer.is_closed);
  EXPECT_EQ(peer.to_client, "saved");
}

TEST_F(ProxyTest, OutdatedLoginEndsOnlyAStreamThatCouldMove) {
  Peer& outdated = open("b");
  Peer& subscriber = open("b");
  Peer& renewed = open("b");
  for (const Peer* peer : {&outdated, &subscriber, &renewed}) {
    const wire::StreamPlace place{2, 2, Index(1), false, peer == &subscriber};
    proxy.on_node_input(peer->id, frame_bytes({.place = place, .is_login_outdated = true}, "1"),
                        now);
  }
  send(renewed, "c");
  answer(renewed, 3, "2");
  wait(seconds(2));
  expect_dropped(outdated, "its node would no longer accept its login");
  EXPECT_EQ(outdated.to_client + subscriber.to_client + renewed.to_client, "1112");
  EXPECT_FALSE(subscriber.is_closed || renewed.is_closed || is_wake_due);
}

TEST_F(ProxyTest, StreamContinuesInItsClusterIfAnotherOneTakesTheAddress) {
  Peer& busy = open("b");
  nodes[0].offer->cluster = "other";
  run();
  EXPECT_EQ(busy.node, 1);
  EXPECT_EQ(accept().node, 1);
}

TEST_F(ProxyTest, PageShowsTheNodes) {
  nodes[1].readiness = Outcome::kNotReady;
  open();
  run();
  EXPECT_EQ(
      status_text(proxy, {.open = 2, .limit = 5}, {}, {now, 0}),
      "The proxy uses node a:1.\nThe proxy can serve.\nIt has 2 of at most 5 connections.\n"
      "Protected: 1\n\nNode a:1 is ready.\nNode b:1 is not usable: it is not ready (reason).\n"
      "Node c:1 is ready.\n");
}

TEST_F(ProxyTest, PageAndMetricsCountTheUnprotectedConnections) {
  send(accept(), "hello", /*is_encrypted=*/true);
  open(Bytes(200, 'x'));
  const std::string page = status_text(proxy, {.limit = 5}, {"node a:1: why", true}, {now, 0});
  for (const char* const part :
       {"leaves connections unprotected", "Protected: 0\n", "Unprotected: 1, because their TLS",
        "Unprotected: 1, because they have too much", "node a:1: why", "certificate expires soon"})
    EXPECT_THAT(page, HasSubstr(part));
  EXPECT_THAT(metrics_text(proxy, {}, {}), HasSubstr("connections{reason=\"tls\"} 1\n"));
}

TEST_F(ProxyTest, PageKeepsOutagesMovesAndClosesWithTheirTimes) {
  for (int count = 0; count < 2; ++count) send(accept(), "hello", /*is_encrypted=*/true);
  const Instant start = now;
  set_all(Outcome::kNotReady);
  run(seconds(5));
  set_all(Outcome::kPassed);
  kill(0);
  run(seconds(55));
  const std::string page = status_text(proxy, {.limit = 5}, {}, {now, (now - start) / seconds(1)});
  EXPECT_THAT(page, HasSubstr("1970-01-01 00:00:01 to 00:00:06 UTC  no node was usable\n"));
  EXPECT_THAT(page, HasSubstr("00:00:06 UTC  moved to node b:1 from a:1, which is not usable"));
  EXPECT_THAT(page, HasSubstr(" UTC  closed 2, because "));
}

TEST_F(ProxyTest, PageSaysThatNoWriteCanCommit) {
  proxy.on_result(0, {.detail = "", .offer = nodes[0].offer, .are_writes_stalled = true}, now);
  EXPECT_THAT(status_text(proxy, {.limit = 5}, {}, {now, 0}), HasSubstr("No write can commit"));
  run();
  EXPECT_THAT(status_text(proxy, {.limit = 5}, {}, {now, 0}), HasSubstr("no write could commit"));
}

TEST_F(ProxyTest, MetricsShowTheNodes) {
  nodes[1].readiness = Outcome::kNotReady;
  run();
  const std::string metrics = metrics_text(proxy, {}, {});
  EXPECT_THAT(metrics, HasSubstr("\nkvcluster_proxy_usable_nodes 2\n"));
  EXPECT_THAT(metrics, HasSubstr("\nkvcluster_proxy_node_usable{node=\"b:1\"} 0\n"));
  EXPECT_THAT(metrics, HasSubstr("\nkvcluster_proxy_node_in_use{node=\"a:1\"} 1\n"));
}

}  // namespace
}  // namespace kvcluster::proxy
