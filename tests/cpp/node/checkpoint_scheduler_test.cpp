// Tests how checkpoints, compactions and backups share the worker and the disk.
#include <map>

#include "node/node_fixture.hpp"
#include "testing/disk/flat_tree.hpp"

namespace kvcluster::node {
namespace {

using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::SizeIs;

class SchedulerTest : public NodeTest {
 protected:
  using enum BackupRequest::Kind;

  void start_with_large_key() {
    first().options.checkpoints.min_compaction_bytes = 0;
    start();
    call({"SET", "large", Bytes(100'000, 'v')});
    ASSERT_EQ(save(), kv::Reply::ok());
  }
  // Leaves most of the file unused, which starts a compaction.
  void delete_large_key() {
    call({"DEL", "large"});
    save();
    run();
  }
  void retire_segments() {
    first().options.replica.raft.retained_log_bytes = 0;
    first().options.store.wal.grow_bytes = first().options.store.wal.segment_bytes;
    start();
    for (int i = 0; i < 8; ++i) call({"SET", "key", Bytes(200'000, 'v')});
    ASSERT_EQ(save(), kv::Reply::ok());
  }
  static std::string error_text(const kv::Reply& reply) {
    return std::get<kv::ErrorReply>(reply.value).text;
  }
};

TEST_F(SchedulerTest, WatchHistorySurvivesCompactionAndRestart) {
  first().options.watch_buffer_bytes = 1U << 20U;
  start_with_large_key();
  call({"SET", "watched", "value"});
  ChangeRing::Cursor cursor{.next = applied()};
  delete_large_key();
  ASSERT_THAT(logged("compacted"), SizeIs(1));
  ASSERT_LE(first()->changes()->oldest(), cursor.next);
  start();
  ASSERT_LE(first()->changes()->oldest(), cursor.next);
  std::vector<Bytes> keys;
  while (first()->changes()->read(
      cursor, [&](const kv::Change& change) { keys.emplace_back(change.key); })) {
  }
  EXPECT_THAT(keys, ElementsAre("watched", "large"));
}

TEST_F(SchedulerTest, WatchHistorySurvivesRestartAfterEachCheckpoint) {
  first().options.watch_buffer_bytes = 4096;
  start();
  for (int restart = 0; restart < 12; ++restart) {
    for (int i = 0; i <= restart; ++i) {
      for (const char* key : {"a", "b", "c"}) call({"SET", key, Bytes(200, 'v')});
      ASSERT_EQ(save(), kv::Reply::ok());
    }
    const Index oldest = first()->changes()->oldest();
    const auto history = [&] {
      std::map<Index, Bytes> keys;
      ChangeRing::Cursor cursor{.next = oldest};
      Bytes key;
      const auto visit = [&](const kv::Change& change) { key = change.key; };
      while (const auto revision = first()->changes()->read(cursor, visit)) keys[*revision] = key;
      return keys;
    };
    const auto before = history();
    start();
    ASSERT_LE(first()->changes()->oldest(), oldest);
    ASSERT_EQ(history(), before);
  }
}

TEST_F(SchedulerTest, QuietNodeCheckpointsRarely) {
  first().options.checkpoints.policy.idle_trigger.log_bytes = 100'000;
  start();
  const std::uint64_t& checkpoints = scheduler().counters().checkpoints;
  const auto write_and_pause = [&](std::size_t bytes, Duration pause) {
    call({"SET", "key", Bytes(bytes, 'v')});
    run();
    clock += pause;
    run();
  };
  for (int i = 0; i < 5; ++i) write_and_pause(15'000, std::chrono::hours(1));
  EXPECT_EQ(checkpoints, 0U);
  write_and_pause(1, std::chrono::hours(1));
  EXPECT_EQ(checkpoints, 1U) << "the oldest change has waited for six hours";
  write_and_pause(100'000, seconds(1));
  EXPECT_EQ(checkpoints, 1U);
  run(seconds(4));
  EXPECT_EQ(checkpoints, 2U) << "the node is idle after a large change";
  clock += std::chrono::days(1);
  run();
  EXPECT_EQ(checkpoints, 2U) << "nothing has changed";
}

TEST_F(SchedulerTest, IdleNodeReleasesDeletedData) {
  start_with_large_key();
  start();
  call({"DEL", "large"});
  run(seconds(7));
  EXPECT_LT(first()->store()->table().usage().file_bytes, 10'000U);
}

TEST_F(SchedulerTest, IdleNodeReleasesFlushedData) {
  start_with_large_key();
  call({"FLUSHALL"});
  run(seconds(7));
  EXPECT_LT(first()->store()->table().usage().file_bytes, 10'000U);
}

TEST_F(SchedulerTest, WorkerDeletesExtraSegmentsOnceTheNodeIsIdle) {
  const auto files = [&] { return first().disk.list("wal").value(); };
  retire_segments();
  for (int i = 0; i < 10; ++i) call({"SET", "key", "value"});
  EXPECT_THAT(files(), SizeIs(8));
  first().holds_jobs = true;
  run(seconds(1));
  EXPECT_THAT(files(), SizeIs(8));
  EXPECT_TRUE(scheduler().delays_syncs());
  first().holds_jobs = false;
  run(seconds(1));
  EXPECT_THAT(files(), SizeIs(3));
  EXPECT_FALSE(scheduler().delays_syncs());
}

TEST_F(SchedulerTest, FailedSegmentDeletionStopsTheNode) {
  first().edit_report = [](CheckpointerReport& report) {
    if (auto* const removed = std::get_if<SegmentsRemoved>(&report))
      removed->status = fail(ErrorCode::kIo, "cannot delete");
  };
  retire_segments();
  run(seconds(1));
  EXPECT_EQ(failure(), "cannot delete");
}

TEST_F(SchedulerTest, FailedCompactionIsFatalUnlessSkipped) {
  for (const ErrorCode code :
       {ErrorCode::kIo, ErrorCode::kDiskFull, ErrorCode::kCorruption, ErrorCode::kBusy}) {
    create(1);
    first().edit_report = [&](CheckpointerReport& report) {
      if (std::holds_alternative<FileCompacted>(report)) report = FileCompacted{fail(code, "")};
    };
    start_with_large_key();
    delete_large_key();
    EXPECT_EQ(first().is_running(), code == ErrorCode::kBusy);
  }
}

TEST_F(SchedulerTest, BackupHoldsItsFileAcrossCompaction) {
  start_with_large_key();
  backup(kBegin);
  delete_large_key();
  EXPECT_GT(scheduler().held_bytes(), 100'000U);
  EXPECT_GT(std::get<kv::BulkString>(backup(kRead).value).bytes.size(), 100'000U);
  EXPECT_EQ(backup(kEnd), kv::Reply::ok());
  EXPECT_EQ(scheduler().held_bytes(), 0U);
}

TEST_F(SchedulerTest, ReadersAreAbortedWhenTheirSpaceIsNeeded) {
  start_with_large_key();
  backup(kBegin);
  const auto transfer = scheduler().exports().begin(ExportTarget::kClient);
  delete_large_key();
  first().free_bytes = 60'000;
  run();
  EXPECT_THAT(logged("readers_aborted"), SizeIs(1));
  EXPECT_EQ(scheduler().held_bytes(), 0U);
  EXPECT_THAT(error_text(backup(kRead)), HasSubstr("out of disk space"));
  EXPECT_THAT(error_text(backup(kEnd)), HasSubstr("does not exist"));
  EXPECT_THAT(error_of(transfer->result.value()), HasSubstr("out of disk space"));
}

TEST_F(SchedulerTest, WrongOffsetEndsOnlyTheBackup) {
  start();
  backup(kBegin);
  EXPECT_THAT(error_text(backup(kRead, 1U << 30U)), HasSubstr("out of range"));
  EXPECT_THAT(error_text(backup(kRead)), HasSubstr("does not exist"));
}

TEST_F(SchedulerTest, BackupFindsCorruption) {
  start_with_large_key();
  ASSERT_TRUE(storage::corrupt_checkpoint(first().disk, 100));
  backup(kBegin);
  EXPECT_THAT(logged("damaged"), SizeIs(1));
}

TEST_F(SchedulerTest, ReadErrorStopsTheNode) {
  start_with_large_key();
  run();
  first().disk.crash_without_loss();  // invalidates the open files
  backup(kBegin);
  EXPECT_THAT(failure(), HasSubstr("data.mdb"));
  start();
  first()->on_checkpointer_report(SnapshotReadFailed{NodeId(2), {ErrorCode::kIo, "unreadable"}});
  EXPECT_EQ(failure(), "unreadable");
}

TEST_F(SchedulerTest, BackupGetsAsMuchTimeAsTheLastCheckpoint) {
  first().edit_report = [](CheckpointerReport& report) {
    if (auto* const written = std::get_if<CheckpointWritten>(&report))
      written->elapsed = seconds(2);
  };
  start();
  backup(kBegin);
  call({"SET", "key", "value"});
  EXPECT_EQ(save(), kv::Reply::nil());
  run(seconds(2));
  EXPECT_EQ(await_reply(), kv::Reply::ok());
}

TEST_F(SchedulerTest, OnlySustainedWritesRefillTheSpareSegments) {
  first().options.checkpoints.idle = seconds(1);
  first().options.checkpoints.segment_bytes = first().options.store.wal.segment_bytes;
  start();
  const auto spares_after_write = [&](std::size_t bytes) {
    call({"SET", "key", Bytes(bytes, 'v')});
    run(seconds(3));
    return first()->store()->wal().spares().count();
  };
  EXPECT_EQ(spares_after_write(10'000), 0U);
  EXPECT_EQ(spares_after_write(20'000), 2U);
  EXPECT_EQ(spares_after_write(10'000), 1U) << "the log has moved on to a spare segment";
  EXPECT_EQ(spares_after_write(20'000), 2U);
}

TEST_F(SchedulerTest, FailedPreallocationIsNotRetried) {
  first().options.checkpoints.idle = seconds(5);
  start();
  first().disk.set_capacity(100'000);
  run(seconds(7));
  EXPECT_THAT(logged("no_spare_segment"), SizeIs(1));
  EXPECT_EQ(call({"SET", "key", "value"}), kv::Reply::ok());
  EXPECT_EQ(scheduler().counters().scrubs, 0U) << "the scrub is off";
}

TEST_F(SchedulerTest, LeaderWithHungCheckpointStepsDown) {
  create(3);
  first().options.checkpoints.policy.throttle.log_bytes = 1000;
  start();
  first().holds_jobs = true;
  for (int i = 0; i < 2; ++i) call({"SET", "key", Bytes(1000, 'v')});
  run(seconds(9));
  EXPECT_EQ(first()->replica()->core().role(), raft::Role::kLeader);
  run(seconds(2));
  EXPECT_EQ(first()->replica()->core().role(), raft::Role::kFollower);
}

TEST_F(SchedulerTest, SnapshotSupersedesQueuedCheckpoint) {
  create(3);
  for (TestNode& each : nodes) each.options.replica.raft.retained_log_bytes = 0;
  start();
  TestNode& lagging = nodes[2];
  lagging.node.reset();
  call({"SET", "key", "value"});
  run(seconds(5));
  save();
  lagging.holds_jobs = true;
  ASSERT_TRUE(lagging.start());
  run();
  lagging->checkpoints()->request();
  lagging.step();
  lagging.holds_jobs = false;
  run();
  EXPECT_THAT(lagging.log.events["checkpoint_overtaken"], SizeIs(1));
  EXPECT_EQ(lagging->replica()->state().digests().state,
            first()->replica()->state().digests().state);
}

}  // namespace
}  // namespace kvcluster::node
