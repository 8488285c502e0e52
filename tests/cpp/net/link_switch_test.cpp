// A link whose retransmissions stay unanswered switches to a new connection. The kernel really
// drops the packets, so these tests run on the real clock.
#include <gmock/gmock.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>

#include "net/peer_node.hpp"

namespace kvcluster::net {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr std::chrono::seconds kPatience(60);

class LinkSwitch : public testing::Test {
 protected:
  void SetUp() override {
    node2.hello_timeout = kPatience;
    node2.on_incoming = [this](asio::ip::tcp::socket& socket) {
      if (first_connection < 0) first_connection = ::dup(socket.native_handle());
    };
    node2.listen();
    PeerLinkOptions options;
    options.hello_timeout = options.connect_timeout = kPatience;
    node1.dial(2, node2.listener->address(), options);
    ASSERT_TRUE(loop.run_until([&] { return node1.link->is_up(); }, kPatience));
  }
  void TearDown() override { ::close(first_connection); }

  // Drops all packets of the first connection, and sends a message on it. Unlike a socket filter,
  // an unreachable minimum TTL needs no privilege.
  void lose_packets() {
    require_ttl(255);
    ASSERT_TRUE(node1.link->send(heartbeat(1, 2, 1)));
  }
  void require_ttl(int ttl) const {
    ASSERT_EQ(::setsockopt(first_connection, IPPROTO_IP, IP_MINTTL, &ttl, sizeof(ttl)), 0);
  }

  Loop loop;
  Node node1{loop, 1};
  Node node2{loop, 2};
  int first_connection = -1;
};

TEST_F(LinkSwitch, DeliversOnlyTheMessagesFromTheSwitchOn) {
  node1.on_replaced = [&] { node1.link->send_now(heartbeat(1, 2, 2)); };
  lose_packets();
  ASSERT_TRUE(loop.run_until([&] { return !node2.received.empty(); }, kPatience));
  EXPECT_TRUE(node2.received == std::vector<PeerMessage>{heartbeat(1, 2, 2)});
  EXPECT_THAT(node1.loss_reasons, IsEmpty());
  EXPECT_EQ(node1.hello_replies.size(), 1U);
}

// After an orderly close, the kernel would go on to retransmit the old messages.
TEST_F(LinkSwitch, ResetsTheReplacedConnection) {
  node2.close_inbound_links();  // first_connection keeps the connection open
  node1.on_replaced = [&] { require_ttl(0); };
  lose_packets();
  pollfd end{.fd = first_connection, .events = POLLRDHUP, .revents = 0};
  ASSERT_TRUE(loop.run_until([&] { return ::poll(&end, 1, 0) == 1; }, kPatience));
  int error = 0;
  socklen_t size = sizeof(error);
  ASSERT_EQ(::getsockopt(first_connection, SOL_SOCKET, SO_ERROR, &error, &size), 0);
  EXPECT_EQ(error, ECONNRESET);
}

TEST_F(LinkSwitch, SendsNoQueuedMessageToARestartedPeer) {
  node1.on_replaced = [&] { node1.link->send(heartbeat(1, 2, 2)); };
  node2.run_id = 1;
  lose_packets();
  ASSERT_TRUE(loop.run_until([&] { return node1.hello_replies.size() == 2; }, kPatience));
  EXPECT_THAT(node1.loss_reasons, ElementsAre("the peer has restarted"));
  EXPECT_TRUE(node2.received.empty());
}

TEST_F(LinkSwitch, RefusalLosesTheLink) {
  node1.on_replaced = [] {};
  node2.refusal = "no";
  lose_packets();
  ASSERT_TRUE(loop.run_until([&] { return !node1.refusals.empty(); }, kPatience));
  EXPECT_THAT(node1.loss_reasons, ElementsAre("refused: no"));
}

TEST_F(LinkSwitch, LargeFrameThatHasPartlyArrivedKeepsItsConnection) {
  ASSERT_TRUE(node1.link->send(replica::Forward{1, Slice::of(Bytes(64U << 20U, 'x'))}));
  const auto& inbound = *node2.inbound_links.at(0);
  while (inbound.bytes_received() < 8U << 20U) {  // run_until() may deliver the frame in one step
    loop.flush_queue.flush();
    loop.io.restart();
    ASSERT_EQ(loop.io.run_one_for(kPatience), 1U);
  }
  lose_packets();
  EXPECT_FALSE(
      loop.run_until([&] { return node1.link->counters().dials > 1; }, std::chrono::seconds(2)));
  EXPECT_TRUE(node2.received.empty());
}

TEST_F(LinkSwitch, PeerThatDoesNotReadCausesNoDial) {
  node2.close_inbound_links();  // first_connection keeps the connection open
  const replica::Forward large{1, Slice::of(Bytes(16U << 20U, 'x'))};
  ASSERT_TRUE(node1.link->send(large));
  EXPECT_FALSE(
      loop.run_until([&] { return node1.link->counters().dials > 1; }, std::chrono::seconds(2)));
  EXPECT_GT(node1.link->queued_bytes(), 0U);
}

}  // namespace
}  // namespace kvcluster::net
