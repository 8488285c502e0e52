// Tests peer authentication with a shared secret.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <asio/buffer.hpp>
#include <asio/ip/tcp.hpp>
#include <asio/write.hpp>
#include <functional>
#include <memory>
#include <string>

#include "net/peer_node.hpp"
#include "net/peer_tls.hpp"
#include "net/raw_client.hpp"
#include "wire/peer_hello.hpp"
#include "wire/random_peer_message.hpp"

namespace kvcluster::net {
namespace {

using testing::HasSubstr;

const std::string kSecret = "an oak, a harbour, eleven spoons";
const std::string kOtherSecret = "a lamp, a river, two hundred mules";

std::shared_ptr<const PeerTls> tls(const std::string& secrets) {
  return secrets.empty() ? nullptr : PeerTls::make(secrets).value();
}

class PeerSecretTest : public PeerTest {
 protected:
  void listen_with(const std::string& secrets, bool plain_peers = false) {
    ListenerOptions options;
    options.tls = tls(secrets);
    options.plain_peers = plain_peers;
    node2.listen(0, options);
  }
  void dial_with(const std::string& secrets, bool allow_plaintext = false) {
    PeerLinkOptions options;
    options.tls = tls(secrets);
    options.allow_plaintext = allow_plaintext;
    node1.dial(2, node2.listener->address(), options);
  }
  void expect_refused(const std::string& message) {
    ASSERT_TRUE(loop.run_until([&] { return !node1.refusals.empty(); }))
        << node1.link->last_error();
    EXPECT_THAT(node1.refusals[0], HasSubstr(message));
    EXPECT_TRUE(node2.hellos.empty()) << "no hello may be processed before authentication";
  }
  [[nodiscard]] bool wait_until_up() {
    return loop.run_until([&] { return node1.link->is_up() && node2.inbound_links.size() == 1; });
  }
};

TEST_F(PeerSecretTest, DeliversMessagesWithMatchingSecret) {
  listen_with(kSecret);
  dial_with(kSecret);
  ASSERT_TRUE(wait_until_up()) << node1.link->last_error();
  wire::RandomPeerMessage random(7);
  std::vector<PeerMessage> sent;
  for (int i = 0; i < 300; ++i) {
    PeerMessage message = random.next();
    if (auto* raft_message = std::get_if<raft::Message>(&message)) {
      raft_message->from = NodeId(1);
      raft_message->to = NodeId(2);
    }
    ASSERT_TRUE(node1.link->send(message));
    sent.push_back(std::move(message));
    if (i % 10 == 0) loop.iterate_once();
  }
  ASSERT_TRUE(loop.run_until([&] { return node2.received.size() == sent.size(); }));
  EXPECT_TRUE(node2.received == sent);
}

TEST_F(PeerSecretTest, DeliversLargeMessages) {
  listen_with(kSecret);
  dial_with(kSecret);
  ASSERT_TRUE(wait_until_up());
  std::vector<PeerMessage> sent;
  for (char c = 'a'; c < 'e'; ++c) {
    sent.push_back(replica::Forward{1, Slice::of(Bytes(7U << 20U, c))});
    ASSERT_TRUE(node1.link->send(sent.back()));
  }
  ASSERT_TRUE(loop.run_until([&] { return node2.received.size() == sent.size(); }));
  EXPECT_TRUE(node2.received == sent);
  const auto& written = loop.flush_queue.peer_traffic.out;
  EXPECT_GT(written.bytes / written.calls, 128U << 10U) << "a write must carry many TLS records";
}

TEST_F(PeerSecretTest, RejectsWrongSecret) {
  listen_with(kSecret);
  dial_with(kOtherSecret);
  expect_refused("a different secret");
}

TEST_F(PeerSecretTest, RejectsDialerWithoutSecret) {
  listen_with(kSecret);
  dial_with("");
  expect_refused("--peer-secret-file");
}

TEST_F(PeerSecretTest, RejectsListenerWithoutSecret) {
  listen_with("");
  dial_with(kSecret);
  expect_refused("does not use a secret");
}

TEST_F(PeerSecretTest, AcceptsBothSecretsDuringRotation) {
  listen_with(kOtherSecret + "\n" + kSecret);
  dial_with(kSecret + "\n" + kOtherSecret);
  EXPECT_TRUE(wait_until_up()) << node1.link->last_error();
}

TEST_F(PeerSecretTest, RollingMigrationFromPlaintext) {
  listen_with("");
  dial_with(kSecret, true);
  ASSERT_TRUE(wait_until_up()) << node1.link->last_error();
  node2.stop();
  listen_with(kSecret, true);
  dial_with("");
  ASSERT_TRUE(wait_until_up()) << node1.link->last_error();
  node2.stop();
  listen_with(kSecret);
  dial_with(kSecret, true);
  EXPECT_TRUE(wait_until_up()) << node1.link->last_error();
}

TEST_F(PeerSecretTest, RejectsShortSecret) {
  EXPECT_FALSE(PeerTls::make(""));
  EXPECT_FALSE(PeerTls::make("password"));
  EXPECT_FALSE(PeerTls::make(kSecret + "\nshort"));
  EXPECT_TRUE(PeerTls::make(kSecret + "\n"));
}

TEST_F(PeerSecretTest, StalledHandshakeTimesOut) {
  ListenerOptions options;
  options.tls = tls(kSecret);
  options.first_bytes_timeout = std::chrono::milliseconds(50);
  node2.listen(0, options);
  RawClient stalled(loop, node2.listener->address());
  stalled.send(std::string("\x16\x03\x01\x02", 4));
  EXPECT_TRUE(loop.run_until([&] { return stalled.disconnected(); }));
  EXPECT_TRUE(node2.hellos.empty());
}

// A man-in-the-middle proxy. Records the upstream traffic and flips one bit at `corrupt_offset`.
class TamperingProxy {
 public:
  TamperingProxy(Loop& loop, const Endpoint& to, std::size_t corrupt_offset)
      : acceptor_(loop.io, {asio::ip::make_address("127.0.0.1"), 0}),
        client_(loop.io),
        server_(loop.io),
        corrupt_offset_(corrupt_offset) {
    acceptor_.async_accept(client_, [this, to](const std::error_code& error) {
      if (error) return;
      server_.connect({asio::ip::make_address(to.host), to.port});
      relay(client_, server_, upstream_buffer_, true);
      relay(server_, client_, downstream_buffer_, false);
    });
  }
  [[nodiscard]] Endpoint address() const {
    return {"127.0.0.1", acceptor_.local_endpoint().port()};
  }
  [[nodiscard]] const std::string& captured() const { return captured_; }
  void corrupt_next_byte() { corrupt_offset_ = relayed_; }

 private:
  using Buffer = std::array<char, 65536>;
  void relay(asio::ip::tcp::socket& from, asio::ip::tcp::socket& to, Buffer& buffer,
             bool upstream) {
    from.async_read_some(asio::buffer(buffer),
                         [&, upstream](const std::error_code& error, std::size_t size) {
                           if (error) {
                             std::error_code ignored;
                             to.close(ignored);
                             return;
                           }
                           if (upstream && relayed_ + size > corrupt_offset_) {
                             buffer.at(corrupt_offset_ - relayed_) =
                                 static_cast<char>(buffer.at(corrupt_offset_ - relayed_) ^ 1);
                             corrupt_offset_ = SIZE_MAX;
                           }
                           if (upstream) relayed_ += size;
                           if (upstream) captured_.append(buffer.data(), size);
                           std::error_code write_error;
                           asio::write(to, asio::buffer(buffer.data(), size), write_error);
                           if (!write_error) relay(from, to, buffer, upstream);
                         });
  }

  asio::ip::tcp::acceptor acceptor_;
  asio::ip::tcp::socket client_;
  asio::ip::tcp::socket server_;
  Buffer upstream_buffer_{};
  Buffer downstream_buffer_{};
  std::size_t relayed_ = 0;
  std::string captured_;
  std::size_t corrupt_offset_;
};

TEST_F(PeerSecretTest, DetectsTampering) {
  listen_with(kSecret);
  TamperingProxy proxy(loop, node2.listener->address(), SIZE_MAX);
  PeerLinkOptions options;
  options.tls = tls(kSecret);
  node1.dial(2, proxy.address(), options);
  ASSERT_TRUE(wait_until_up()) << node1.link->last_error();
  node1.link->send(heartbeat(1, 2, 1));
  ASSERT_TRUE(loop.run_until([&] { return node2.received.size() == 1; }));
  proxy.corrupt_next_byte();
  node1.link->send(heartbeat(1, 2, 2));
  ASSERT_TRUE(loop.run_until([&] { return !node2.close_reasons.empty(); }));
  EXPECT_EQ(node2.received.size(), 1U);
}

TEST_F(PeerSecretTest, RejectsReplayedTraffic) {
  listen_with(kSecret);
  TamperingProxy proxy(loop, node2.listener->address(), SIZE_MAX);
  PeerLinkOptions options;
  options.tls = tls(kSecret);
  node1.dial(2, proxy.address(), options);
  ASSERT_TRUE(wait_until_up()) << node1.link->last_error();
  node1.link->send(heartbeat(1, 2, 1));
  ASSERT_TRUE(loop.run_until([&] { return node2.received.size() == 1; }));
  RawClient replayer(loop, node2.listener->address());
  replayer.send(proxy.captured());
  EXPECT_TRUE(loop.run_until([&] { return replayer.disconnected(); }));
  EXPECT_EQ(node2.hellos.size(), 1U);
  EXPECT_EQ(node2.received.size(), 1U);
}

}  // namespace
}  // namespace kvcluster::net
