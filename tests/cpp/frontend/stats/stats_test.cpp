// SLOWLOG, LATENCY and INFO commandstats.
#include <gmock/gmock.h>

#include "frontend/pipeline_fixture.hpp"

namespace kvcluster::frontend {
namespace {

using std::chrono::milliseconds;
using ::testing::HasSubstr;
using ::testing::Not;

class FrontendStats : public FrontendTest {
 protected:
  // Sends a command and completes it with `result` after it has executed for `latency`.
  void run(const Argv& args, Duration latency, const kv::Reply& result = kv::Reply::ok()) {
    send(args);
    view.time += latency;
    reply(only_request().id, result, latency);
    (void)received();
  }
  static Bytes array_of(const Argv& args) {
    Bytes encoded;
    wire::encode_command(args, encoded);
    return encoded;
  }
  Bytes last_slowlog_entry() { return call({"SLOWLOG", "GET", "1"}); }
};

TEST_F(FrontendStats, SlowlogRecordsLatencyAndClient) {
  call({"CLIENT", "SETNAME", "worker"});
  run({"KEYS", "quick*"}, milliseconds(9));
  EXPECT_EQ(call({"SLOWLOG", "LEN"}), ":0\r\n");
  run({"KEYS", "slow*"}, milliseconds(10));
  EXPECT_EQ(last_slowlog_entry(), "*1\r\n*6\r\n:0\r\n:1700000000\r\n:10000\r\n" +
                                      array_of({"KEYS", "slow*"}) +
                                      "$15\r\n127.0.0.1:55555\r\n$6\r\nworker\r\n");
}

TEST_F(FrontendStats, WaitingCountsOnlyAsLatency) {
  send_bytes("SET a 1\r\nGET a\r\nKEYS *\r\n");
  view.time += milliseconds(50);
  for (const Submitted& request : requests()) reply(request.id, kv::Reply::ok(), Duration(3));
  (void)received();
  EXPECT_EQ(call({"SLOWLOG", "LEN"}), ":0\r\n");
  EXPECT_THAT(call({"INFO", "commandstats"}), HasSubstr("cmdstat_set:calls=1,usec=3,"));
  EXPECT_THAT(call({"LATENCY", "HISTOGRAM", "set"}), HasSubstr(":65536\r\n:1\r\n"));
}

TEST_F(FrontendStats, ArgumentsMatchInAnEndlessPipelineThatCompletesOutOfOrder) {
  send({"GET", "0"});
  std::uint64_t pending = only_request().id;
  const std::size_t initial_bytes = connection().memory_bytes();
  for (int i = 1; i < 2000; ++i) {
    send({"SET", "fast", "v"});
    reply(only_request().id, kv::Reply::ok());
    send({"GET", std::to_string(i)});
    reply(std::exchange(pending, only_request().id), kv::Reply::nil(), milliseconds(10));
    const Bytes newest = parts().stats.slow_log.encode(1);
    ASSERT_TRUE(newest.contains("GET") && newest.ends_with(std::to_string(i - 1))) << i;
  }
  EXPECT_LT(connection().memory_bytes(), initial_bytes + 500);
}

TEST_F(FrontendStats, SlowTransactionListsItsCommands) {
  send_bytes("MULTI\r\nINCR n\r\nKEYS *\r\n");
  run({"EXEC"}, milliseconds(10));
  EXPECT_EQ(call({"SLOWLOG", "LEN"}), ":1\r\n");
  EXPECT_THAT(last_slowlog_entry(),
              HasSubstr(array_of({"EXEC", "|", "INCR", "n", "|", "KEYS", "*"})));
}

TEST(SlowLogMerge, NumbersTheNewestEntriesAsOneLog) {
  std::array<SlowLog, 3> nodes;
  SlowLog single;
  for (WallMillis time = 0; time < 20; ++time) {
    const SlowCommand entry{time, Duration(time), {"GET", "k"}, "address", "name"};
    nodes.at(time * time % 7 % 3).add(entry, 5);
    single.add(entry, 5);
    SlowLog merged;
    for (const SlowLog& node : nodes) merged.merge(node.encode(5), 5);
    merged.merge(single.encode(1).substr(0, 6), 5);  // malformed
    EXPECT_EQ(merged.reply(), single.reply());
  }
}

TEST_F(FrontendStats, ClockIsReadOncePerBatch) {
  connection();
  view.clock_step = Duration(1);
  send_bytes("SET a 1\r\nGET a\r\nSET b 1\r\nGET b\r\n");
  for (const Submitted& request : requests()) reply(request.id, kv::Reply::ok());
  EXPECT_EQ(view.time, Instant(Duration(1)));
}

TEST_F(FrontendStats, LowThresholdLogsTruncatedArguments) {
  view.node_options.slow_command_us = 0;
  run({"SET", "k", Bytes(130, 'v')}, {});
  EXPECT_THAT(last_slowlog_entry(),
              HasSubstr(array_of({"SET", "k", Bytes(128, 'v') + "... (2 more bytes)"})));
  Argv args(33, "k");
  args[0] = "MGET";
  run(args, {});
  args.resize(31);
  args.emplace_back("... (2 more arguments)");
  EXPECT_THAT(last_slowlog_entry(), HasSubstr(array_of(args)));
}

TEST_F(FrontendStats, SlowlogRedactsPasswords) {
  view.node_options.slow_command_us = 0;
  send_bytes(
      "AUTH sesame\r\nHELLO 2 AUTH default sesame\r\nHELLO 2 ATH default sesame\r\n"
      "CONFIG SET requirepass sesame\r\nACL SETUSR bob >sesame\r\nATH sesame\r\n"
      "SENTINEL SET mymaster auth-pass sesame\r\nSENTINEL CONFIG SET sentinel-pass sesame\r\n"
      "KV.ONCE c 1 ACL SETUSER bob >sesame\r\n");
  (void)received();
  const Bytes all = call({"SLOWLOG", "GET", "-1"});
  EXPECT_THAT(all, HasSubstr(array_of({"CONFIG", "SET", "requirepass", "(redacted)"})));
  EXPECT_THAT(all, HasSubstr(array_of({"ACL", "SETUSR", "(redacted)", "(redacted)"})));
  EXPECT_THAT(all, Not(HasSubstr("sesame")));
}

TEST_F(FrontendStats, SlowlogCanBeCappedAndDisabled) {
  call({"CONFIG", "SET", "slowlog-log-slower-than", "0", "slowlog-max-len", "2"});
  send_bytes("PING\r\nPING\r\nPING\r\nCONFIG SET slowlog-log-slower-than -1\r\n");
  (void)received();
  EXPECT_EQ(call({"SLOWLOG", "LEN"}), ":2\r\n");
  EXPECT_TRUE(last_slowlog_entry().starts_with("*1\r\n*6\r\n:3\r\n"))
      << "IDs should keep increasing";
  EXPECT_EQ(call({"SLOWLOG", "RESET"}), "+OK\r\n");
  run({"KEYS", "*"}, milliseconds(500));
  EXPECT_EQ(last_slowlog_entry(), "*0\r\n");
}

TEST_F(FrontendStats, LatencyExcludesBlockedTime) {
  const auto empty_read = kv::Reply::array({kv::Reply::integer(1), kv::Reply::integer(0)});
  run({"XREAD", "BLOCK", "0", "STREAMS", "room", "0"}, milliseconds(2), empty_read);
  parts().stats.replies_at = view.time += milliseconds(5000);
  connection().blocker().unblock(kv::Reply::nil());
  (void)received();
  EXPECT_THAT(call({"INFO", "commandstats"}), HasSubstr("cmdstat_xread:calls=1,usec=2000,"));
}

TEST_F(FrontendStats, CountsCallsByOutcome) {
  run({"GET", "k"}, Duration(100));
  run({"GET", "k"}, Duration(300), kv::Reply::error("WRONGTYPE"));
  send_bytes("GET\r\nCLIENT ID\r\nCLIENT SETNAME\r\nMULTI\r\nINCR k\r\nDISCARD\r\n");
  (void)received();
  const Bytes stats = call({"INFO", "commandstats"});
  EXPECT_THAT(
      stats,
      HasSubstr(
          "cmdstat_get:calls=2,usec=400,usec_per_call=200.00,rejected_calls=1,failed_calls=1\r\n"));
  EXPECT_THAT(stats, HasSubstr("cmdstat_client|id:calls=1,"));
  EXPECT_THAT(stats, HasSubstr("cmdstat_incr:calls=1,"));
  EXPECT_THAT(call({"INFO"}), Not(HasSubstr("cmdstat_")));
}

TEST_F(FrontendStats, HistogramHasCumulativePowerOfTwoBuckets) {
  for (const int us : {4, 5, 8, 100}) run({"GET", "k"}, Duration(us));
  run({"SET", "k", "v"}, {});
  EXPECT_EQ(call({"LATENCY", "HISTOGRAM", "GET", "nosuch"}),
            "*2\r\n$3\r\nget\r\n*4\r\n$5\r\ncalls\r\n:4\r\n$14\r\nhistogram_usec\r\n"
            "*6\r\n:4\r\n:1\r\n:8\r\n:3\r\n:128\r\n:4\r\n");
}

TEST_F(FrontendStats, ResetstatClearsInfoButNotMetrics) {
  run({"SET", "k", "v"}, {});
  EXPECT_EQ(call({"CONFIG", "RESETSTAT"}), "+OK\r\n");
  const Bytes info = call({"INFO", "all"});
  EXPECT_THAT(info, HasSubstr("total_writes:0\r\n"));
  EXPECT_THAT(info, HasSubstr("total_commands_processed:1\r\n"));
  EXPECT_THAT(info, Not(HasSubstr("cmdstat_set")));
  EXPECT_EQ(counters().writes, 1U);
}

TEST_F(FrontendStats, LatencyRecordsMaxSpikePerSecond) {
  run({"GET", "k"}, milliseconds(900));
  EXPECT_THAT(call({"LATENCY", "DOCTOR"}), HasSubstr("Latency monitoring is disabled"));
  call({"CONFIG", "SET", "latency-monitor-threshold", "100"});
  parts().stats.record_latency(view, LatencyEvent::kWalSync, milliseconds(99));
  for (const int ms : {100, 300, 200}) run({"GET", "k"}, milliseconds(ms));
  EXPECT_EQ(call({"LATENCY", "LATEST"}),
            "*1\r\n*4\r\n$7\r\ncommand\r\n:1700000000\r\n:300\r\n:300\r\n");
  EXPECT_EQ(call({"LATENCY", "HISTORY", "command"}), "*1\r\n*2\r\n:1700000000\r\n:300\r\n");
  EXPECT_THAT(call({"LATENCY", "DOCTOR"}), HasSubstr("maximum 300 ms"));
  EXPECT_EQ(call({"LATENCY", "RESET", "wal-sync", "nosuch"}), ":0\r\n");
  EXPECT_EQ(call({"LATENCY", "RESET"}), ":1\r\n");
  EXPECT_EQ(call({"LATENCY", "LATEST"}), "*0\r\n");
}

TEST_F(FrontendStats, LatencyHistoryIsBounded) {
  for (WallMillis second = 0; second < 1000; ++second) {
    parts().stats.latency_events.add(LatencyEvent::kIteration, second * 1000, milliseconds(1));
  }
  EXPECT_TRUE(call({"LATENCY", "HISTORY", "eventloop"}).starts_with("*160\r\n*2\r\n:840\r\n"));
}

TEST_F(FrontendStats, MonitorHidesPasswordsAndAdminCommands) {
  send_bytes("PING\r\nMONITOR\r\nSLOWLOG LEN\r\nNOSUCH\r\nGET\r\n");
  EXPECT_EQ(parts().listeners.monitors.unsent_lines, "");
  send({"ECHO", "a\"b\\\n\x92"});
  send({"AUTH", "sesame"});
  const Bytes prefix = "+1700000000.123000 [0 127.0.0.1:55555] ";
  const Bytes echo = R"("ECHO" "a\"b\\\n\x92")";
  EXPECT_EQ(parts().listeners.monitors.unsent_lines,
            prefix + echo + "\r\n" + prefix + "\"AUTH\" \"(redacted)\"\r\n");
  send({"RESET"});
  EXPECT_TRUE(parts().listeners.monitors.connections.empty());
}

}  // namespace
}  // namespace kvcluster::frontend
