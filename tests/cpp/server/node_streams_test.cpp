// End-to-end tests of streams: blocking reads, failover, checkpoints and snapshots.
#include "server/node_cluster.hpp"

namespace kvcluster::server {
namespace {

using testing::RespClient;

class NodeStreams : public testing::NodeClusterTest {
 protected:
  // Returns the text of the first message in a single-stream XREAD reply, or an empty string for
  // any other reply.
  static std::string message_text(const std::optional<kv::Reply>& reply) {
    const auto* streams = reply ? std::get_if<kv::Array>(&reply->value) : nullptr;
    if (streams == nullptr || streams->items.size() != 1) return {};
    // [[stream [[id [field text]]]]]
    const kv::Reply* current = &streams->items[0];
    for (const std::size_t index : {1U, 0U, 1U, 1U}) {
      const auto* array = std::get_if<kv::Array>(&current->value);
      if (array == nullptr || array->items.size() <= index) return {};
      current = &array->items[index];
    }
    const auto* text = std::get_if<kv::BulkString>(&current->value);
    return text == nullptr ? std::string() : text->bytes;
  }

  // Waits until exactly one client is blocked on node `id`.
  bool wait_for_blocked_client(std::uint64_t id) {
    return eventually([&] {
      RespClient client(port(id));
      return client.text({"INFO", "clients"}).find("blocked_clients:1\r\n") != std::string::npos;
    });
  }

  void expect_xadd_unblocks(RespClient& reader, std::uint64_t writer_node,
                            const std::string& text) {
    RespClient writer(port(writer_node));
    EXPECT_NE(writer.text({"XADD", "room", "0-*", "text", text}), "(closed)");
    EXPECT_EQ(message_text(reader.receive()), text);
  }
};

TEST_F(NodeStreams, BlockingReadOnFollower) {
  start_all();
  const std::uint64_t leader_id = leader();
  const std::uint64_t follower_id = follower();
  RespClient reader(port(follower_id));
  for (int i = 1; i <= 20; ++i) {
    const std::string after = "0-" + std::to_string(i - 1);
    ASSERT_TRUE(reader.send({"XREAD", "BLOCK", "0", "STREAMS", "room", after}));
    expect_xadd_unblocks(reader, leader_id, "m" + std::to_string(i));
  }
}

TEST_F(NodeStreams, BlockingReadSurvivesFailover) {
  start_all();
  const std::uint64_t leader_id = leader();
  RespClient reader(port(follower()));
  RespClient local(port(follower()));
  EXPECT_EQ(local.text({"READONLY"}), "OK");
  EXPECT_EQ(reader.text({"XADD", "room", "0-*", "text", "first"}), "0-1");
  ASSERT_TRUE(reader.send({"XREAD", "BLOCK", "0", "STREAMS", "room", "0-1"}));
  ASSERT_TRUE(local.send({"XREAD", "BLOCK", "0", "STREAMS", "room", "0-1"}));
  kill(leader_id);
  RespClient writer(port(leader()));
  EXPECT_EQ(writer.text({"XADD", "room", "0-*", "text", "second"}), "0-2");
  EXPECT_EQ(message_text(reader.receive()), "second");
  EXPECT_EQ(message_text(local.receive()), "second");
}

TEST_F(NodeStreams, QuorumLossUnblocksReader) {
  configure = [](settings::NodeOptions& options) { options.leader_wait = std::chrono::seconds(2); };
  start_all();
  const std::uint64_t follower_id = follower();
  RespClient reader(port(follower_id));
  ASSERT_TRUE(reader.send({"XREAD", "BLOCK", "0", "STREAMS", "room", "$"}));
  EXPECT_TRUE(wait_for_blocked_client(follower_id));
  for (std::uint64_t id = 1; id <= 3; ++id) {
    if (id != follower_id) kill(id);
  }
  EXPECT_TRUE(RespClient::format_reply(reader.receive()).starts_with("-LOADING no leader"));
}

TEST_F(NodeStreams, ShutdownClosesBlockedReaderWithoutReply) {
  start(1, 1);
  ASSERT_EQ(leader(), 1U);
  RespClient reader(port(1));
  EXPECT_EQ(reader.text({"XLEN", "room"}), "0");
  ASSERT_TRUE(reader.send({"XREAD", "BLOCK", "0", "STREAMS", "room", "$"}));
  EXPECT_TRUE(wait_for_blocked_client(1));
  stop(1);
  EXPECT_EQ(RespClient::format_reply(reader.receive()), "(closed)");
}

TEST_F(NodeStreams, IdsContinueAfterRestartFromCheckpoint) {
  configure = [](settings::NodeOptions& options) { options.memtable_bytes = 64U << 10U; };
  start(1, 1);
  ASSERT_EQ(leader(), 1U);
  {
    RespClient client(port(1));
    const std::string text(1000, 'x');
    for (int i = 1; i <= 300; ++i) {
      ASSERT_EQ(client.text({"XADD", "room", "0-*", "text", text}), "0-" + std::to_string(i));
    }
    EXPECT_TRUE(eventually([&] { return status(1).storage.checkpoints > 0; }));
  }
  const kv::Digests before = status(1).hashes;
  stop(1);
  start(1, 1);
  ASSERT_EQ(leader(), 1U);
  RespClient client(port(1));
  EXPECT_EQ(client.text({"XLEN", "room"}), "300");
  EXPECT_EQ(client.text({"XADD", "room", "0-*", "text", "after"}), "0-301");
  EXPECT_EQ(status(1).hashes.keys, before.keys);
}

TEST_F(NodeStreams, SnapshotIncludesStreams) {
  configure = [](settings::NodeOptions& options) {
    options.memtable_bytes = 64U << 10U;
    options.retained_log_bytes = 64U << 10U;
    options.wal_segment_bytes = 1U << 20U;
  };
  start_all();
  const std::uint64_t offline = follower();
  kill(offline);
  {
    RespClient client(port(leader()));
    const std::string text(2000, 'x');
    for (int i = 1; i <= 1500; ++i) {
      ASSERT_EQ(client.text({"XADD", "room", "MAXLEN", "1000", "0-*", "text", text}),
                "0-" + std::to_string(i));
    }
  }
  ASSERT_TRUE(eventually([&] { return status(leader()).core.first_index > Index(100); }));
  start(offline);
  EXPECT_TRUE(eventually([&] { return converged(1); }));
  EXPECT_GT(status(offline).storage.snapshots_installed, 0U);
  RespClient reader(port(offline));
  EXPECT_EQ(reader.text({"READONLY"}), "OK");
  EXPECT_EQ(reader.text({"XLEN", "room"}), "1000");
}

}  // namespace
}  // namespace kvcluster::server
