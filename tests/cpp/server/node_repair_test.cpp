// Tests that a node detects divergence from the majority, stops serving and repairs itself.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "kv/machine/meta.hpp"
#include "server/node_cluster.hpp"
#include "storage/store.hpp"

namespace kvcluster::server {
namespace {

class NodeRepair : public testing::NodeClusterTest {
 protected:
  NodeRepair() {
    // Checkpoint early, so that log replay does not overwrite the modified value on restart.
    configure = [](settings::NodeOptions& options) {
      options.memtable_bytes = 4U << 10U;
      options.retained_log_bytes = 4U << 10U;
    };
  }

  enum class Digest : std::uint8_t { kUnchanged, kRecomputed };

  // Changes a value in the checkpoint but keeps its checksum valid, as a logic bug would.
  void change_value(std::uint64_t id, const std::string& key, Digest digest) {
    storage::StoreOptions options;
    options.path = directory(id);
    options.node = NodeId(id);
    options.wal.segment_bytes = 4U << 20U;
    auto opened = storage::Store::open(options);
    ASSERT_TRUE(opened.has_value()) << opened.error().message();
    storage::Store& store = *opened->store;
    const kv::TableKey position({}, key);
    const auto record = store.table().get(kv::Space::kData, position.view());
    ASSERT_TRUE(record.has_value()) << "the key must be in the checkpoint";
    const Bytes before(*record);
    Bytes changed = before;
    changed.back() = static_cast<char>(changed.back() ^ 1);
    store.table().put(kv::Space::kData, position.view(), changed);
    storage::CheckpointMeta meta;
    meta.applied = {opened->restored.log_base.term, opened->restored.applied};
    for (const raft::Entry& entry : opened->restored.entries) {
      if (entry.index == meta.applied.index) meta.applied.term = entry.term;
    }
    meta.configuration = opened->restored.configuration;
    meta.state_machine = opened->state_machine_meta;
    if (digest == Digest::kRecomputed) {
      auto state = kv::decode_meta(meta.state_machine);
      ASSERT_TRUE(state.has_value());
      state->hash.remove(kv::Space::kData, position.view(), before);
      state->hash.add(kv::Space::kData, position.view(), changed);
      meta.state_machine.clear();
      kv::encode(state->meta, state->counts, state->hash, meta.state_machine);
    }
    const auto job = store.begin_checkpoint(std::move(meta));
    const Status written = store.write_checkpoint(job);
    ASSERT_TRUE(written.has_value()) << written.error().message();
    ASSERT_TRUE(store.end_checkpoint(written).has_value());
  }
};

TEST_F(NodeRepair, StartupScrubDetectsDigestMismatch) {
  start_all();
  write(leader(), "key", 100);
  const std::uint64_t victim = follower();
  ASSERT_TRUE(eventually([&] { return status(victim).storage.checkpoint_index > Index(60); }));
  stop(victim);
  change_value(victim, "key7", Digest::kUnchanged);
  start(victim);
  EXPECT_TRUE(eventually_logs(victim, "do not match the state checksum"));
  EXPECT_TRUE(eventually_logs(victim, "repaired: "));
  EXPECT_TRUE(eventually([&] { return status(victim).phase == node::Phase::kServing; }));
  EXPECT_TRUE(eventually([&] { return converged(100); }));
}

TEST_F(NodeRepair, RepairsDivergedState) {
  start_all();
  write(leader(), "key", 100);
  const std::uint64_t victim = follower();
  ASSERT_TRUE(eventually([&] { return status(victim).storage.checkpoint_index > Index(60); }));
  stop(victim);
  change_value(victim, "key7", Digest::kRecomputed);
  start(victim);
  ASSERT_EQ(read_log(victim).find("corruption detected: "), std::string::npos);
  testing::RespClient client(port(leader()));
  ASSERT_EQ(client.text({"SET", "key8", "new"}), "OK");
  EXPECT_TRUE(eventually_logs(victim, "state differs from the majority's"));
  EXPECT_TRUE(eventually_logs(victim, "the state matches the majority's again"));
  EXPECT_TRUE(eventually([&] { return converged(100); }));
  EXPECT_EQ(status(victim).phase, node::Phase::kServing);

  kill(victim);
  start(victim);
  EXPECT_TRUE(eventually([&] { return converged(100); })) << "the repair should be durable";
}

}  // namespace
}  // namespace kvcluster::server
