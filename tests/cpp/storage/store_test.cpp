// Tests that Store recovers a consistent log, checkpoint and identity after any kind of shutdown.
#include "storage/store.hpp"

#include <fmt/format.h>
#include <gmock/gmock.h>

#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "storage/store_fixture.hpp"

namespace kvcluster::storage::testing {
namespace {

using ::testing::HasSubstr;

INSTANTIATE_TEST_SUITE_P(, StoreTest, kAllDiskKinds, disk_kind_name);

TEST_P(StoreTest, NewStoreIsEmpty) {
  open();
  EXPECT_TRUE(opened.created);
  EXPECT_EQ(opened.restored.log_base, raft::EntryId{});
  EXPECT_TRUE(opened.restored.entries.empty());
  EXPECT_TRUE(opened.state_machine_meta.empty());
  EXPECT_EQ(opened.store->identity(), (Identity{NodeId(1), {9, 9}, {}}));
}

TEST_P(StoreTest, IncarnationSurvivesReopen) {
  open();
  options.new_incarnation = {1};
  open();
  EXPECT_FALSE(opened.created);
  EXPECT_EQ(opened.store->identity().incarnation, (raft::Incarnation{9, 9}));
}

TEST_P(StoreTest, ClusterIdCannotChange) {
  open();
  ASSERT_TRUE(opened.store->set_cluster({5}).has_value());
  open();
  EXPECT_EQ(opened.store->identity().cluster, ClusterId{5});
  EXPECT_TRUE(opened.store->set_cluster({5}).has_value());
  const auto other = opened.store->set_cluster({6});
  ASSERT_FALSE(other.has_value());
  EXPECT_EQ(other.error().code, ErrorCode::kWrongIdentity);
}

TEST_P(StoreTest, RejectsUnsupportedFeatureLevel) {
  options.levels.newest = 9;
  open();
  ASSERT_TRUE(opened.store->set_level(7));
  ASSERT_FALSE(opened.store->set_level(10)) << "level 10 is not supported";
  options.levels.newest = 6;
  expect_open_error(ErrorCode::kVersionMismatch, "Run a newer release");
  options.levels.newest = 9;
  open();
  EXPECT_EQ(opened.store->identity().level, 7);
}

TEST_P(StoreTest, RecoversLogAndCheckpoint) {
  open();
  write(vote_batch(vote(2, 1, 0)));
  write_entries(2, 1, 10);
  opened.store->table().put(kv::Space::kData, "key", "value");
  checkpoint(meta_at(6, 2));
  open();
  EXPECT_EQ(opened.restored.applied, Index(6));
  EXPECT_EQ(opened.restored.entries.size(), 10U);
  EXPECT_EQ(opened.restored.hard_state.current_term, Term(2));
  EXPECT_EQ(opened.restored.configuration, meta_at(6).configuration);
  EXPECT_EQ(opened.state_machine_meta, meta_at(6).state_machine);
  EXPECT_EQ(*opened.store->table().get(kv::Space::kData, "key"), "value");
}

TEST_P(StoreTest, CompactedLogStartsAtOrBeforeCheckpoint) {
  open();
  write_entries(1, 1, 200, 200);
  checkpoint(meta_at(150));
  ASSERT_TRUE(opened.store->wal().compact(Index(150)).has_value());
  open();
  EXPECT_GT(opened.restored.log_base.index, Index(0));
  EXPECT_LE(opened.restored.log_base.index, opened.restored.applied);
  EXPECT_EQ(opened.restored.entries.back().index, Index(200));
}

TEST_P(StoreTest, SnapshotBeyondLogResetsLogAndKeepsVote) {
  open();
  write(vote_batch(vote(9, 3, 0)));
  write_entries(2, 1, 10);
  install(meta_at(100, 7));
  open();  // simulates a crash before the log is reset
  EXPECT_EQ(opened.restored.log_base, (raft::EntryId{Term(7), Index(100)}));
  EXPECT_TRUE(opened.restored.entries.empty());
  EXPECT_EQ(opened.restored.applied, Index(100));
  EXPECT_EQ(opened.restored.hard_state, vote(9, 3, 100));
  EXPECT_EQ(*opened.store->table().get(kv::Space::kData, "from"), "snapshot");
  open();
  EXPECT_EQ(opened.restored.log_base, (raft::EntryId{Term(7), Index(100)}));
  EXPECT_EQ(opened.restored.hard_state, vote(9, 3, 100));
}

TEST_P(StoreTest, ConflictingSnapshotResetsLog) {
  open();
  write(vote_batch(vote(9, 3, 0)));
  write_entries(2, 1, 200);
  install(meta_at(100, 7));  // the log has term 2 at index 100
  open();
  EXPECT_EQ(opened.restored.log_base, (raft::EntryId{Term(7), Index(100)}));
  EXPECT_TRUE(opened.restored.entries.empty());
}

TEST_P(StoreTest, MatchingSnapshotKeepsLog) {
  open();
  write(vote_batch(vote(9, 3, 0)));
  write_entries(7, 1, 200);
  install(meta_at(100, 7));
  open();
  EXPECT_EQ(opened.restored.entries.back().index, Index(200));
  EXPECT_EQ(opened.restored.applied, Index(100));
}

TEST_P(StoreTest, TermIsRaisedToSnapshotTerm) {
  open();
  write(vote_batch(vote(3, 2, 0)));
  install(meta_at(100, 7));
  open();
  EXPECT_EQ(opened.restored.hard_state, vote(7, 0, 100));
}

// An operator might delete segments to free disk space. They may have contained a vote.
TEST_P(StoreTest, RejectsLogMissingNewestSegments) {
  open();
  write_entries(1, 1, 200, 200);
  checkpoint(meta_at(150));
  opened = {};
  std::vector<std::string> segments = *disk().list("wal");
  std::erase_if(segments, [](const std::string& name) { return !name.starts_with("segment-"); });
  ASSERT_GT(segments.size(), 3U);
  for (std::size_t i = 1; i < segments.size(); ++i) remove("wal/" + segments[i]);
  expect_open_error(ErrorCode::kCorruption, "The newest segments are missing");
}

TEST_P(StoreTest, CommitHintIsClampedToLog) {
  open();
  write(vote_batch(vote(1, 1, 50)));
  write_entries(1, 1, 10);
  open();
  EXPECT_EQ(opened.restored.hard_state.commit_index, Index(10));
}

TEST_P(StoreTest, InstallSupersedesInProgressCheckpoint) {
  open();
  write_entries(1, 1, 10);
  opened.store->table().put(kv::Space::kData, "stale", "value");
  const CheckpointJob job = opened.store->begin_checkpoint(meta_at(5));
  install(meta_at(100, 7));
  const auto done = opened.store->end_checkpoint(opened.store->write_checkpoint(job));
  ASSERT_TRUE(done.has_value());
  EXPECT_FALSE(opened.store->table().get(kv::Space::kData, "stale").has_value());
  open();
  EXPECT_EQ(opened.restored.applied, Index(100));
  EXPECT_FALSE(opened.store->table().get(kv::Space::kData, "stale").has_value());
}

using StoreDiskFullTest = StoreTest;
INSTANTIATE_TEST_SUITE_P(, StoreDiskFullTest, ::testing::Values(DiskKind::kMemory), disk_kind_name);

// Fails each disk operation in turn, including those between the commit and the CURRENT update.
TEST_P(StoreDiskFullTest, FailedOpenDoesNotTriggerRepair) {
  open();
  write_entries(1, 1, 2);
  opened.store->table().put(kv::Space::kData, "key", "v");
  checkpoint(meta_at(1));
  for (std::uint64_t operations = 0; operations < 30; ++operations) {
    SCOPED_TRACE(operations);
    opened = {};
    memory.fail_at(memory.operations() + operations, ErrorCode::kDiskFull);
    if (const auto failed = Store::open(options); !failed) {
      EXPECT_EQ(failed.error().code, ErrorCode::kDiskFull);
    }
    memory.clear_failures();
    open();
    EXPECT_FALSE(opened.marker.has_value());
    EXPECT_EQ(opened.store->table().get(kv::Space::kData, "key"), "v");
  }
}

TEST_P(StoreTest, CompactionShrinksFileAndPreservesData) {
  open();
  write_entries(1, 1, 20);
  LayeredTable& table = opened.store->table();
  for (int i = 0; i < 200; ++i)
    table.put(kv::Space::kData, fmt::format("k{}", i), Bytes(5000, 'x'));
  table.put(kv::Space::kData, "kept", "value");
  checkpoint(meta_at(5));
  for (int i = 0; i < 200; ++i) table.erase(kv::Space::kData, fmt::format("k{}", i));
  checkpoint(meta_at(6));
  const TreeUsage before = table.usage();
  EXPECT_GT(before.file_bytes, 1'000'000U);
  EXPECT_LT(before.used_bytes, 100'000U);

  table.put(kv::Space::kData, "new", "value");
  const auto writer = opened.store->begin_install().value();
  const Slice stream = opened.store->open_snapshot().value()->read(0, SIZE_MAX).value().data;
  ASSERT_TRUE(writer->write(0, stream.view()));
  EXPECT_FALSE(table.base().environment()->tree().shrink_deleted(1)) << "the file is in use";
  auto old = table.move_base(writer->finish_copy().value().environment);
  ASSERT_TRUE(old.has_value());
  EXPECT_EQ(old->base.use_count(), 1) << "the caller must hold the last reference to the old file";
  const std::uint64_t step = before.file_bytes / 3 * 2;
  EXPECT_EQ(old->base->tree().shrink_deleted(step), options.disk == nullptr);
  EXPECT_FALSE(old->base->tree().shrink_deleted(step)) << "less than a step is left";
  old->base.reset();
  EXPECT_LT(table.usage().file_bytes, 10 * table.usage().write_overhead_bytes);  // ten pages
  EXPECT_EQ(*table.get(kv::Space::kData, "kept"), "value");
  EXPECT_EQ(*table.get(kv::Space::kData, "new"), "value");
  checkpoint(meta_at(7));
  open();
  EXPECT_EQ(opened.restored.applied, Index(7));
  EXPECT_EQ(*opened.store->table().get(kv::Space::kData, "new"), "value");
  EXPECT_EQ(*opened.store->table().get(kv::Space::kData, "kept"), "value");
  EXPECT_FALSE(opened.store->table().get(kv::Space::kData, "k7").has_value());
}

TEST_P(StoreTest, RejectsMissingLog) {
  open();
  opened = {};
  remove("wal");
  expect_open_error(ErrorCode::kCorruption, "votes");
}

TEST_P(StoreTest, RejectsMissingIdentityWithNonEmptyLog) {
  open();
  write_entries(1, 1, 1);
  opened = {};
  remove("identity");
  expect_open_error(ErrorCode::kCorruption, "identity");
}

TEST_P(StoreTest, RejectsMissingIdentityWithCheckpoint) {
  open();
  checkpoint(meta_at(0, 0));
  opened = {};
  remove("identity");
  expect_open_error(ErrorCode::kCorruption, "identity");
}

TEST_P(StoreTest, RetriesInterruptedInitialization) {
  open();
  opened = {};
  remove("identity");
  options.new_incarnation = {4};
  open();
  EXPECT_TRUE(opened.created);
  EXPECT_EQ(opened.store->identity().incarnation, raft::Incarnation{4});
}

TEST_P(StoreTest, RejectsLogFromOtherDirectory) {
  open();
  opened = {};
  MemoryDisk other;
  StoreOptions other_options = options;
  other_options.disk = &other;
  other_options.new_incarnation = {8};
  ASSERT_TRUE(Store::open(other_options).has_value());
  remove("wal");
  ASSERT_TRUE(disk().make_directory("wal").has_value());
  const std::vector<std::string> names = *other.list("wal");
  for (const std::string& name : names) {
    const auto copy = disk().open("wal/" + name, OpenMode::kCreateNew);
    ASSERT_TRUE((*copy)->write_at(0, other.contents("wal/" + name)).has_value());
  }
  expect_open_error(ErrorCode::kWrongIdentity, "segment-0000000001");
}

TEST_P(StoreTest, RejectsSecondOpen) {
  if (options.disk != nullptr) return;  // simulated disks are not locked
  open();
  const auto second = Store::open(options);
  ASSERT_FALSE(second.has_value());
  EXPECT_EQ(second.error().code, ErrorCode::kBusy);
}

}  // namespace
}  // namespace kvcluster::storage::testing
