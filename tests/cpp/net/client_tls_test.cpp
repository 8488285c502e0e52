// Tests client TLS on a port shared with peers: connection classification and handshake limits.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <asio/thread_pool.hpp>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "net/idle_clock.hpp"
#include "net/listener.hpp"
#include "net/loop.hpp"
#include "net/peer_tls.hpp"
#include "net/raw_client.hpp"
#include "net/self_signed_certificate.hpp"
#include "net/tls_handshakes.hpp"
#include "wire/peer_hello.hpp"

namespace kvcluster::net {
namespace {

using testing::HasSubstr;

const std::string kClusterSecret = "an oak, a harbour, eleven spoons";
const std::string kPartialClientHello("\x16\x03\x01\x02", 4);

class ClientTlsTest : public testing::Test {
 protected:
  void TearDown() override {
    listener.reset();
    handshakes->close();
    worker.join();
  }

  void listen(const TlsHandshakes::Options& options = {}) {
    handshakes = std::make_shared<TlsHandshakes>(
        loop.io, worker, options,
        [this](const std::string&, const std::string& reason) { failures.push_back(reason); });
    handshakes->set_context(certificate.server_tls());
    ListenerOptions listener_options;
    listener_options.tls = secret;
    listener_options.client_tls = {handshakes, true};
    auto opened = Listener::open(
        loop.io, listener_options,
        {.client = [this](Incoming incoming) { clients.push_back(std::move(incoming)); },
         .peer = [this](Incoming incoming) { peers.push_back(std::move(incoming)); }});
    ASSERT_TRUE(opened) << opened.error().context;
    listener = std::move(*opened);
  }

  // Connects and returns the result of the handshake on the dialing side.
  Status dial(Stream& stream, std::unique_ptr<TlsChannel> tls) {
    stream.socket().connect({asio::ip::make_address("127.0.0.1"), listener->address().port});
    stream.socket().non_blocking(true);
    std::optional<Status> result;
    stream.begin_tls(std::move(tls), {}, [&result](const Status& status) { result = status; });
    EXPECT_TRUE(loop.run_until([&] { return result.has_value(); }));
    return result.value_or(fail(ErrorCode::kTimeout, "handshake timed out"));
  }

  IdleClock idle_clock;
  Loop loop;
  asio::thread_pool worker{1};
  SelfSignedCertificate certificate;
  std::shared_ptr<const PeerTls> secret = PeerTls::make(kClusterSecret).value();
  std::shared_ptr<TlsHandshakes> handshakes;
  std::vector<std::string> failures;
  std::vector<Incoming> clients;
  std::vector<Incoming> peers;
  std::unique_ptr<Listener> listener;
};

TEST_F(ClientTlsTest, ClassifiesByCertificateOrSecret) {
  listen();
  Stream client(loop.io);
  ASSERT_TRUE(dial(client, certificate.client_tls()->dial("127.0.0.1")));
  std::error_code error;
  client.write_some(asio::buffer(wire::kPeerMagic), error);  // must not make it a peer
  ASSERT_TRUE(loop.run_until([&] { return clients.size() == 1; }));
  EXPECT_FALSE(clients[0].stream.is_authenticated_peer());
  EXPECT_TRUE(peers.empty());

  Stream peer(loop.io);
  ASSERT_TRUE(dial(peer, secret->dial()));
  ASSERT_TRUE(loop.run_until([&] { return peers.size() == 1; }));
  EXPECT_TRUE(peers[0].stream.is_authenticated_peer());
  EXPECT_EQ(clients.size(), 1U);
}

TEST_F(ClientTlsTest, WrongPeerSecretDoesNotFallBackToCertificate) {
  listen();
  Stream impostor(loop.io);
  const Status handshake =
      dial(impostor, PeerTls::make("a lamp, a river, two hundred mules").value()->dial());
  ASSERT_FALSE(handshake);
  EXPECT_THAT(handshake.error().context, HasSubstr("a different secret"));
  EXPECT_TRUE(clients.empty() && peers.empty());
}

TEST_F(ClientTlsTest, ReportsListenerWithoutSecret) {
  secret = nullptr;
  listen();
  Stream peer(loop.io);
  const Status handshake = dial(peer, PeerTls::make(kClusterSecret).value()->dial());
  ASSERT_FALSE(handshake);
  EXPECT_THAT(handshake.error().context, HasSubstr("--peer-secret-file"));
  EXPECT_TRUE(clients.empty() && peers.empty());
}

TEST_F(ClientTlsTest, PlaintextClientReceivesError) {
  listen();
  RawClient plain(loop, listener->address());
  plain.send("PING\r\n");
  ASSERT_TRUE(loop.run_until([&] { return plain.disconnected(); }));
  EXPECT_THAT(plain.received(), HasSubstr("-ERR this node requires TLS"));
  EXPECT_TRUE(clients.empty());
}

TEST_F(ClientTlsTest, StalledHandshakeTimesOut) {
  secret = nullptr;  // otherwise the peer handshake runs first, with its own timeout
  listen({.timeout = std::chrono::milliseconds(50)});
  RawClient slow(loop, listener->address());
  slow.send(kPartialClientHello);
  EXPECT_TRUE(loop.run_until([&] { return slow.disconnected(); }));
  EXPECT_THAT(failures, testing::ElementsAre("the handshake timed out"));
  EXPECT_EQ(handshakes->open_count(), 0U);
}

TEST_F(ClientTlsTest, EvictsStalledHandshakes) {
  secret = nullptr;
  listen({.max_open = 2, .grace_period = Duration::zero()});
  RawClient oldest(loop, listener->address());
  RawClient older(loop, listener->address());
  for (RawClient* slow : {&oldest, &older}) slow->send(kPartialClientHello);
  ASSERT_TRUE(loop.run_until([&] { return handshakes->open_count() == 2; }));
  // A stalled handshake can be evicted only after the worker has processed its input.
  std::optional<Stream> client;
  for (bool accepted = false; !accepted && failures.size() < 1000;) {
    client.emplace(loop.io);
    accepted = dial(*client, certificate.client_tls()->dial("127.0.0.1")).has_value();
  }
  EXPECT_TRUE(loop.run_until([&] { return clients.size() == 1; }));
  EXPECT_THAT(failures, testing::Contains(testing::HasSubstr("evicted")));
}

// Without a grace period, a flood of connections would evict all earlier handshakes.
TEST_F(ClientTlsTest, NoEvictionDuringGracePeriod) {
  secret = nullptr;
  listen({.max_open = 1});
  RawClient first(loop, listener->address());
  first.send(kPartialClientHello);
  ASSERT_TRUE(loop.run_until([&] { return handshakes->open_count() == 1; }));
  RawClient second(loop, listener->address());
  second.send(kPartialClientHello);
  EXPECT_TRUE(loop.run_until([&] { return second.disconnected(); }));
  EXPECT_FALSE(first.disconnected());
  EXPECT_THAT(failures, testing::ElementsAre("too many handshakes are in progress"));
}

}  // namespace
}  // namespace kvcluster::net
