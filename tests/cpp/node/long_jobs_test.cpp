// Tests that long jobs report their progress and give way to writes.
#include "node/node_fixture.hpp"

namespace kvcluster::node {
namespace {

using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

TEST(JobProgressTest, LogsTheTimeLeftEveryTenSeconds) {
  RecordingLog log;
  JobProgress job("job", Instant());
  EXPECT_EQ(job.text(), "job: starting");
  for (const auto& [second, done] : {std::pair{9, 1U}, {10, 2U}, {19, 3U}, {20, 80U}, {30, 120U}})
    job.update(log, Instant(seconds(second)), done, 100);
  EXPECT_THAT(log.events["progress"],
              ElementsAre("job: 2% done, about 8 min left", "job: 80% done, about 5 s left",
                          "job: 99% done, about 1 s left"));
}

class LongJobTest : public NodeTest {
 protected:
  // A compaction is expected to take 10 s.
  void start_with_mostly_unused_file() {
    first().options.checkpoints.min_compaction_bytes = 0;
    first().options.checkpoints.short_compaction_bytes = 10'000;
    first().options.checkpoints.policy.throttle.log_bytes = 1000;
    start();
    call({"MSET", "kept", Bytes(100'000, 'v'), "deleted", Bytes(400'000, 'v')});
    save();
    call({"DEL", "deleted"});
    ASSERT_EQ(save(), kv::Reply::ok());
  }
  kv::Reply use_write_budget() { return call({"SET", "key", Bytes(1000, 'v')}); }
  template <typename Report>
  static void hold_after(TestNode& target) {
    target.edit_report = [&target](CheckpointerReport& report) {
      target.holds_jobs = std::holds_alternative<Report>(report);
    };
  }
  void resume() {
    first().holds_jobs = false;
    run();
  }
  // Leaves the third node with the first of two chunks.
  void begin_snapshot() {
    create(3);
    for (TestNode& each : nodes) each.options.replica.raft.retained_log_bytes = 0;
    start();
    nodes[2].node.reset();
    for (const char* key : {"a", "b", "c"}) call({"SET", key, Bytes(500'000, 'v')});
    run(seconds(5));
    save();
    hold_after<SnapshotChunkStored>(nodes[2]);
    ASSERT_TRUE(nodes[2].start());
    run();
  }
};

TEST_F(LongJobTest, CompactionWaitsForWritesAndReadersToEnd) {
  start_with_mostly_unused_file();
  for (int i = 0; i < 15; ++i) {
    ASSERT_EQ(use_write_budget(), kv::Reply::ok());
    run();
  }
  backup(BackupRequest::Kind::kBegin);
  run(seconds(15));
  EXPECT_THAT(logged("compacted"), IsEmpty());
  backup(BackupRequest::Kind::kEnd);
  run();
  EXPECT_THAT(logged("compacted"), SizeIs(1));
  EXPECT_THAT(logged("long_compaction"), IsEmpty());
}

TEST_F(LongJobTest, CompactionIsAbandonedForWritesAndRetriedLater) {
  start_with_mostly_unused_file();
  hold_after<CompactionAdvanced>(first());
  run(seconds(11));
  ASSERT_THAT(scheduler().jobs(), SizeIs(1));
  use_write_budget();
  resume();
  resume();
  EXPECT_THAT(logged("compaction_abandoned"), SizeIs(1));
  EXPECT_FALSE(scheduler().compacting());
  EXPECT_FALSE(first().disk.exists("checkpoint-2").value());
  EXPECT_EQ(use_write_budget(), kv::Reply::ok());
  first().edit_report = [](CheckpointerReport&) {};
  run(seconds(20));
  EXPECT_THAT(logged("compacted"), SizeIs(1));
}

TEST_F(LongJobTest, CompactionThatTheDiskNeedsWarnsAndKeepsTheLeader) {
  create(3);
  start_with_mostly_unused_file();
  hold_after<CompactionAdvanced>(first());
  first().free_bytes = 250'000;
  run();
  EXPECT_THAT(logged("long_compaction"), SizeIs(1));
  use_write_budget();
  for (int i = 0; i < 12; ++i) resume();
  ASSERT_TRUE(scheduler().writes_must_wait());
  EXPECT_THAT(logged("apply_stalled"), IsEmpty());
  EXPECT_THAT(logged("progress"), ElementsAre(HasSubstr("compaction: ")));
  first().free_bytes = 1U << 30U;
  first().edit_report = [](CheckpointerReport&) {};
  resume();
  EXPECT_THAT(logged("compacted"), SizeIs(1));
  EXPECT_EQ(use_write_budget(), kv::Reply::ok());
}

TEST_F(LongJobTest, ReaderIsAbortedOnlyIfTheFileGrowsOnAShortDisk) {
  start_with_mostly_unused_file();
  backup(BackupRequest::Kind::kBegin);
  const auto checkpoint_on_short_disk = [&](std::size_t value_bytes) {
    first().holds_jobs = true;
    call({"SET", "key", Bytes(value_bytes, 'v')});
    first().free_bytes = 250'000;
    run();
    first().free_bytes = 1U << 30U;
    resume();
  };
  checkpoint_on_short_disk(1000);
  EXPECT_THAT(logged("readers_aborted"), IsEmpty());
  checkpoint_on_short_disk(600'000);
  EXPECT_THAT(logged("readers_aborted"), SizeIs(1));
  EXPECT_THAT(scheduler().jobs(), IsEmpty());
  EXPECT_THAT(logged("long_compaction"), IsEmpty());
}

TEST_F(LongJobTest, BackupDoesNotPostponeCheckpointThatWritesWaitFor) {
  first().edit_report = [](CheckpointerReport& report) {
    if (auto* const written = std::get_if<CheckpointWritten>(&report))
      written->elapsed = seconds(15);
  };
  start_with_mostly_unused_file();
  backup(BackupRequest::Kind::kBegin);
  use_write_budget();
  run();
  EXPECT_EQ(use_write_budget(), kv::Reply::ok());
}

TEST_F(LongJobTest, BothEndsReportTheProgressOfASnapshot) {
  begin_snapshot();
  EXPECT_THAT(scheduler().jobs().at(0).text(), HasSubstr("snapshot for node 3: 99% done"));
  EXPECT_THAT(nodes[2]->checkpoints()->jobs().at(0).text(), HasSubstr("incoming snapshot: 69%"));
  nodes[2].holds_jobs = false;
  run();
  for (TestNode& each : nodes) EXPECT_THAT(each->checkpoints()->jobs(), IsEmpty());
}

TEST_F(LongJobTest, SilentRecipientDoesNotHoldTheFileForever) {
  begin_snapshot();
  nodes[2].node.reset();
  run(seconds(50));
  EXPECT_THAT(scheduler().jobs(), SizeIs(1));
  run(seconds(11));
  EXPECT_THAT(scheduler().jobs(), IsEmpty());
}

}  // namespace
}  // namespace kvcluster::node
