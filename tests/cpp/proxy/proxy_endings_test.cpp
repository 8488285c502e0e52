// Tests how a proxy ends connections between two pipelines.
#include "proxy/proxy_fixture.hpp"

namespace kvcluster::proxy {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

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

}  // namespace
}  // namespace kvcluster::proxy
