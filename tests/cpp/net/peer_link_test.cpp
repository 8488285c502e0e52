#include "net/peer_link.hpp"

#include <gtest/gtest.h>

#include <asio/buffer.hpp>
#include <asio/ip/tcp.hpp>
#include <asio/write.hpp>
#include <memory>
#include <string>
#include <vector>

#include "net/peer_node.hpp"
#include "wire/peer_frame.hpp"
#include "wire/peer_hello.hpp"
#include "wire/random_peer_message.hpp"

namespace kvcluster::net {
namespace {

using PeerLinkTest = PeerTest;

TEST_F(PeerLinkTest, ExchangesHellos) {
  connect_nodes();
  ASSERT_EQ(node2.hellos.size(), 1U);
  EXPECT_EQ(node2.hellos[0], hello(1, 2));
  ASSERT_EQ(node1.hello_replies.size(), 1U);
  EXPECT_EQ(node1.hello_replies[0], hello(2, 1));
  EXPECT_EQ(node2.inbound_links[0]->hello(), hello(1, 2));
}

TEST_F(PeerLinkTest, DeliversAllMessageTypesInOrder) {
  connect_nodes();
  wire::RandomPeerMessage random(42);
  std::vector<PeerMessage> sent;
  for (int i = 0; i < 300; ++i) {
    PeerMessage message = random.next();
    if (auto* raft_message = std::get_if<raft::Message>(&message)) {
      raft_message->from = NodeId(1);
      raft_message->to = NodeId(2);
    }
    node1.link->send(message);
    sent.push_back(std::move(message));
  }
  ASSERT_TRUE(loop.run_until([&] { return node2.received.size() == sent.size(); }));
  EXPECT_TRUE(node2.received == sent);
  EXPECT_EQ(node2.frames, 1) << "messages from one iteration share a frame";
  EXPECT_EQ(node1.link->counters().messages_sent, 300U);
  EXPECT_EQ(node1.link->counters().messages_dropped, 0U);
}

TEST_F(PeerLinkTest, UsesOneConnectionPerDirection) {
  connect_nodes();
  node1.listen();
  node2.dial(1, node1.listener->address());
  ASSERT_TRUE(loop.run_until([&] { return node2.link->is_up(); }));
  node1.link->send(heartbeat(1, 2));
  node2.link->send(heartbeat(2, 1));
  EXPECT_TRUE(
      loop.run_until([&] { return node1.received.size() == 1 && node2.received.size() == 1; }));
}

TEST_F(PeerLinkTest, DeliversLargeMessage) {
  connect_nodes();
  const replica::Forward large{1, Slice::of(Bytes(15U << 20U, 'v'))};
  node1.link->send(large);
  ASSERT_TRUE(loop.run_until([&] { return node2.received.size() == 1; }));
  EXPECT_TRUE(node2.received[0] == PeerMessage(large));
}

TEST_F(PeerLinkTest, DeliversFrameWithMorePiecesThanOneWriteTakes) {
  connect_nodes();
  std::vector<PeerMessage> sent;
  for (char fill = 0; fill < 100; ++fill) {
    sent.emplace_back(
        replica::Forward{1, Slice::of(Bytes(wire::GatherBuffer::kMinSharedBytes, fill))});
    ASSERT_TRUE(node1.link->send(sent.back()));
  }
  ASSERT_TRUE(loop.run_until([&] { return node2.received.size() == sent.size(); }));
  EXPECT_TRUE(node2.received == sent);
  EXPECT_EQ(node2.frames, 1);
}

TEST_F(PeerLinkTest, DropsOversizedMessageAndStaysUp) {
  connect_nodes();
  EXPECT_FALSE(
      node1.link->send(replica::Forward{1, Slice::of(Bytes(wire::kMaxFrameBytes + 1, 'v'))}));
  EXPECT_TRUE(node1.link->send(heartbeat(1, 2)));
  ASSERT_TRUE(loop.run_until([&] { return node2.received.size() == 1; }));
  EXPECT_EQ(node1.link->counters().messages_dropped, 1U);
}

TEST_F(PeerLinkTest, SplitsLargeBatchAcrossFrames) {
  connect_nodes();
  for (int i = 0; i < 3; ++i) {
    node1.link->send(replica::Forward{1, Slice::of(Bytes(7U << 20U, 'v'))});
  }
  ASSERT_TRUE(loop.run_until([&] { return node2.received.size() == 3; }));
  EXPECT_EQ(node2.frames, 2);
}

TEST_F(PeerLinkTest, DropsMessagesWhenQueueIsFull) {
  PeerLinkOptions options;
  options.max_queue_bytes = 1U << 20U;
  // This peer replies to the hello and never reads.
  asio::ip::tcp::acceptor acceptor(loop.io, {asio::ip::make_address("127.0.0.1"), 0});
  asio::ip::tcp::socket peer(loop.io);
  Bytes reply;
  wire::encode(hello(2, 1), reply);
  acceptor.async_accept(peer,
                        [&](const std::error_code&) { asio::write(peer, asio::buffer(reply)); });
  node1.dial(2, {"127.0.0.1", acceptor.local_endpoint().port()}, options);
  ASSERT_TRUE(loop.run_until([&] { return node1.link->is_up(); }));
  const Slice payload = Slice::of(Bytes(64U << 10U, 'v'));
  for (int flush_queue = 0; flush_queue < 1000 && node1.link->counters().messages_dropped < 10;
       ++flush_queue) {
    const std::uint64_t dropped = node1.link->counters().messages_dropped;
    const bool accepted = node1.link->send(replica::Forward{1, payload});
    loop.iterate_once();
    ASSERT_EQ(node1.link->counters().messages_dropped, dropped + (accepted ? 0 : 1))
        << "an accepted message must not be dropped while the link is up";
    ASSERT_LE(node1.link->queued_bytes(), options.max_queue_bytes);
  }
  EXPECT_EQ(node1.link->counters().messages_dropped, 10U);
  EXPECT_TRUE(node1.link->is_up());
}

TEST_F(PeerLinkTest, DropsMessagesWhileDisconnected) {
  connect_nodes();
  node2.close_inbound_links();
  node2.listener.reset();
  ASSERT_TRUE(loop.run_until([&] { return node1.loss_reasons.size() == 1; }));
  EXPECT_FALSE(node1.link->send(heartbeat(1, 2)));
  EXPECT_EQ(node1.link->counters().messages_dropped, 1U);
  EXPECT_FALSE(node1.link->is_up());
  EXPECT_FALSE(node1.link->last_error().empty());
}

TEST_F(PeerLinkTest, ReconnectsAfterRemoteClose) {
  connect_nodes();
  node2.close_inbound_links();
  ASSERT_TRUE(loop.run_until(
      [&] { return node1.hello_replies.size() == 2 && node2.inbound_links.size() == 1; }));
  EXPECT_EQ(node1.loss_reasons, std::vector<std::string>{"closed by the peer"});
  node1.link->send(heartbeat(1, 2, 7));
  ASSERT_TRUE(loop.run_until([&] { return node2.received.size() == 1; }));
  EXPECT_TRUE(node2.received[0] == PeerMessage(heartbeat(1, 2, 7)));
}

TEST_F(PeerLinkTest, RetriesUntilPeerListens) {
  node2.listen();
  const Endpoint address = node2.listener->address();
  node2.listener.reset();
  node1.dial(2, address);
  ASSERT_TRUE(loop.run_until([&] { return node1.link->counters().dials >= 3; }));
  node2.listen(address.port);
  EXPECT_TRUE(loop.run_until([&] { return node1.link->is_up(); }));
  EXPECT_TRUE(node1.loss_reasons.empty())
      << "a link that was never up must not be reported as lost";
}

TEST_F(PeerLinkTest, DialNowSkipsBackoff) {
  node2.listen();
  const Endpoint address = node2.listener->address();
  node2.listener.reset();
  PeerLinkOptions options;
  options.backoff_min = std::chrono::hours(1);
  options.backoff_max = std::chrono::hours(1);
  node1.dial(2, address, options);
  ASSERT_TRUE(loop.run_until([&] {
    return node1.link->counters().dials == 1 && node1.link->last_error().starts_with("connecting");
  }));
  node2.listen(address.port);
  node1.link->dial_now();
  EXPECT_TRUE(loop.run_until([&] { return node1.link->is_up(); }));
}

TEST_F(PeerLinkTest, RedialSendsNewHello) {
  connect_nodes();
  node1.link->redial();
  EXPECT_FALSE(node1.link->is_up());
  ASSERT_TRUE(loop.run_until([&] { return node2.hellos.size() == 2 && node1.link->is_up(); }));
  EXPECT_TRUE(node1.loss_reasons.empty());
}

TEST_F(PeerLinkTest, ReportsRefusalMessage) {
  node2.listen();
  node2.refusal = "node 1 has lost its disk: add it as a new member";
  node1.dial(2, node2.listener->address());
  ASSERT_TRUE(loop.run_until([&] { return node1.refusals.size() == 1; }));
  EXPECT_EQ(node1.refusals[0], "node 1 has lost its disk: add it as a new member");
  EXPECT_EQ(node1.link->last_error(), "refused: node 1 has lost its disk: add it as a new member");
  EXPECT_TRUE(node1.hello_replies.empty());
  EXPECT_TRUE(node1.loss_reasons.empty());
}

TEST_F(PeerLinkTest, RetriesAfterRefusal) {
  node2.listen();
  node2.refusal = "not now";
  node1.dial(2, node2.listener->address());
  ASSERT_TRUE(loop.run_until([&] { return node1.refusals.size() == 1; }));
  node2.refusal.reset();
  EXPECT_TRUE(loop.run_until([&] { return node1.link->is_up(); }));
}

TEST_F(PeerLinkTest, RejectsReplyFromWrongNode) {
  node2.listen();
  node2.reply_id = 9;
  node1.dial(2, node2.listener->address());
  ASSERT_TRUE(loop.run_until([&] { return !node1.refusals.empty(); }));
  EXPECT_EQ(node1.refusals[0],
            "found node 9 at " + node2.listener->address().text() + ", expected node 2");
}

TEST_F(PeerLinkTest, ReportsUnknownProtocol) {
  asio::ip::tcp::acceptor acceptor(loop.io, {asio::ip::make_address("127.0.0.1"), 0});
  asio::ip::tcp::socket redis(loop.io);
  acceptor.async_accept(redis, [&](const std::error_code&) {
    asio::write(redis, asio::buffer(std::string("-ERR unknown command\r\n")));
  });
  node1.dial(2, {"127.0.0.1", acceptor.local_endpoint().port()});
  ASSERT_TRUE(loop.run_until([&] { return node1.refusals.size() == 1; }));
  EXPECT_EQ(node1.refusals[0], "the peer is not a kvcluster node");
}

TEST_F(PeerLinkTest, HelloTimeout) {
  asio::ip::tcp::acceptor acceptor(loop.io, {asio::ip::make_address("127.0.0.1"), 0});
  PeerLinkOptions options;
  options.hello_timeout = std::chrono::milliseconds(20);
  node1.dial(2, {"127.0.0.1", acceptor.local_endpoint().port()}, options);
  ASSERT_TRUE(loop.run_until([&] { return node1.link->counters().dials >= 2; }));
  EXPECT_EQ(node1.link->last_error(), "handshake timed out");
}

TEST_F(PeerLinkTest, UnexpectedInputClosesLink) {
  asio::ip::tcp::acceptor acceptor(loop.io, {asio::ip::make_address("127.0.0.1"), 0});
  asio::ip::tcp::socket peer(loop.io);
  Bytes reply;
  wire::encode(hello(2, 1), reply);
  acceptor.async_accept(peer,
                        [&](const std::error_code&) { asio::write(peer, asio::buffer(reply)); });
  node1.dial(2, {"127.0.0.1", acceptor.local_endpoint().port()});
  ASSERT_TRUE(loop.run_until([&] { return node1.link->is_up(); }));
  asio::write(peer, asio::buffer("x", 1));
  ASSERT_TRUE(loop.run_until([&] { return node1.loss_reasons.size() == 1; }));
  EXPECT_EQ(node1.loss_reasons[0], "the peer sent unexpected data");
}

TEST_F(PeerLinkTest, ReportsProgressOnLargeMessage) {
  node2.listen();
  node1.dial(2, node2.listener->address());
  ASSERT_TRUE(loop.run_until([&] { return node1.link->is_up(); }));
  replica::Forward large;
  large.request = Slice::of(Bytes(15U << 20U, 'x'));
  ASSERT_TRUE(node1.link->send(large));
  loop.flush_queue.flush();
  ASSERT_TRUE(loop.run_until([&] { return node2.received.size() == 1; }));
  EXPECT_GT(node2.progress_calls, 1);
}

TEST_F(PeerLinkTest, DestroyInsideCallback) {
  struct Dropper final : PeerLinkHandler {
    replica::Hello hello_for(PeerLink& /*link*/) override { return hello(1, 2); }
    void on_link_up(PeerLink& /*link*/, const replica::Hello& /*theirs*/) override { link.reset(); }
    void on_link_lost(PeerLink& /*link*/, const std::string& /*why*/) override { ADD_FAILURE(); }
    void on_link_refused(PeerLink& /*link*/, const Error& /*why*/) override { ADD_FAILURE(); }
    std::unique_ptr<PeerLink> link;
  } dropper;
  node2.listen();
  PeerLinkOptions options;
  options.peer = NodeId(2);
  options.address = node2.listener->address();
  dropper.link = std::make_unique<PeerLink>(loop.io, loop.flush_queue, options, dropper);
  ASSERT_TRUE(loop.run_until([&] { return node2.close_reasons.size() == 1; }));
  EXPECT_EQ(dropper.link, nullptr);
}

}  // namespace
}  // namespace kvcluster::net
