// Tests verifying a backup and restoring it into a new data directory.
#include "storage/directory/restored_directory.hpp"

#include <gmock/gmock.h>

#include <filesystem>

#include "kv/codec/request.hpp"
#include "kv/commands/acl/user_commands.hpp"
#include "kv/commands/encode_request.hpp"
#include "kv/machine/state_machine.hpp"
#include "storage/checkpoint_fixture.hpp"
#include "storage/snapshot/snapshot_check.hpp"
#include "storage/snapshot/snapshot_reader.hpp"
#include "storage/store.hpp"

namespace kvcluster::storage::testing {
namespace {

using ::testing::HasSubstr;

constexpr raft::Incarnation kIncarnation = {4, 2};

class BackupTest : public CheckpointTest {
 protected:
  void SetUp() override {
    CheckpointTest::SetUp();
    state = std::make_unique<kv::StateMachine>(*table);
    state->apply_genesis({Index(1), Term(1)}, {7}, "genesis");
    for (int i = 0; i < 20; ++i) write({"SET", "key" + std::to_string(i), Bytes(30, 'v')});
    write({"KV.ONCE", "client", "1", "SET", "once", "v"});
    Bytes user;
    kv::encode_acl_setuser("reader", std::vector<Bytes>{"on", "nopass"}, user);
    write_encoded(user);
  }
  void TearDown() override { state.reset(); }

  void write(const std::vector<std::string>& command) {
    const std::vector<BytesView> args(command.begin(), command.end());
    Bytes request;
    ASSERT_TRUE(kv::encode_request(args, {}, request).has_value());
    write_encoded(request);
  }
  void write_encoded(BytesView request) {
    Bytes entry;
    kv::StateMachine::encode_entry(1000, request, entry);
    state->apply({state->applied().next(), Term(3)}, entry);
  }

  Bytes make_backup() {
    CheckpointMeta meta;
    meta.applied = {state->applied_term(), state->applied()};
    state->encode_meta(meta.state_machine);
    checkpoint(meta);
    auto reader = std::move(*SnapshotReader::open(store->environment(), {5}));
    return Bytes(reader->read(0, 1U << 20U)->data.view());
  }

  static Result<SnapshotSummary> verify(BytesView stream) {
    SnapshotCheck check;
    for (std::size_t offset = 0; offset < stream.size(); offset += 100) {
      KV_TRY(check.feed(stream.substr(offset, 100)));
    }
    return check.finish();
  }

  Status restore(BytesView stream, NodeId node = NodeId(1)) {
    auto restore = RestoredDirectory::begin(target_dir, node, kIncarnation);
    if (!restore) return std::unexpected(restore.error());
    KV_TRY((*restore)->feed(stream));
    return (*restore)->finish();
  }

  std::string target_dir = directory.file("restored");
  std::unique_ptr<kv::StateMachine> state;
};

TEST_F(BackupTest, VerifyReturnsSummaryAndDigests) {
  const auto summary = verify(make_backup());
  ASSERT_TRUE(summary.has_value()) << summary.error().message();
  EXPECT_EQ(summary->cluster, ClusterId{5});
  EXPECT_EQ(summary->applied, (raft::EntryId{Term(3), Index(23)}));
  EXPECT_EQ(summary->keys, 21U);
  EXPECT_EQ(summary->sessions, 1U);
  EXPECT_EQ(summary->state, state->digests().state);
  EXPECT_EQ(summary->history, state->digests().history);
}

// The stream's own digest is valid, but its records differ from the replicated state.
TEST_F(BackupTest, DetectsStateDigestMismatch) {
  table->put(kv::Space::kData, kv::TableKey({}, "key1").view(), "tampered");
  const auto result = verify(make_backup());
  ASSERT_FALSE(result.has_value());
  EXPECT_EQ(result.error().code, ErrorCode::kCorruption);
  EXPECT_THAT(result.error().context, HasSubstr("do not match the state checksum"));
}

TEST_F(BackupTest, DetectsTruncation) {
  const Bytes backup = make_backup();
  for (const std::size_t size :
       {std::size_t{0}, std::size_t{10}, backup.size() / 2, backup.size() - 1}) {
    SnapshotCheck check;
    ASSERT_TRUE(check.feed(BytesView(backup).substr(0, size)).has_value());
    EXPECT_FALSE(check.complete());
    EXPECT_FALSE(check.finish().has_value());
  }
}

TEST_F(BackupTest, StoreOpensWithRestoredState) {
  const Status restored = restore(make_backup());
  ASSERT_TRUE(restored.has_value()) << restored.error().message();
  StoreOptions store_options;
  store_options.path = target_dir;
  store_options.node = NodeId(1);
  auto opened = Store::open(store_options);
  ASSERT_TRUE(opened.has_value()) << opened.error().message();
  EXPECT_FALSE(opened->created);
  EXPECT_FALSE(std::filesystem::exists(target_dir + "/MEMBERS"))
      << "the old membership must not be restored";
  EXPECT_EQ(opened->store->identity(), (Identity{NodeId(1), kIncarnation, {}}));
  EXPECT_EQ(opened->restored.applied, Index(23));
  EXPECT_EQ(opened->restored.log_base, (raft::EntryId{Term(3), Index(23)}));
  kv::StateMachine restored_state(opened->store->table());
  ASSERT_TRUE(restored_state.restore(opened->state_machine_meta).has_value());
  EXPECT_EQ(restored_state.digests(), state->digests());
  EXPECT_EQ(restored_state.recompute_state_digest(), state->digests().state);
}

TEST_F(BackupTest, RestoreRejectsNonEmptyDirectory) {
  const Bytes backup = make_backup();
  ASSERT_TRUE(restore(backup).has_value());
  const auto identity = std::filesystem::last_write_time(target_dir + "/identity");
  const Status second = restore(backup);
  ASSERT_FALSE(second.has_value());
  EXPECT_EQ(second.error().code, ErrorCode::kInvalidArgument);
  EXPECT_THAT(second.error().context, HasSubstr("is not empty"));
  EXPECT_FALSE(restore(backup, NodeId(2)).has_value());
  EXPECT_EQ(std::filesystem::last_write_time(target_dir + "/identity"), identity);
}

TEST_F(BackupTest, FailedRestoreCleansUp) {
  Bytes backup = make_backup();
  backup[backup.size() / 2] = '!';
  EXPECT_FALSE(restore(backup).has_value());
  EXPECT_FALSE(std::filesystem::exists(target_dir));
  std::filesystem::create_directory(target_dir);
  EXPECT_FALSE(restore(BytesView(make_backup()).substr(0, 500)).has_value());
  EXPECT_TRUE(std::filesystem::is_empty(target_dir));
}

// Simulates a kill during a restore. A node that treated the directory as empty would bootstrap a
// cluster without the data.
TEST_F(BackupTest, StoreRejectsUnfinishedRestore) {
  const Bytes backup = make_backup();
  auto restore = std::move(*RestoredDirectory::begin(target_dir, NodeId(1), kIncarnation));
  ASSERT_TRUE(restore->feed(BytesView(backup).substr(0, 500)).has_value());
  const std::string copy = directory.file("copy");
  std::filesystem::copy(target_dir, copy, std::filesystem::copy_options::recursive);
  StoreOptions store_options;
  store_options.path = copy;
  store_options.node = NodeId(1);
  const auto opened = Store::open(store_options);
  ASSERT_FALSE(opened.has_value());
  EXPECT_THAT(opened.error().context, HasSubstr("unfinished-restore"));
}

TEST_F(BackupTest, RestoreAcceptsAndPreservesLostAndFound) {
  const std::string recovered = target_dir + "/lost+found/recovered";
  std::filesystem::create_directories(recovered);
  EXPECT_FALSE(restore("not a backup").has_value());
  EXPECT_TRUE(restore(make_backup()).has_value());
  EXPECT_TRUE(std::filesystem::exists(recovered));
}

}  // namespace
}  // namespace kvcluster::storage::testing
