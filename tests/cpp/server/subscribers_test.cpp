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
  // Publishes within one turn, so nothing is written to the sockets yet.
  void publish(const Bytes& channel, const Bytes& payload, std::size_t count = 1,
               bool is_sharded = false) {
    node::AppliedEvents events;
    events.messages.resize(count);
    for (auto& message : events.messages) {
      message.index = Index(2);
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

TEST_F(FanOutTest, BurstOfSmallShardMessagesIsHeldOncePerProtocol) {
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
  EXPECT_EQ(server->parts().stats.counters.slow_clients_closed, 1U);
  EXPECT_LT(memory(), large.size());
}

TEST_F(FanOutTest, MemoryLimitEvictsHoldersOfSharedMessages) {
  view.node_options.memory_bytes = 64U << 20U;
  open();
  tcp::socket bystander = connect_and_ping();
  for (std::size_t i = 0; i < kSubscribers; ++i) add_subscriber(fmt::format("SUBSCRIBE {}", i / 2));
  for (std::size_t i = 0; i < kSubscribers / 2; ++i) publish(std::to_string(i), large);
  EXPECT_GT(server->parts().stats.counters.clients_closed_for_memory, 0U);
  EXPECT_LT(memory(), view.node_options.budget().client_bytes + 2 * large.size());
  send(bystander, "PING\r\n");
  EXPECT_EQ(receive(bystander, 7), "+PONG\r\n");
}

}  // namespace
}  // namespace kvcluster::server
