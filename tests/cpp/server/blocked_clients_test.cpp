// Socket-level tests for XREAD BLOCK, MONITOR and KV.WATCH.
#include "server/clients_fixture.hpp"

namespace kvcluster::server {
namespace {

// Returns the state machine's reply to an XREAD that found nothing: the applied index and the
// stream positions.
kv::Reply empty_xread_reply() {
  return kv::Reply::array({kv::Reply::integer(1), kv::Reply::integer(0), kv::Reply::integer(0)});
}

TEST_F(ClientsTest, BlockingReadTimesOut) {
  auto_reply = empty_xread_reply();
  open();
  auto client = connect();
  send(client, "XREAD BLOCK 5 STREAMS room 0\r\nPING\r\n");
  ASSERT_TRUE(run_until([&] { return server->has_blocked_clients(); }));
  view.time += std::chrono::milliseconds(5);
  EXPECT_EQ(receive(client, 12), "*-1\r\n+PONG\r\n");
  EXPECT_FALSE(server->has_blocked_clients());
}

TEST_F(ClientsTest, DisconnectReleasesBlockedClient) {
  auto_reply = empty_xread_reply();
  open();
  {
    auto client = connect();
    send(client, "XREAD BLOCK 0 STREAMS room 0\r\n");
    ASSERT_TRUE(run_until([&] { return server->has_blocked_clients(); }));
  }
  ASSERT_TRUE(run_until([&] { return !view.closed.empty(); }));
  EXPECT_FALSE(server->has_blocked_clients());
  EXPECT_EQ(server->parts().stats.counters.connections_open, 0U);
}

TEST_F(ClientsTest, ProlongedLeaderLossUnblocksClients) {
  auto_reply = empty_xread_reply();
  open();
  auto client = connect();
  auto local = connect();
  send(local, "READONLY\r\nXREAD BLOCK 0 STREAMS room 0\r\n");
  EXPECT_EQ(receive(local, 5), "+OK\r\n");
  send(client, "XREAD BLOCK 0 STREAMS room 0\r\n");
  ASSERT_TRUE(run_until([&] { return server->pending_replies() == 2 && pending.empty(); }));
  view.set_leader(0);
  Bytes received;
  ASSERT_TRUE(run_until([&] {
    view.time += std::chrono::milliseconds(20);
    read_more(client, received);
    return received.ends_with("\r\n");
  }));
  EXPECT_TRUE(received.starts_with("-LOADING no leader")) << received;
  EXPECT_TRUE(server->has_blocked_clients()) << "a READONLY read needs no leader";
}

TEST_F(ClientsTest, ShutdownClosesBlockedClientsWithoutReply) {
  auto_reply = empty_xread_reply();
  open();
  auto client = connect();
  send(client, "XREAD BLOCK 0 STREAMS room 0\r\n");
  ASSERT_TRUE(run_until([&] { return server->has_blocked_clients(); }));
  EXPECT_FALSE(server->stop_reading());
  EXPECT_EQ(receive_all(client), "");
}

TEST_F(ClientsTest, MonitorSeesOtherClients) {
  open();
  auto monitor = connect();
  send(monitor, "MONITOR\r\n");
  EXPECT_EQ(receive(monitor, 5), "+OK\r\n");
  auto other = connect();
  send(other, "SET k v\r\n");
  const Bytes line =
      "+1700000000.123000 [0 127.0.0.1:" + std::to_string(other.local_endpoint().port()) +
      "] \"SET\" \"k\" \"v\"\r\n";
  EXPECT_EQ(receive(monitor, line.size()), line);
}

class ClientWatchTest : public ClientsTest {
 protected:
  ClientWatchTest() {
    view.ring = &ring;
    auto_reply = kv::Reply::integer(1);  // KV.WATCH reads the applied index
  }

  void apply(BytesView key, BytesView value) {
    ring.changed({kv::ChangeKind::kPut, key, value});
    ring.applied(ring.last().next());
  }
  tcp::socket watch(const Bytes& command, BytesView reply) {
    tcp::socket client = connect();
    const std::size_t before = server->parts().listeners.watches.size();
    send(client, "HELLO 3\r\n" + command + "\r\n");
    EXPECT_TRUE(run_until([&] { return server->parts().listeners.watches.size() > before; }));
    EXPECT_TRUE(receive_until(client, reply));
    return client;
  }
  // Reads until the output contains `text`. Returns false on timeout.
  bool receive_until(tcp::socket& client, BytesView text) {
    Bytes received;
    return run_until([&] {
      read_more(client, received);
      return received.find(text) != Bytes::npos;
    });
  }

  node::ChangeRing ring{1U << 20U};
};

TEST_F(ClientWatchTest, DeliversPastAndFutureChanges) {
  open();
  apply("k", "past");
  auto client = watch("KV.WATCH k FROM 1", ":1\r\n");
  auto other = watch("KV.WATCH other", ":2\r\n");
  apply("k", "future");
  server->on_entries_applied();
  EXPECT_TRUE(receive_until(client, "future"));
  apply("other", "last");
  server->on_entries_applied();
  EXPECT_TRUE(receive_until(other, "last"));
}

TEST_F(ClientWatchTest, ReportsProgressEverySecond) {
  open();
  auto client = watch("KV.WATCH k", ":1\r\n");
  apply("other", "1");
  server->on_entries_applied();
  view.time += std::chrono::seconds(2);
  EXPECT_TRUE(receive_until(client, ":1\r\n*0\r\n"));
}

TEST_F(ClientWatchTest, CancelsWatchOfSlowReader) {
  open();
  auto client = watch("KV.WATCH k", ":1\r\n");
  const Bytes value(100'000, 'v');
  for (int i = 0; i < 500; ++i) {
    apply("k", value);
    server->on_entries_applied();
    flush_queue.flush();
  }
  EXPECT_TRUE(receive_until(client, "kv.unwatch"));
  EXPECT_EQ(server->parts().stats.limit_hits.counts().at("unread_messages"), 0U)
      << "the connection should stay open";
  send(client, "PING\r\n");
  EXPECT_TRUE(receive_until(client, "+PONG"));
}

TEST_F(ClientWatchTest, DisconnectCancelsWatch) {
  open();
  {
    auto client = watch("KV.WATCH k", ":1\r\n");
  }
  ASSERT_TRUE(run_until([&] { return !view.closed.empty(); }));
  apply("k", "1");
  server->on_entries_applied();
  EXPECT_EQ(server->parts().stats.counters.connections_open, 0U);
}

}  // namespace
}  // namespace kvcluster::server
