// Tests a node's lifecycle, and its reaction to disk errors and corruption.
#include "base/codec.hpp"
#include "kv/commands/generic/config_command.hpp"
#include "node/node_fixture.hpp"
#include "node/peers/upgrade.hpp"
#include "node/stream_entry_log.hpp"

namespace kvcluster::node {
namespace {

using std::chrono::hours;
using std::chrono::minutes;
using std::chrono::seconds;
using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::SizeIs;

TEST_F(NodeTest, NodeWithoutClusterKeepsWaiting) {
  create(3);
  ASSERT_TRUE(first().start());
  first()->transfer_leadership(kNoNode);
  first()->set_limits({});
  first()->progress().announce_busy();
  EXPECT_THAT(error_of(first()->change_members(raft::RemoveMember{NodeId(2)}, false)),
              HasSubstr("no cluster yet"));
  EXPECT_EQ(plan_upgrade(*first().peers).next, kFirstLevel);
  run();
  EXPECT_EQ(first()->phase(), Phase::kBootstrapping);
  read_corrupt_record();
  EXPECT_EQ(failure(), "bad record");
}

TEST_F(NodeTest, FencedNodeRefusesMemberChanges) {
  start();
  first().peers->local().fence("other:1");
  EXPECT_THAT(error_of(first()->change_members(raft::AddMember{NodeId(2), {2}, "new:1"}, false)),
              HasSubstr("--join other:1"));
}

TEST_F(NodeTest, LongStepIsAnnouncedBeforeItBegins) {
  create(3);
  start();
  first()->progress().announce_busy();
  EXPECT_THAT(first().busy_messages, ElementsAre(replica::Busy{0}, replica::Busy{0}));
}

TEST_F(NodeTest, WarnsOnceAboutOverriddenSetting) {
  start();
  for (const BytesView value : {"0", "9000000", ""}) {
    send_encoded(kv::encode_settings(std::vector<BytesView>{"max-data-bytes", value}).value());
    run();
  }
  EXPECT_THAT(logged("settings_overridden"),
              ElementsAre(HasSubstr("max-data-bytes is 9000000 instead of 0")));
}

TEST_F(NodeTest, LeaderStopsEvenIfNobodyTakesOver) {
  create(3);
  first().options.replica.raft.election_timeout_min = seconds(10);
  first().options.replica.raft.election_timeout_max = seconds(20);
  start();
  ASSERT_EQ(first()->replica()->core().role(), raft::Role::kLeader);
  nodes[1].node.reset();
  nodes[2].node.reset();
  first()->stop();
  first()->stop();
  EXPECT_EQ(to_string(first()->phase()), "stopping");
  run(seconds(2));
  EXPECT_EQ(to_string(first()->phase()), "ended");
  EXPECT_THAT(logged("stopping"), SizeIs(1));
}

TEST_F(NodeTest, StoppedNodeKeepsItsFirstFailure) {
  start();
  read_corrupt_record();
  EXPECT_EQ(first()->log(), nullptr);
  EXPECT_EQ(first()->changes(), nullptr);
  first()->on_log_written({});
  read_corrupt_record();
  EXPECT_THAT(first()->diagnose().message, AllOf(HasSubstr("has failed"), HasSubstr("no peer")));
  EXPECT_THAT(logged("damaged"), SizeIs(1));
}

TEST_F(NodeTest, DiskErrorStopsTheNodeAndLosesNoWrite) {
  for (std::uint64_t operation = 0;; ++operation) {
    SCOPED_TRACE(operation);
    create(1);
    ASSERT_TRUE(first().start());
    const std::uint64_t failing = first().disk.operations() + operation;
    first().disk.fail_at(failing, ErrorCode::kIo);
    run();
    int acknowledged = 0;
    for (const bool is_last : {false, true}) {
      if (call({"INCR", "n"}) == kv::Reply::integer(acknowledged + 1)) ++acknowledged;
      if (!is_last && first().is_running()) save();
    }
    first()->stop();
    run();
    if (first().disk.operations() <= failing) break;
    // Only the watch history is optional.
    const bool dropped_history =
        !logged("checkpoint").empty() && !first().disk.exists("checkpoint-1/changes").value();
    EXPECT_NE(failure().contains("injected failure"), dropped_history) << failure();
    first().disk.crash(operation);
    first().clients.batch().clear();
    start();
    EXPECT_THAT(call({"INCRBY", "n", "0"}), ::testing::AnyOf(kv::Reply::integer(acknowledged),
                                                             kv::Reply::integer(acknowledged + 1)));
  }
}

TEST_F(NodeTest, RepairResumesAfterPowerLossAtAnyPoint) {
  create(3);
  start();
  call({"SET", "key", "value"});
  for (std::uint64_t operation = 0;; ++operation) {
    SCOPED_TRACE(operation);
    first().disk.fail_from(first().disk.operations() + operation);
    read_corrupt_record();
    if (first().is_running()) break;
    EXPECT_THAT(failure(), HasSubstr("the power is off"));
    first().disk.crash(operation);
    ASSERT_TRUE(first().start());
    run(seconds(2));
    ASSERT_EQ(first()->phase(), Phase::kServing);
    EXPECT_EQ(call({"GET", "key"}), kv::Reply::bulk("value"));
  }
}

TEST_F(NodeTest, ShutdownLeavesRepairToTheNextStart) {
  const auto stop = [&] { first()->stop(); };
  const auto read = [&] { read_corrupt_record(); };
  const auto report = [&] {
    first()->on_checkpointer_report(SnapshotReadFailed{NodeId(2), {ErrorCode::kCorruption, "bad"}});
  };
  using Steps = std::vector<std::function<void()>>;
  for (const Steps& steps : {Steps{stop, read}, Steps{stop, report}, Steps{report, stop}}) {
    create(3);
    start();
    for (const auto& step : steps) step();
    first().step();
    EXPECT_EQ(first()->phase(), Phase::kStopped);
    EXPECT_EQ(failure(), "");
    EXPECT_FALSE(first().disk.exists(storage::kRepairMarkerFile).value());
  }
}

TEST_F(NodeTest, DivergenceDuringRepairRestartsIt) {
  create(3);
  start();
  first().holds_jobs = true;  // the repair cannot end without a checkpoint
  read_corrupt_record();
  run(seconds(2));
  corrupt_checksum();
  send({"SET", "key", "value"});  // the checksums are compared once per index
  while (!first()->replica()->state_hash_status().diverged && logged("repair").size() < 2) {
    ASSERT_LT(clock, Instant(hours(1) + minutes(1)));
    run(Duration(1));
  }
  first().step();
  EXPECT_FALSE(first().disk.exists(storage::kRefetchMarkerFile).value())
      << "a crash must discard the state";
  run();
  first().holds_jobs = false;
  run(seconds(2));
  EXPECT_THAT(logged("repair"),
              ElementsAre(HasSubstr("bad record"), HasSubstr("during the repair")));
  EXPECT_EQ(first()->phase(), Phase::kServing);
}

TEST_F(NodeTest, DifferentHistoryStopsTheNodeAndKeepsItsData) {
  create(3);
  start();
  corrupt_meta([](kv::RestoredMeta& meta) { meta.meta.history = {}; });
  call({"SET", "key", "value"});
  run();
  EXPECT_THAT(failure(), HasSubstr("different points in time"));
  EXPECT_FALSE(first().disk.exists(storage::kRepairMarkerFile).value());
}

TEST_F(NodeTest, HopelessRepairIsReportedOnce) {
  create(3);
  start();
  for (TestNode& each : nodes) each->guard([] { throw kv::CorruptRecord("bad record"); });
  run(seconds(2));
  EXPECT_THAT(logged("repair_hopeless"), SizeIs(1));
}

TEST_F(NodeTest, MalformedMembersAreNotCheckpointed) {
  for (const auto field : {&kv::Meta::genesis, &kv::Meta::configuration}) {
    create(1);
    start();
    corrupt_meta([&](kv::RestoredMeta& meta) { meta.meta.*field = "malformed"; });
    EXPECT_EQ(save(), kv::Reply::nil());
    EXPECT_NE(failure(), "");
  }
}

TEST_F(NodeTest, RefusesInconsistentDirectory) {
  const storage::RepairMarker malformed{{}, {}, "malformed", {}};
  const std::pair<const char*, std::function<Status(storage::Store&)>> cases[] = {
      {"log and checkpoint are missing", [](auto& store) { return store.set_cluster({1}); }},
      {"cluster id is lost", [](auto& store) { return store.begin_repair({}); }},
      {"genesis", [&](auto& store) { return store.begin_repair(malformed); }}};
  for (const auto& [message, damage] : cases) {
    create(3);
    ASSERT_TRUE(first().start());
    ASSERT_TRUE(damage(*first()->store()));
    EXPECT_THAT(error_of(first().start()),
                AllOf(HasSubstr(message), Not(HasSubstr("single node"))));
  }
}

TEST(StreamEntryLog, FormatsEntriesAndTruncatesBetweenCharacters) {
  const auto line = [](BytesView stream, kv::StreamId id, const std::vector<BytesView>& words) {
    Bytes fields;
    for (const BytesView word : words) Encoder(fields).bytes(word);
    RecordingLog log;
    StreamEntryLog(log).log_entry(stream, id, fields);
    return log.events["delivered"].at(0);
  };
  EXPECT_EQ(line("s", {0, 1}, {"from", "9", "text", "hi"}), "s [seq=1] node_9: hi");
  EXPECT_EQ(line("s", {5, 1}, {"from", "9", "b", "2"}), "s [seq=5-1] from=9 b=2");
  EXPECT_EQ(line("s", {0, 1}, {"a", "1", "text", "hi"}), "s [seq=1] a=1 text=hi");
  EXPECT_EQ(line(Bytes(499, 's') + "\xC3\xA9", {0, 1}, {}), Bytes(499, 's') + "...");
  EXPECT_EQ(line(Bytes(600, '\x80'), {0, 1}, {}), "...");
}

}  // namespace
}  // namespace kvcluster::node
