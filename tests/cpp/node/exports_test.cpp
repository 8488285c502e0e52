// Tests RDB transfers to clients, and the schedule of dumps.
#include "node/node_fixture.hpp"

namespace kvcluster::node {
namespace {

using std::chrono::hours;
using std::chrono::minutes;
using std::chrono::seconds;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

class ExportsTest : public NodeTest {
 protected:
  ExportsTest() {
    first().options.checkpoints.dump_file = "dump.rdb";
    start();
  }
  std::shared_ptr<Export> begin() { return scheduler().exports().begin(ExportTarget::kClient); }
  void finish(Result<Exported> result = {}) {
    ASSERT_FALSE(first().exports.empty());
    first().exports.back().result = std::move(result);
    run();
  }
  std::size_t started_after(Duration pause) {
    clock += pause;
    run();
    return first().exports.size();
  }
};

TEST_F(ExportsTest, WaitsForCheckpointAndForClient) {
  first().holds_jobs = true;
  const auto transfer = begin();
  EXPECT_EQ(started_after({}), 0U);
  first().holds_jobs = false;
  ASSERT_EQ(started_after({}), 1U);
  for (const char* chunk : {"one", "two"}) {
    first().exports[0].chunk = chunk;
    run();
  }
  EXPECT_EQ(std::exchange(transfer->chunk, {}), "one");
  finish(Exported{.keys = 7, .warning = "not portable"});
  EXPECT_EQ(transfer->chunk, "two");
  EXPECT_EQ(transfer->result.value().value().keys, 7U);
  EXPECT_THAT(logged("rdb_not_portable"), ElementsAre("not portable"));
}

TEST_F(ExportsTest, DisconnectCancelsTransfer) {
  begin();
  auto transfer = begin();
  ASSERT_EQ(started_after({}), 1U);
  transfer.reset();
  run();
  EXPECT_THAT(error_of(first().exports[0].result.value()), HasSubstr("disconnected"));
  EXPECT_FALSE(scheduler().exports().any_active());
}

TEST_F(ExportsTest, TransfersAreLimitedAndEndWithTheNode) {
  const auto transfer = begin();
  for (int i = 1; i < Exports::kMaxClients; ++i) EXPECT_FALSE(begin()->result);
  EXPECT_THAT(error_of(begin()->result.value()), HasSubstr("too many"));
  scheduler().exports().abort_for_space();  // these hold no space yet
  first().node.reset();
  EXPECT_THAT(error_of(transfer->result.value()), HasSubstr("stopped serving"));
}

TEST_F(ExportsTest, SaveReportsFailedStart) {
  first().export_start = fail(ErrorCode::kIo, "no thread");
  EXPECT_EQ(save(), kv::Reply::error("ERR the dump failed: no thread"));
}

TEST_F(ExportsTest, FindsCorruption) {
  save();
  finish(fail(ErrorCode::kCorruption, "bad record"));
  EXPECT_THAT(failure(), HasSubstr("bad record"));
}

TEST_F(ExportsTest, SaveWaitsForDumpThatIncludesItsWrites) {
  const SaveStatus& status = scheduler().saves().status();
  const WallMillis before = status.completed_at;
  save();
  call({"SET", "key", "value"});
  save();
  finish(Exported{.moved_to = "old.rdb"});
  EXPECT_EQ(await_reply(), kv::Reply::nil());
  EXPECT_EQ(status.completed_at, before);
  finish();
  EXPECT_EQ(await_reply(), kv::Reply::ok());
  EXPECT_GT(status.completed_at, before);
  EXPECT_THAT(logged("dump_moved"), ElementsAre(HasSubstr("old.rdb")));
}

TEST_F(ExportsTest, DumpsPeriodicallyAfterChangesAndRetriesSooner) {
  EXPECT_EQ(started_after(minutes(30)), 0U);
  first()->set_dump_interval(hours(1));
  EXPECT_EQ(started_after(minutes(29)), 0U);
  EXPECT_EQ(started_after(minutes(1)), 1U);
  EXPECT_EQ(scheduler().saves().status().pending, 1U);
  finish();
  const Index dumped = applied();
  call({"LPOP", "empty"});
  ASSERT_GT(applied(), dumped);
  EXPECT_EQ(started_after(hours(2)), 1U) << "nothing has changed";
  EXPECT_EQ(scheduler().saves().status().unchanged_index, applied());
  save();
  finish(fail(ErrorCode::kDiskFull, "full"));
  EXPECT_EQ(started_after(minutes(4)), 2U);
  EXPECT_EQ(started_after(minutes(1)), 3U);
}

TEST_F(ExportsTest, EveryKindOfChangeCausesPeriodicDump) {
  first()->set_dump_interval(hours(1));
  std::size_t dumps = 0;
  for (const std::vector<BytesView>& command : {std::vector<BytesView>{"SET", "key", "value"},
                                                {"APPEND", "key", "more"},
                                                {"EXPIRE", "key", "100000"},
                                                {"SWAPDB", "0", "1"},
                                                {"SADD", "set", "member"},
                                                {"DEL", "set"},
                                                {"FLUSHALL"}}) {
    call(command);
    EXPECT_EQ(started_after(hours(1)), ++dumps) << command.front();
    finish();
  }
}

TEST_F(ExportsTest, RepairDoesNotReplaceDump) {
  create(3);
  first().options.checkpoints.dump_file = "dump.rdb";
  start();
  first().holds_jobs = true;  // the repair cannot end without a checkpoint
  read_corrupt_record();
  first()->set_dump_interval(seconds(1));
  run(seconds(3));
  EXPECT_EQ(scheduler().saves().status().pending, 0U);
  first().holds_jobs = false;
  EXPECT_EQ(started_after({}), 1U);
}

class FinalDumpTest : public ExportsTest {
 protected:
  FinalDumpTest() { first().dumped_at = 1; }
  // Returns the number of dumps so far.
  std::size_t stop() {
    first()->set_dump_at_stop(true);
    first()->stop();
    run(seconds(5));
    return first().exports.size();
  }
  void expect_stopped(int links) {
    EXPECT_EQ(first()->phase(), Phase::kStopped);
    EXPECT_EQ(first().dump_links, links);
  }
};

TEST_F(FinalDumpTest, IncludesLogThatWasNotAppliedAtTheStop) {
  call({"SET", "key", "value"});
  const Index written = applied();
  ASSERT_TRUE(first().start());
  ASSERT_EQ(stop(), 1U);
  EXPECT_EQ(first()->phase(), Phase::kStopping);
  finish();
  EXPECT_GE(scheduler().saves().status().dumped_index, written);
  expect_stopped(1);
}

TEST_F(FinalDumpTest, FollowsRunningDumpThatLacksWrites) {
  save();
  call({"SET", "key", "value"});
  stop();
  finish();
  EXPECT_EQ(first().dump_links, 0);
  finish();
  expect_stopped(1);
}

TEST_F(FinalDumpTest, ReusesCurrentDump) {
  save();
  finish();
  EXPECT_EQ(stop(), 1U);
  expect_stopped(1);
}

TEST_F(FinalDumpTest, RewritesDumpThatWasMovedAway) {
  save();
  finish();
  first().dumped_at.reset();
  EXPECT_EQ(stop(), 2U);
}

TEST_F(FinalDumpTest, FailureIsReported) {
  stop();
  finish(fail(ErrorCode::kDiskFull, "full"));
  EXPECT_THAT(failure(), HasSubstr("not current"));
  expect_stopped(0);
}

TEST_F(FinalDumpTest, CorruptionIsReported) {
  stop();
  finish(fail(ErrorCode::kCorruption, "bad record"));
  EXPECT_THAT(failure(), HasSubstr("bad record"));
  expect_stopped(0);
}

TEST_F(FinalDumpTest, LeavesForeignFile) {
  first().dump_is_foreign = true;
  EXPECT_EQ(stop(), 0U);
  expect_stopped(0);
}

TEST_F(FinalDumpTest, IsNotWrittenInLargerCluster) {
  create(3);
  first().options.checkpoints.dump_file = "dump.rdb";
  start();
  EXPECT_EQ(stop(), 0U);
  expect_stopped(0);
}

}  // namespace
}  // namespace kvcluster::node
