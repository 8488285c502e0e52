// Tests for the limits on connections and their memory, and for flow control.
#include "frontend/clients_fixture.hpp"

namespace kvcluster::frontend {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::EndsWith;
using ::testing::HasSubstr;

class ClientLimits : public ClientsTest {
 protected:
  ClientLimits() { options.limits.max_memory_bytes = 1U << 20U; }

  // Lets the client's socket use a part of the memory for all clients.
  void use_percent(TestClient& client, std::size_t percent) {
    client.buffer_bytes = options.budget().client_bytes / 100 * percent;
    call(client, "PING");
  }
  // Leaves requests of a closed connection that exceed the memory for all clients.
  void orphan_requests() {
    options.memory_bytes = 1U << 20U;
    holds_requests = true;
    call(large_write + ";" + large_write + ";" + large_write);
  }

  const Bytes large_write = "SET k " + Bytes(60'000, 'v');
};

TEST_F(ClientLimits, OnlyAnAuthenticatedClientMayExceedTheMemory) {
  options.password = "secret";
  TestClient& stranger = connect();
  use_percent(stranger, 105);
  EXPECT_FALSE(stranger.is_open);
  TestClient& user = connect_with("AUTH secret");
  use_percent(user, 105);
  EXPECT_TRUE(user.is_open);
}

TEST_F(ClientLimits, UnauthenticatedClientsAreEvictedFirstAboveAQuarterOfTheMemory) {
  options.password = "secret";
  for (const std::size_t percent : {20U, 30U}) {
    TestClient& stranger = connect();
    TestClient& user = connect_with("AUTH secret");
    use_percent(stranger, percent);
    use_percent(user, 99);
    EXPECT_EQ(stranger.is_open, percent == 20);
    EXPECT_EQ(user.is_open, percent == 30);
    disconnect(stranger);
  }
}

TEST_F(ClientLimits, EvictionEndsIfNoClientHoldsTheMemory) {
  MemoryShare message(clients.memory_total());
  message.set(options.memory_bytes);
  EXPECT_EQ(call("PING"), "");
  EXPECT_EQ(hits("client_memory"), 1U);
}

TEST_F(ClientLimits, LargeReplyEvictsBeforeItIsEncoded) {
  TestClient& largest = connect();
  use_percent(largest, 90);
  holds_requests = true;
  TestClient& reader = connect_with("GET k");
  complete(Outcome::kReplied, kv::Reply::bulk(Bytes(kv::kLongWorkBytes, 'v')));
  EXPECT_FALSE(largest.is_open);
  EXPECT_EQ(replies(reader).size(), kv::kLongWorkBytes);
}

TEST_F(ClientLimits, NewClientReplacesTheOldestUnauthenticatedOne) {
  options.password = "secret";
  disconnect(connect());
  const TestClient& user = connect_with("AUTH secret");
  const TestClient& older = connect();
  const TestClient& newer = connect();
  EXPECT_TRUE(clients.evict_for("a"));
  EXPECT_FALSE(older.is_open);
  EXPECT_TRUE(newer.is_open);
  EXPECT_TRUE(clients.evict_for("a"));
  EXPECT_FALSE(clients.evict_for("a"));
  EXPECT_TRUE(user.is_open);
}

TEST_F(ClientLimits, IdleClientIsEvictedBeforeWaitingOnes) {
  for (const BytesView wait : {"BLPOP k 0", "SUBSCRIBE c", "HELLO 3; KV.WATCH k", "MONITOR"})
    connect_with(wait);
  const TestClient& idle = connect_with("PING");
  EXPECT_TRUE(clients.evict_for("b"));
  EXPECT_FALSE(idle.is_open);
}

TEST_F(ClientLimits, RefusalsAreLoggedOncePerMinute) {
  for (int i = 0; i < 3; ++i) {
    EXPECT_FALSE(clients.evict_for("a"));
    advance(seconds(30));
  }
  EXPECT_THAT(log, ElementsAre(HasSubstr("at 0 connections"),
                               EndsWith("; 1 more hits since the last report")));
}

TEST_F(ClientLimits, HandshakeTimeoutCountsOnlyOpenConnections) {
  options.password = "secret";
  disconnect(connect());
  const TestClient& silent = connect();
  advance(options.client_limits.handshake_timeout);
  EXPECT_FALSE(silent.is_open);
  EXPECT_EQ(hits("handshake_time"), 1U);
}

TEST_F(ClientLimits, NewIdleTimeoutAppliesToOpenConnections) {
  const TestClient& client = connect();
  options.client_limits.idle_timeout = seconds(7);
  clients.options_changed();
  EXPECT_EQ(client.idle_timeout, seconds(7));
}

TEST_F(ClientLimits, RequestsOfClosedConnectionsDelayOnlyLargeRequests) {
  orphan_requests();
  EXPECT_EQ(call("PING"), "PONG");
  connect_with(large_write);
  advance(milliseconds(10));
  EXPECT_EQ(held.size(), 3U);
  complete(Outcome::kReplied);
  advance(milliseconds(10));
  EXPECT_EQ(held.size(), 3U) << "two orphaned requests and the new one";
}

TEST_F(ClientLimits, ParkedCommandOfAClosedConnectionUsesNoMemory) {
  call("BLPOP k 0");
  EXPECT_EQ(clients.parts().orphaned_request_bytes, 0U);
}

TEST_F(ClientLimits, PipelinesSlowDownWhileMemoryIsShort) {
  use_percent(connect(), 30);
  holds_requests = true;
  TestClient& writer = connect_with(large_write + ";" + large_write);
  EXPECT_EQ(held.size(), 1U);
  release();
  EXPECT_EQ(replies(writer), "OK OK");
}

TEST_F(ClientLimits, InputBehindUnreadRepliesIsBufferedOnlyAfterTheLogin) {
  options.password = "secret";
  options.client_limits.max_output_buffer = options.client_limits.max_unauthenticated_bytes = 32;
  TestClient& user = connect_with("AUTH secret");
  TestClient& stranger = connect();
  EXPECT_FALSE(clients.has_unread_replies(user.id));
  for (TestClient* const client : {&user, &stranger}) {
    client->reads = false;
    call(*client, "PING; PING; PING");
    EXPECT_TRUE(clients.has_unread_replies(client->id));
  }
  EXPECT_EQ(user.flow, Flow::kBuffering);
  EXPECT_EQ(stranger.flow, Flow::kPaused);
}

TEST_F(ClientLimits, LocalCommandsObeyTheRequestMemoryLimit) {
  const Bytes channel(5000, 'c');
  connect_with("SUBSCRIBE " + channel);
  options.limits.max_memory_bytes = 4000;
  EXPECT_THAT(call("SUBSCRIBE " + channel), HasSubstr("max-request-memory-bytes"));
  EXPECT_THAT(call("PUBSUB CHANNELS"), HasSubstr("max-request-memory-bytes"));
}

TEST_F(ClientLimits, FailedTransactionStoresNoCommands) {
  TestClient& client = connect_with("HELLO 3; CLIENT TRACKING ON; MULTI");
  EXPECT_THAT(call(client, "GET; PING; GET k; PUBLISH c m"), EndsWith("QUEUED QUEUED QUEUED"));
  EXPECT_EQ(field(client, "multi-mem"), "0");
}

TEST_F(ClientLimits, OptionalReplyIsSkippedAfterAHangUp) {
  options.client_limits.max_pipeline_depth = 2;
  holds_requests = true;
  TestClient& client = connect_with("GET k");
  const std::uint64_t get = held.at(0).id;
  EXPECT_TRUE(clients.wants_reply(get, /*is_optional=*/true));
  call(client, "WATCH k");
  const std::uint64_t watch = held.at(1).id;
  EXPECT_TRUE(clients.wants_reply(get, /*is_optional=*/true));
  client.has_hung_up = true;
  EXPECT_FALSE(clients.wants_reply(get, /*is_optional=*/true));
  EXPECT_TRUE(clients.wants_reply(get, /*is_optional=*/false));
  client.output.close();
  EXPECT_TRUE(clients.wants_reply(watch, /*is_optional=*/false));
  EXPECT_FALSE(clients.wants_reply(watch, /*is_optional=*/true));
  complete(Outcome::kReplied);
  EXPECT_FALSE(clients.wants_reply(get, /*is_optional=*/false));
  disconnect(client);
  EXPECT_EQ(clients.client_wait(client.id), replica::ClientWait::kHungUp);
}

}  // namespace
}  // namespace kvcluster::frontend
