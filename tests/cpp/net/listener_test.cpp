#include "net/listener.hpp"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <asio/read.hpp>
#include <optional>
#include <string>
#include <vector>

#include "net/idle_clock.hpp"
#include "net/loop.hpp"
#include "net/raw_client.hpp"
#include "net/tcp.hpp"
#include "wire/peer_hello.hpp"

namespace kvcluster::net {
namespace {

class ListenerTest : public testing::Test {
 protected:
  void open(const ListenerOptions& options = {}, bool serve_clients = true,
            bool serve_peers = true) {
    ListenerHandlers handlers;
    if (serve_clients) {
      handlers.client = [this](Incoming incoming) { clients.push_back(std::move(incoming)); };
    }
    if (serve_peers) {
      handlers.peer = [this](Incoming incoming) { peers.push_back(std::move(incoming)); };
    }
    auto opened = Listener::open(loop.io, options, std::move(handlers));
    ASSERT_TRUE(opened) << opened.error().context;
    listener = std::move(*opened);
  }

  std::optional<IdleClock> idle_clock{std::in_place};
  Loop loop;
  std::vector<Incoming> clients;
  std::vector<Incoming> peers;
  std::unique_ptr<Listener> listener;
};

TEST_F(ListenerTest, BindsEphemeralPort) {
  open();
  EXPECT_GT(listener->address().port, 0);
}

TEST_F(ListenerTest, DispatchesClientWithInitialBytes) {
  open();
  RawClient client(loop, listener->address());
  client.send("PING\r\n");
  ASSERT_TRUE(loop.run_until([&] { return clients.size() == 1; }));
  EXPECT_EQ(clients[0].read_ahead, "PING\r\n");
  EXPECT_TRUE(clients[0].remote.starts_with("127.0.0.1:"));
  EXPECT_TRUE(peers.empty());
}

TEST_F(ListenerTest, DispatchesPeerWithInitialBytes) {
  open();
  RawClient client(loop, listener->address());
  client.send(Bytes(wire::kPeerMagic) + "rest");
  ASSERT_TRUE(loop.run_until([&] { return peers.size() == 1; }));
  EXPECT_EQ(peers[0].read_ahead, Bytes(wire::kPeerMagic) + "rest");
  EXPECT_TRUE(clients.empty());
}

TEST_F(ListenerTest, WaitsForCompleteMagic) {
  open();
  RawClient client(loop, listener->address());
  for (const char byte : wire::kPeerMagic) {
    ASSERT_TRUE(peers.empty());
    const std::size_t before = client.sent();
    client.send({&byte, 1});
    ASSERT_TRUE(loop.run_until([&] { return client.sent() == before + 1; }));
  }
  ASSERT_TRUE(loop.run_until([&] { return peers.size() == 1; }));
}

TEST_F(ListenerTest, SetsCloseOnExec) {
  open();
  RawClient client(loop, listener->address());
  client.send("x");
  ASSERT_TRUE(loop.run_until([&] { return clients.size() == 1; }));
  EXPECT_NE(::fcntl(clients[0].stream.socket().native_handle(), F_GETFD) & FD_CLOEXEC, 0);
}

TEST_F(ListenerTest, ReportsPortInUse) {
  open();
  ListenerOptions options;
  options.port = listener->address().port;
  const auto second = Listener::open(loop.io, options, {});
  ASSERT_FALSE(second);
  EXPECT_EQ(second.error().code, ErrorCode::kBusy);
  EXPECT_EQ(
      second.error().context,
      "port " + std::to_string(*options.port) +
          " on 127.0.0.1 is in use by another process; stop that process or choose another port");
}

TEST_F(ListenerTest, ReleasesPortOnDestruction) {
  open();
  ListenerOptions options;
  options.port = listener->address().port;
  listener.reset();
  const auto second = Listener::open(loop.io, options, {});
  EXPECT_TRUE(second);
}

TEST_F(ListenerTest, ListensOnEachUsableHostOnce) {
  open({.hosts = parse_listen_hosts("-192.0.2.1 127.0.0.1,127.0.0.2 127.0.0.1")});
  const std::uint16_t port = listener->address().port;
  const Endpoint second{"127.0.0.2", port};
  EXPECT_EQ(listener->describe(), "127.0.0.1:" + std::to_string(port) + " " + second.text());
  RawClient client(loop, second);
  client.send("PING\r\n");
  ASSERT_TRUE(loop.run_until([&] { return clients.size() == 1; }));
  EXPECT_EQ(clients[0].local, second.text());
}

TEST_F(ListenerTest, SilentClientHasMoreTimeOnlyOnTlsPort) {
  open({.tls_port = 0,
        .first_bytes_timeout = std::chrono::milliseconds(20),
        .tls_first_bytes_timeout = std::chrono::milliseconds(500)});
  RawClient secure(loop, {"127.0.0.1", *listener->tls_port()});
  ASSERT_TRUE(loop.run_until([&] { return listener->counters().accepted == 1; }));
  RawClient plain(loop, listener->address());
  ASSERT_TRUE(loop.run_until([&] { return clients.size() == 1; }));
  EXPECT_EQ(listener->counters().refused, 0U);
  EXPECT_TRUE(loop.run_until([&] { return listener->counters().refused == 1; }));
}

TEST_F(ListenerTest, RejectsUnresolvableHost) {
  ListenerOptions options;
  options.hosts = parse_listen_hosts("256.256.256.256");
  const auto opened = Listener::open(loop.io, options, {});
  ASSERT_FALSE(opened);
  EXPECT_EQ(opened.error().code, ErrorCode::kInvalidArgument);
}

TEST_F(ListenerTest, RejectsClientOverLimit) {
  ListenerOptions options;
  options.max_clients = 1;
  open(options);
  RawClient first(loop, listener->address());
  first.send("PING\r\n");
  ASSERT_TRUE(loop.run_until([&] { return clients.size() == 1; }));
  RawClient second(loop, listener->address());
  second.send("PING\r\n");
  ASSERT_TRUE(loop.run_until([&] { return second.disconnected(); }));
  EXPECT_EQ(second.received(), "-ERR max number of clients reached\r\n");
  EXPECT_FALSE(first.disconnected());
  EXPECT_EQ(listener->counters().refused, 1U);
}

TEST_F(ListenerTest, ReusesPermitAfterClientCloses) {
  ListenerOptions options;
  options.max_clients = 1;
  open(options);
  RawClient first(loop, listener->address());
  first.send("PING\r\n");
  ASSERT_TRUE(loop.run_until([&] { return clients.size() == 1; }));
  EXPECT_EQ(listener->open_clients(), 1U);
  clients.clear();
  EXPECT_EQ(listener->open_clients(), 0U);
  RawClient second(loop, listener->address());
  second.send("PING\r\n");
  EXPECT_TRUE(loop.run_until([&] { return clients.size() == 1; }));
}

TEST_F(ListenerTest, AcceptsPeerAtClientLimit) {
  ListenerOptions options;
  options.max_clients = 0;
  open(options);
  RawClient peer(loop, listener->address());
  peer.send(wire::kPeerMagic);
  EXPECT_TRUE(loop.run_until([&] { return peers.size() == 1; }));
}

TEST_F(ListenerTest, RejectsPeerOverLimit) {
  ListenerOptions options;
  options.max_peers = 0;
  open(options);
  RawClient peer(loop, listener->address());
  peer.send(wire::kPeerMagic);
  ASSERT_TRUE(loop.run_until([&] { return peer.disconnected(); }));
  const auto greeting = wire::decode_greeting(peer.received());
  ASSERT_TRUE(greeting && *greeting);
  EXPECT_EQ(std::get<wire::Refusal>((*greeting)->content).message, "too many peers are connected");
}

TEST_F(ListenerTest, TreatsSilentConnectionAsClient) {
  ListenerOptions options;
  options.first_bytes_timeout = std::chrono::milliseconds(20);
  open(options);
  RawClient silent(loop, listener->address());
  ASSERT_TRUE(loop.run_until([&] { return clients.size() == 1; }));
  EXPECT_EQ(clients[0].read_ahead, "");
  silent.send("PING\r\n");
  Bytes input(6, '\0');
  asio::async_read(clients[0].stream.socket(), asio::buffer(input),
                   [&](const std::error_code& error, std::size_t) {
                     EXPECT_FALSE(error);
                     input += "!";
                   });
  ASSERT_TRUE(loop.run_until([&] { return input == "PING\r\n!"; })) << "no input may be lost";
  EXPECT_EQ(listener->counters().pending_dropped, 0U);
}

TEST_F(ListenerTest, PartialMagicTimesOut) {
  ListenerOptions options;
  options.first_bytes_timeout = std::chrono::milliseconds(20);
  open(options);
  RawClient stalled(loop, listener->address());
  stalled.send(wire::kPeerMagic.substr(0, 3));
  ASSERT_TRUE(loop.run_until([&] { return stalled.disconnected(); }));
  EXPECT_TRUE(peers.empty() && clients.empty());
}

TEST_F(ListenerTest, TimeoutDoesNotAffectDispatchedClient) {
  ListenerOptions options;
  options.first_bytes_timeout = std::chrono::milliseconds(20);
  open(options);
  RawClient client(loop, listener->address());
  client.send("x");
  ASSERT_TRUE(loop.run_until([&] { return clients.size() == 1; }));
  RawClient stalled(loop, listener->address());  // times out after the first client's deadline
  stalled.send(wire::kPeerMagic.substr(0, 3));
  ASSERT_TRUE(loop.run_until([&] { return stalled.disconnected(); }));
  EXPECT_FALSE(client.disconnected());
}

TEST_F(ListenerTest, SilentConnectionsDoNotBlockPeer) {
  ListenerOptions options;
  options.max_pending = 2;
  open(options);
  RawClient oldest(loop, listener->address());
  RawClient older(loop, listener->address());
  ASSERT_TRUE(loop.run_until([&] { return listener->counters().accepted == 2; }));
  RawClient peer(loop, listener->address());
  peer.send(wire::kPeerMagic);
  ASSERT_TRUE(loop.run_until([&] { return peers.size() == 1; }));
  EXPECT_EQ(clients.size(), 1U) << "the oldest silent connection becomes a client";
  EXPECT_FALSE(oldest.disconnected() || older.disconnected());
}

TEST_F(ListenerTest, RejectsClientOnPeerPort) {
  open({}, false, true);
  RawClient client(loop, listener->address());
  client.send("PING\r\n");
  ASSERT_TRUE(loop.run_until([&] { return client.disconnected(); }));
  EXPECT_EQ(client.received(), "-ERR this port serves peers only: use the client port\r\n");
}

TEST_F(ListenerTest, RejectsPeerOnClientPort) {
  open({}, true, false);
  RawClient peer(loop, listener->address());
  peer.send(wire::kPeerMagic);
  ASSERT_TRUE(loop.run_until([&] { return peer.disconnected(); }));
  const auto greeting = wire::decode_greeting(peer.received());
  ASSERT_TRUE(greeting && *greeting);
  EXPECT_EQ(std::get<wire::Refusal>((*greeting)->content).code, wire::RefusalCode::kWrongIdentity);
}

TEST_F(ListenerTest, ClosesPendingConnectionsOnDestruction) {
  open();
  RawClient client(loop, listener->address());
  ASSERT_TRUE(loop.run_until([&] { return listener->counters().accepted == 1; }));
  listener.reset();
  EXPECT_TRUE(loop.run_until([&] { return client.disconnected(); }));
}

// Linux closes a killed process's descriptors in descending order, so peers are disconnected first.
TEST_F(ListenerTest, PeerDescriptorsAreAboveClientDescriptors) {
  open();
  RawClient peer(loop, listener->address());
  peer.send(Bytes(wire::kPeerMagic) + "rest");
  ASSERT_TRUE(loop.run_until([&] { return peers.size() == 1; }));
  ASSERT_TRUE(configure_peer_socket(peers[0].stream.socket()));
  RawClient client(loop, listener->address());
  client.send("PING\r\n");
  ASSERT_TRUE(loop.run_until([&] { return clients.size() == 1; }));
  EXPECT_GT(peers[0].stream.socket().native_handle(), clients[0].stream.socket().native_handle());
  std::error_code error;
  EXPECT_EQ(peers[0].stream.socket().write_some(asio::buffer("answer", 6), error), 6U)
      << error.message();
  EXPECT_TRUE(loop.run_until([&] { return peer.received() == "answer"; }));
}

// Limits the process to 256 file descriptors while in scope.
class ScopedDescriptorLimit {
 public:
  ScopedDescriptorLimit() {
    ::getrlimit(RLIMIT_NOFILE, &saved_limit_);
    rlimit lowered = saved_limit_;
    lowered.rlim_cur = std::min<rlim_t>(saved_limit_.rlim_cur, 256);
    ::setrlimit(RLIMIT_NOFILE, &lowered);
  }
  ~ScopedDescriptorLimit() { ::setrlimit(RLIMIT_NOFILE, &saved_limit_); }
  ScopedDescriptorLimit(const ScopedDescriptorLimit&) = delete;
  ScopedDescriptorLimit& operator=(const ScopedDescriptorLimit&) = delete;

 private:
  rlimit saved_limit_{};
};

// Holds all remaining file descriptors while in scope.
class DescriptorExhauster {
 public:
  DescriptorExhauster() {
    for (int fd = open_one(); fd >= 0; fd = open_one()) descriptors_.push_back(fd);
  }
  ~DescriptorExhauster() {
    for (const int descriptor : descriptors_) ::close(descriptor);
  }
  DescriptorExhauster(const DescriptorExhauster&) = delete;
  DescriptorExhauster& operator=(const DescriptorExhauster&) = delete;

  [[nodiscard]] std::size_t count() const { return descriptors_.size(); }

 private:
  static int open_one() { return ::open("/dev/null", O_RDONLY | O_CLOEXEC); }
  std::vector<int> descriptors_;
};

TEST_F(ListenerTest, RecoversFromDescriptorExhaustion) {
  idle_clock.reset();  // its thread needs descriptors
  open();
  // The first connection also warms UBSan's type cache. UBSan opens a pipe to validate each new
  // dynamic type and reports a false positive if no descriptor is available.
  RawClient warmup(loop, listener->address());
  warmup.send("x");
  ASSERT_TRUE(loop.run_until([&] { return clients.size() == 1; }));
  RawClient client(loop, listener->address());
  client.send("x");
  {
    const ScopedDescriptorLimit limit;
    const DescriptorExhauster exhauster;
    EXPECT_TRUE(loop.run_until([&] { return listener->counters().accept_errors > 0; }));
  }
  EXPECT_TRUE(loop.run_until([&] { return clients.size() == 2; }));
}

// If descriptors ran out, the WAL could not open its next segment and the node would exit.
TEST_F(ListenerTest, ConnectionFloodLeavesReservedDescriptors) {
  idle_clock.reset();  // its thread needs descriptors
  const ScopedDescriptorLimit limit;
  ListenerOptions options;
  options.first_bytes_timeout = std::chrono::hours(1);
  open(options);
  std::vector<std::unique_ptr<RawClient>> connections;  // both ends are in this process
  for (const BytesView first_bytes : {BytesView(), BytesView("x")}) {
    for (int i = 0; i < 55; ++i) {
      connections.push_back(std::make_unique<RawClient>(loop, listener->address()));
      if (!first_bytes.empty()) connections.back()->send(first_bytes);
      ASSERT_TRUE(
          loop.run_until([&] { return listener->counters().accepted == connections.size(); }));
    }
  }
  EXPECT_GE(DescriptorExhauster().count(), 40U);
  RawClient peer(loop, listener->address());
  peer.send(wire::kPeerMagic);
  EXPECT_TRUE(loop.run_until([&] { return peers.size() == 1; }));
}

}  // namespace
}  // namespace kvcluster::net
