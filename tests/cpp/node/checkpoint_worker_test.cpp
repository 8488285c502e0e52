// Tests that the checkpoint worker verifies the snapshots it sends and receives.
#include "node/checkpoint/checkpoint_worker.hpp"

#include <gmock/gmock.h>

#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "kv/codec/request.hpp"
#include "kv/commands/encode_request.hpp"
#include "kv/machine/state_machine.hpp"
#include "testing/disk/memory_disk.hpp"

namespace kvcluster::node {
namespace {

using ::testing::HasSubstr;

class CheckpointWorkerTest : public ::testing::Test {
 protected:
  CheckpointWorkerTest() {
    storage::StoreOptions options;
    options.disk = &disk;
    options.node = NodeId(1);
    options.new_incarnation = {9};
    opened = std::move(*storage::Store::open(options));
    state.emplace(opened.store->table());
    state->apply_genesis({Index(1), Term(1)}, {7}, "genesis");
    for (int i = 0; i < 20; ++i) set("key" + std::to_string(i), std::string(30, 'v'));
    worker.emplace(*opened.store, 100);
  }

  void set(const std::string& key, const std::string& value) {
    const std::vector<BytesView> args = {"SET", key, value};
    Bytes request;
    ASSERT_TRUE(kv::encode_request(args, {}, request).has_value());
    Bytes entry;
    kv::StateMachine::encode_entry(1000, request, entry);
    state->apply({state->applied().next(), Term(1)}, entry);
  }

  void checkpoint() {
    storage::CheckpointMeta meta;
    meta.applied = {state->applied_term(), state->applied()};
    state->encode_meta(meta.state_machine);
    const storage::CheckpointJob job = opened.store->begin_checkpoint(std::move(meta));
    const auto done = opened.store->end_checkpoint(opened.store->write_checkpoint(job));
    ASSERT_TRUE(done.has_value());
  }

  // Reads the snapshot from `offset` to the end. Returns the first error, if any.
  std::optional<Error> send(std::uint64_t offset = 0) {
    std::optional<raft::EntryId> last;
    for (;;) {
      auto report = worker->perform(raft::SnapshotRead{NodeId(2), last, offset});
      if (auto* const failed = std::get_if<SnapshotReadFailed>(&*report)) return failed->error;
      if (std::holds_alternative<Unfinished>(*report)) continue;
      const raft::SnapshotChunk& chunk = std::get<SnapshotChunkRead>(*report).chunk;
      if (chunk.done) return std::nullopt;
      last = chunk.last;
      offset = chunk.offset + chunk.data.size();
    }
  }

  storage::MemoryDisk disk;
  storage::OpenedStore opened;
  std::optional<kv::StateMachine> state;
  std::optional<CheckpointWorker> worker;
};

TEST_F(CheckpointWorkerTest, SendsCompleteSnapshot) {
  checkpoint();
  EXPECT_FALSE(send().has_value());
  EXPECT_FALSE(send().has_value()) << "second transfer";
}

// Otherwise the receiver could accept corrupt state under a valid digest.
TEST_F(CheckpointWorkerTest, SendFailsOnDigestMismatch) {
  opened.store->table().put(kv::Space::kData, kv::TableKey({}, "key1").view(), "changed in memory");
  checkpoint();
  const auto error = send();
  ASSERT_TRUE(error.has_value());
  EXPECT_EQ(error->code, ErrorCode::kCorruption);
  EXPECT_THAT(error->context, HasSubstr("do not match the state checksum"));
}

// A sender that resumed an interrupted transfer may have verified only the end of the stream.
TEST_F(CheckpointWorkerTest, InstallFailsOnDigestMismatch) {
  opened.store->table().put(kv::Space::kData, kv::TableKey({}, "key1").view(), "changed in memory");
  checkpoint();
  const auto reader = std::move(*opened.store->open_snapshot());
  auto chunk = std::move(*reader->read(0, 1U << 20U));
  ASSERT_TRUE(chunk.done);
  const auto report = worker->perform(raft::SnapshotStore{.last = reader->meta().applied,
                                                          .configuration = {},
                                                          .offset = 0,
                                                          .data = chunk.data,
                                                          .done = true});
  const auto& stored = std::get<SnapshotChunkStored>(*report);
  EXPECT_TRUE(stored.stored.refused);
  EXPECT_EQ(stored.stored.next_offset, 0U)
      << "the sender must restart from offset 0 and verify the stream";
  ASSERT_TRUE(stored.error.has_value());
  EXPECT_THAT(stored.error->context, HasSubstr("do not match the state checksum"));
}

TEST_F(CheckpointWorkerTest, ReadsOnlyChunksThatExist) {
  EXPECT_EQ(send().value().code, ErrorCode::kNotFound);
  checkpoint();
  EXPECT_EQ(send(1U << 20U).value().code, ErrorCode::kInvalidArgument);
  const auto can_read = [&](Index last, std::uint64_t offset) {
    return std::holds_alternative<SnapshotChunkRead>(
        *worker->perform(raft::SnapshotRead{NodeId(2), raft::EntryId{Term(1), last}, offset}));
  };
  EXPECT_TRUE(can_read(Index(1), 0)) << "a transfer can start over with the newest checkpoint";
  EXPECT_TRUE(can_read(state->applied(), 0)) << "a chunk can be repeated";
  EXPECT_FALSE(can_read(Index(1), 100));
}

TEST_F(CheckpointWorkerTest, SkipsToDistantOffsetInSteps) {
  checkpoint();
  ASSERT_TRUE(worker->perform(BackupRead{}));
  ASSERT_TRUE(worker->perform(raft::SnapshotRead{NodeId(2), {}, 0}));
  const auto in_two_steps = [&](CheckpointerJob job) {
    return *worker->perform(std::get<Unfinished>(*worker->perform(std::move(job))).job);
  };
  const Slice expected = opened.store->open_snapshot().value()->read(1000, 100).value().data;
  auto report = in_two_steps(BackupRead{.offset = 1000, .is_first = false});
  EXPECT_EQ(std::get<BackupChunkRead>(report).data.view(), expected.view());
  report = in_two_steps(raft::SnapshotRead{NodeId(2), {{Term(1), state->applied()}}, 1000});
  EXPECT_EQ(std::get<SnapshotChunkRead>(report).chunk.data.view(), expected.view());
}

TEST_F(CheckpointWorkerTest, IncomingSnapshotEndsCompaction) {
  checkpoint();
  const Slice data = opened.store->open_snapshot().value()->read(0, 1U << 20U).value().data;
  auto report = worker->perform(CompactFile{.bytes = 100});
  ASSERT_TRUE(std::holds_alternative<CompactionAdvanced>(*report));
  report = worker->perform(raft::SnapshotStore{{Term(1), state->applied()}, {}, 0, data, true});
  EXPECT_TRUE(std::get<SnapshotChunkStored>(*report).installed);
  report = worker->perform(CompactFile{CompactFile::Step::kNext, 100});
  EXPECT_FALSE(std::get<FileCompacted>(*report).environment);
}

TEST_F(CheckpointWorkerTest, IncomingSnapshotExcludesCompactionAndOtherSnapshots) {
  checkpoint();
  const Slice data = opened.store->open_snapshot().value()->read(0, 1U << 20U).value().data;
  const auto accepts = [&](Index last, std::size_t offset, std::size_t size) {
    const auto report =
        worker->perform(raft::SnapshotStore{{Term(1), last},
                                            {},
                                            offset,
                                            Slice::copy_of(data.view().substr(offset, size)),
                                            size == data.size()});
    return !std::get<SnapshotChunkStored>(*report).stored.refused;
  };
  EXPECT_FALSE(accepts(state->applied(), 10, 10)) << "the start is missing";
  EXPECT_TRUE(accepts(state->applied(), 0, 10));
  EXPECT_FALSE(std::get<FileCompacted>(*worker->perform(CompactFile{})).environment);
  EXPECT_FALSE(accepts(Index(99), 10, 10));
  EXPECT_FALSE(accepts(Index(99), 0, data.size())) << "the stream ends at another entry";
}

}  // namespace
}  // namespace kvcluster::node
