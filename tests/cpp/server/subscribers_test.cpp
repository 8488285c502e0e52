// Delivery of messages to many subscribers, and the memory that it takes.
#include <fmt/format.h>

#include "server/clients_fixture.hpp"

namespace kvcluster::server {
namespace {

class FanOutTest : public ClientsTest {
 protected:
  static constexpr std::size_t kSubscribers = 40;

  FanOutTest() { auto_reply = kv::Reply::integer(1); }  // SUBSCRIBE reads the applied index

  // Runs `commands` on a new connection and discards the replies.
  void add_subscriber(const std::string& commands) {
    tcp::socket& socket = sockets.emplace_back(connect());
    send(socket, commands + "\r\nPING done\r\n");
    Bytes replies;
    EXPECT_TRUE(
        run_until([&] { return read_more(socket, replies) || replies.ends_with("done\r\n"); }));
  }
  // Publishes within one iteration, so nothing is written to the sockets yet.
  void publish(const Bytes& channel, const Bytes& payload, std::size_t count = 1,
               bool is_sharded = false) {
    node::AppliedEvents events;
    events.messages.resize(count);
    last_index = last_index.next();
    for (auto& message : events.messages) {
      message.index = last_index;
      message.publication = {.channel = channel, .message = payload, .is_sharded = is_sharded};
    }
    server->notify(events);
  }
  void expect_messages(std::size_t subscriber, bool is_resp3,
                       const std::vector<BytesView>& elements, std::size_t count = 1) {
    Bytes message;
    wire::encode_command(elements, message);
    if (is_resp3) message[0] = '>';
    Bytes expected;
    for (std::size_t i = 0; i < count; ++i) expected += message;
    EXPECT_TRUE(receive(sockets[subscriber], expected.size()) == expected) << subscriber;
  }
  [[nodiscard]] std::size_t memory() const { return *server->parts().registry.memory(); }

  const Bytes large = Bytes(1U << 20U, 'm');
  std::vector<tcp::socket> sockets;
  Index last_index{1};
};

TEST_F(FanOutTest, PayloadIsHeldOnceAcrossProtocolsAndPatterns) {
  open();
  add_subscriber("SUBSCRIBE c");
  for (std::size_t i = 1; i < kSubscribers; ++i) {
    add_subscriber(fmt::format("HELLO {}\r\nPSUBSCRIBE [c{}]", 2 + i % 2, i));
  }
  const std::size_t before = memory();
  publish("c", large);
  EXPECT_EQ((memory() - before) / large.size(), 1U);
  expect_messages(0, false, {"message", "c", large});
  for (std::size_t i = 1; i < kSubscribers; ++i) {
    expect_messages(i, i % 2 == 1, {"pmessage", fmt::format("[c{}]", i), "c", large});
  }
  EXPECT_LE(memory(), before);
}

TEST_F(FanOutTest, BatchOfSmallShardMessagesIsHeldOncePerProtocol) {
  open();
  for (std::size_t i = 0; i < kSubscribers; ++i) {
    add_subscriber(fmt::format("HELLO {}\r\nSSUBSCRIBE c", 2 + i % 2));
  }
  const std::size_t before = memory();
  const Bytes payload(68, 'm');  // 100 bytes on the wire
  publish("c", payload, 2000, true);
  EXPECT_EQ((memory() - before) / 200'000, 2U);
  for (std::size_t i = 0; i < kSubscribers; ++i) {
    expect_messages(i, i % 2 == 1, {"smessage", "c", payload}, 2000);
  }
}

TEST_F(FanOutTest, SharedMessagesCountTowardOutputLimit) {
  view.node_options.client_limits.max_output_buffer = 4 * large.size();
  open();
  add_subscriber("SUBSCRIBE c");
  add_subscriber("SUBSCRIBE c");
  for (int i = 0; i < 64 && server->parts().stats.counters.connections_open == 2; ++i) {
    publish("c", large);
    expect_messages(0, false, {"message", "c", large});
  }
  EXPECT_EQ(server->parts().stats.limit_hits.counts().at("unread_messages"), 1U);
  EXPECT_LT(memory(), large.size());
}

TEST_F(FanOutTest, MemoryLimitEvictsHoldersOfSharedMessages) {
  view.node_options.memory_bytes = 64U << 20U;
  open();
  tcp::socket bystander = connect_and_ping();
  for (std::size_t i = 0; i < kSubscribers; ++i) add_subscriber(fmt::format("SUBSCRIBE {}", i / 2));
  for (std::size_t i = 0; i < kSubscribers / 2; ++i) publish(std::to_string(i), large);
  EXPECT_GT(server->parts().stats.limit_hits.counts().at("client_memory"), 0U);
  EXPECT_LT(memory(), view.node_options.budget().client_bytes + 2 * large.size());
  send(bystander, "PING\r\n");
  EXPECT_EQ(receive(bystander, 7), "+PONG\r\n");
}

class IsolationTest : public FanOutTest {
 protected:
  // Returns the number of open connections after `time` without a leader.
  std::uint64_t connections_after(Duration time) {
    view.set_leader(0);
    EXPECT_TRUE(server->poll(view.time).empty());
    view.time += time;
    EXPECT_TRUE(server->poll(view.time).empty());
    return server->parts().stats.counters.connections_open;
  }
  void add_listeners() {
    view.ring = &ring;
    open();
    add_subscriber("SUBSCRIBE news");
    add_subscriber("HELLO 3\r\nKV.WATCH prefix");
    add_subscriber("HELLO 3\r\nCLIENT TRACKING ON");
    add_subscriber("HELLO 3");  // receives the invalidations of the next connection
    add_subscriber("CLIENT TRACKING ON REDIRECT 4");
    add_subscriber("PING");
  }

  node::ChangeRing ring{4096};
};

TEST_F(IsolationTest, OnlyListenersAreClosedAfterFiveSecondsWithoutLeader) {
  add_listeners();
  EXPECT_EQ(connections_after(std::chrono::milliseconds(4999)), 6U);
  EXPECT_EQ(connections_after(std::chrono::milliseconds(1)), 1U);
  ASSERT_EQ(log.lines.size(), 1U);
  EXPECT_TRUE(log.lines.front().contains("this node has no leader"));
}

TEST_F(IsolationTest, EachLeaderRestartsTheTime) {
  add_listeners();
  for (int election = 0; election < 3; ++election) {
    EXPECT_EQ(connections_after(std::chrono::seconds(4)), 6U);
    view.set_leader(2);
    EXPECT_TRUE(server->poll(view.time).empty());
  }
}

TEST_F(IsolationTest, ListenersOutlastASlowElection) {
  view.node_options.election_timeout.max = std::chrono::seconds(10);
  view.node_options.leader_wait = std::chrono::seconds(60);
  add_listeners();
  EXPECT_EQ(connections_after(std::chrono::seconds(19)), 6U);
  EXPECT_EQ(connections_after(std::chrono::seconds(1)), 1U);
}

}  // namespace
}  // namespace kvcluster::server
