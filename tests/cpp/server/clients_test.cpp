// Tests for client connection handling and resource limits.
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "server/clients_fixture.hpp"

namespace kvcluster::server {
namespace {

TEST_F(ClientsTest, PipelinedRepliesInOrder) {
  open();
  auto client = connect();
  send(client, "PING\r\nSET k v\r\nPING\r\n");
  EXPECT_EQ(receive(client, 19), "+PONG\r\n+OK\r\n+PONG\r\n");
}

TEST_F(ClientsTest, EnablesTcpKeepalive) {
  const auto option = [this](int level, int name) {
    int value = -1;
    socklen_t size = sizeof(value);
    EXPECT_EQ(::getsockopt(accepted_fd, level, name, &value, &size), 0);
    return value;
  };
  view.node_options.client_limits.tcp_keepalive = std::chrono::seconds(100);
  open();
  auto client = connect();
  send(client, "PING\r\n");
  EXPECT_EQ(receive(client, 7), "+PONG\r\n");
  EXPECT_EQ(option(SOL_SOCKET, SO_KEEPALIVE), 1);
  EXPECT_EQ(option(IPPROTO_TCP, TCP_KEEPIDLE), 100);
  EXPECT_EQ(option(IPPROTO_TCP, TCP_KEEPINTVL), 34);
  EXPECT_EQ(option(IPPROTO_TCP, TCP_KEEPCNT), 3);
}

TEST_F(ClientsTest, RoutesRepliesByConnection) {
  open();
  auto_reply.reset();
  auto first = connect();
  auto second = connect();
  send(first, "GET a\r\n");
  send(second, "GET b\r\n");
  ASSERT_TRUE(run_until([&] { return pending.size() == 2; }));
  ASSERT_NE(pending[0].connection, pending[1].connection);
  const bool in_order = pending[0].connection < pending[1].connection;
  for (const auto& item : pending) {
    server->complete({.id = item.id,
                      .outcome = Outcome::kReplied,
                      .index = {},
                      .reply = kv::Reply::integer(static_cast<std::int64_t>(item.connection))});
  }
  ASSERT_TRUE(in_order || pending[1].connection == 1);
  EXPECT_EQ(receive(first, 4), ":1\r\n");
  EXPECT_EQ(receive(second, 4), ":2\r\n");
}

TEST_F(ClientsTest, DisconnectReleasesClient) {
  open();
  {
    auto client = connect();
    send(client, "PING\r\n");
    receive(client, 7);
  }
  ASSERT_TRUE(run_until([&] { return !view.closed.empty(); }));
  EXPECT_EQ(view.closed, std::vector<std::uint64_t>{1});
  EXPECT_EQ(server->parts().stats.counters.connections_open, 0U);
}

// EOF may be only a half-close, so the server waits for the pending reply.
TEST_F(ClientsTest, DisconnectWaitsForPendingReply) {
  open();
  auto_reply.reset();
  {
    auto client = connect();
    send(client, "SET k v\r\n");
    ASSERT_TRUE(run_until([&] { return pending.size() == 1; }));
  }
  const std::uint64_t id = pending[0].id;
  auto_reply = kv::Reply::ok();
  ASSERT_TRUE(run_until([&] { return !view.closed.empty(); }));
  EXPECT_EQ(server->parts().stats.counters.connections_open, 0U);
  // A completion for a closed connection is ignored.
  server->complete({.id = id, .outcome = Outcome::kReplied, .index = {}, .reply = {}});
}

TEST_F(ClientsTest, HalfClosedClientGetsReplies) {
  open();
  auto client = connect();
  send(client, "PING\r\nSET k v\r\n");
  client.shutdown(tcp::socket::shutdown_send);
  EXPECT_EQ(receive_all(client), "+PONG\r\n+OK\r\n");
}

TEST_F(ClientsTest, InputOfGoneClientRunsUntilRequestFindsNoLeader) {
  view.node_options.client_limits.max_pipeline_depth = 1;
  auto_reply.reset();
  open();
  auto client = connect_and_ping();
  Bytes commands;
  for (int i = 0; i < 10; ++i) commands += "INCR k\r\n";
  send(client, commands);
  client.close();
  for (int i = 1; i <= 6; ++i) {
    ASSERT_TRUE(run_until([&] { return pending.size() == 1; }));
    const std::uint64_t id = std::exchange(pending, {})[0].id;
    EXPECT_TRUE(i < 6 || !server->wants_reply(id, /*is_optional=*/false));
    server->complete({.id = id,
                      .outcome = i < 6 ? Outcome::kReplied : Outcome::kNoLeader,
                      .index = {},
                      .reply = {}});
  }
  ASSERT_TRUE(run_until([&] { return !view.closed.empty(); }));
  EXPECT_EQ(request_count, 6U);
}

TEST_F(ClientsTest, QuitClosesAfterLastReply) {
  open();
  auto client = connect();
  send(client, "SET k v\r\nQUIT\r\nPING\r\n");
  EXPECT_EQ(receive_all(client), "+OK\r\n+OK\r\n");
}

TEST_F(ClientsTest, ProtocolErrorClosesOnlyThatConnection) {
  open();
  auto bad = connect();
  auto good = connect();
  send(bad, "*1\r\n$-7\r\n");
  EXPECT_TRUE(receive_all(bad).starts_with("-ERR Protocol error"));
  send(good, "PING\r\n");
  EXPECT_EQ(receive(good, 7), "+PONG\r\n");
}

TEST_F(ClientsTest, FullPipelineResumesAfterReplies) {
  view.node_options.client_limits.max_pipeline_depth = 4;
  open();
  auto_reply.reset();
  auto client = connect();
  Bytes commands;
  for (int i = 0; i < 100; ++i) commands += "GET k\r\n";
  send(client, commands);
  ASSERT_TRUE(run_until([&] { return pending.size() == 4; }));
  EXPECT_EQ(server->pending_replies(), 4U);
  auto_reply = kv::Reply::integer(7);
  EXPECT_EQ(receive(client, 400).size(), 400U);
  EXPECT_EQ(server->parts().stats.counters.reads, 100U);
}

TEST_F(ClientsTest, SlowReaderGetsAllReplies) {
  view.node_options.client_limits.max_output_buffer = 1U << 20U;
  constexpr std::size_t kReplyBytes = 256U << 10U;
  constexpr std::size_t kFramingBytes = 11;  // $262144\r\n ... \r\n
  auto_reply = kv::Reply::bulk(Bytes(kReplyBytes, 'x'));
  open();
  auto client = connect();
  Bytes commands;
  for (int i = 0; i < 100; ++i) commands += "GET k\r\n";
  for (int pipeline = 0; pipeline < 2; ++pipeline) {
    send(client, commands);
    int iterations = 0;
    ASSERT_TRUE(run_until([&] { return ++iterations > 30; }));
  }
  EXPECT_EQ(request_count, 100U) << "reading should pause while replies are unsent";
  EXPECT_EQ(receive(client, 200 * (kReplyBytes + kFramingBytes)).size(),
            200 * (kReplyBytes + kFramingBytes));
  EXPECT_EQ(server->parts().stats.limit_hits.counts().at("unread_messages"), 0U);
}

TEST_F(ClientsTest, DeliversReplyAboveOutputLimit) {
  view.node_options.client_limits.max_output_buffer = 1U << 20U;
  const Bytes value(3'000'000, 'x');
  auto_reply = kv::Reply::bulk(value);
  open();
  auto client = connect();
  send(client, "GET k\r\nQUIT\r\n");
  EXPECT_TRUE(receive_all(client) == "$3000000\r\n" + value + "\r\n+OK\r\n");
}

TEST_F(ClientsTest, EnforcesTotalClientMemoryLimit) {
  constexpr std::size_t kReplyBytes = 1U << 20U;
  view.node_options.memory_bytes = 448U << 20U;
  view.node_options.limits.max_memory_bytes = kReplyBytes;
  auto_reply = kv::Reply::bulk(Bytes(kReplyBytes, 'x'));
  open();
  const frontend::Parts& parts = server->parts();
  constexpr std::size_t kReadsPerClient = 20;
  Bytes commands;
  for (std::size_t i = 0; i < kReadsPerClient; ++i) commands += "GET k\r\n";
  auto light_client = connect_and_ping();
  std::vector<tcp::socket> stalled;
  for (int i = 0; i < 12; ++i) {
    stalled.push_back(connect());
    send(stalled.back(), commands);
  }
  ASSERT_TRUE(run_until([&] { return request_count == kReadsPerClient * stalled.size(); }));
  EXPECT_LE(*parts.registry.memory(), view.node_options.budget().client_bytes + kReplyBytes);
  EXPECT_GT(parts.stats.limit_hits.counts().at("client_memory"), 0U);
  EXPECT_LT(parts.stats.limit_hits.counts().at("client_memory"), stalled.size());
  ASSERT_EQ(log.lines.size(), 1U) << "logging is limited to one line per minute";
  EXPECT_NE(log.lines[0].find("memory-bytes"), std::string::npos) << log.lines[0];
  send(light_client, "PING\r\n");
  EXPECT_EQ(receive(light_client, 7), "+PONG\r\n")
      << "a client that uses little memory should stay connected";
  stalled.clear();
  light_client.close();
  ASSERT_TRUE(run_until([&] { return parts.stats.counters.connections_open == 0; }));
  EXPECT_EQ(*parts.registry.memory(), 0U);
}

TEST_F(ClientsTest, EvictsFromAddressWithMostConnections) {
  view.node_options.client_limits.max_connections = 4;
  open();
  std::vector<tcp::socket> same_host;
  same_host.reserve(4);
  for (int i = 0; i < 4; ++i) same_host.push_back(connect_and_ping("127.0.0.2"));
  send(same_host[0], "PING\r\n");  // leaves the second connection idle the longest
  EXPECT_EQ(receive(same_host[0], 7), "+PONG\r\n");
  auto other = connect_and_ping("127.0.0.3");
  EXPECT_EQ(receive_all(same_host[1]), "");
  auto second = connect_and_ping("127.0.0.3");
  // Both addresses now have two connections, so nothing more is evicted.
  for (const char* address : {"127.0.0.2", "127.0.0.3"}) {
    auto refused = connect(address);
    send(refused, "PING\r\n");
    EXPECT_EQ(receive_all(refused), "-ERR max number of clients reached\r\n");
  }
  EXPECT_EQ(server->parts().stats.limit_hits.counts().at("connections"), 2U);
  EXPECT_EQ(server->parts().stats.limit_hits.counts().at("connection_share"), 2U);
  EXPECT_EQ(log.lines.size(), 2U) << "each kind of event is logged once per minute";
}

TEST_F(ClientsTest, AuthThrottlingIsPerConnection) {
  view.node_options.password = "secret";
  open();
  auto attacker = connect();
  send(attacker, "AUTH a\r\nAUTH secret\r\n");
  EXPECT_TRUE(receive(attacker, 20).starts_with("-WRONGPASS "));
  auto good = connect();
  send(good, "AUTH secret\r\n");
  EXPECT_EQ(receive(good, 5), "+OK\r\n");
  view.time += std::chrono::seconds(1);
  EXPECT_EQ(receive(attacker, 5), "+OK\r\n");
  EXPECT_EQ(log.lines, std::vector<std::string>{"a client from 127.0.0.1 sent a wrong password"});
}

TEST_F(ClientsTest, UnauthenticatedClientTimesOut) {
  view.node_options.password = "secret";
  view.node_options.client_limits.handshake_timeout = std::chrono::milliseconds(1);
  open();
  auto client = connect();
  send(client, "PING\r\n");
  EXPECT_EQ(receive(client, 34), "-NOAUTH Authentication required.\r\n");
  view.time += std::chrono::seconds(1);
  Bytes rest;
  EXPECT_TRUE(run_until([&] { return read_more(client, rest); }));
  EXPECT_EQ(server->parts().stats.counters.connections_open, 0U);
}

TEST_F(ClientsTest, ShutdownDrainsOnlyAcceptedRequests) {
  open();
  auto_reply.reset();
  auto client = connect();
  send(client, "SET k v\r\n");
  ASSERT_TRUE(run_until([&] { return pending.size() == 1; }));
  EXPECT_FALSE(server->stop_reading());
  send(client, "PING\r\n");
  EXPECT_EQ(server->pending_replies(), 1U);
  auto_reply = kv::Reply::ok();
  EXPECT_EQ(receive_all(client), "+OK\r\n");
}

TEST_F(ClientsTest, ShutdownClosesClientsInBatches) {
  open();
  std::vector<tcp::socket> clients;
  for (int i = 0; i < 12; ++i) {
    clients.push_back(connect());
    send(clients.back(), "PING\r\n");
    EXPECT_EQ(receive(clients.back(), 7), "+PONG\r\n");
  }
  const auto closed_count = [&] {
    Bytes rest;
    return std::ranges::count_if(clients,
                                 [&](tcp::socket& client) { return read_more(client, rest); });
  };
  for (const int expected : {5, 10, 12}) {
    EXPECT_EQ(server->stop_reading(), expected < 12);
    EXPECT_TRUE(run_until([&] { return closed_count() >= expected; }));
    EXPECT_EQ(closed_count(), expected);
  }
}

TEST_F(ClientsTest, CloseAllClosesIdleConnections) {
  open();
  auto client = connect();
  send(client, "PING\r\n");
  receive(client, 7);
  server->close_all();
  EXPECT_EQ(receive_all(client), "");
}

}  // namespace
}  // namespace kvcluster::server
