// What INFO, KV.STATUS, SLOWLOG, LATENCY and MONITOR report about a node with data and peers.
#include "base/codec.hpp"
#include "frontend/admin/admin_commands.hpp"
#include "frontend/dialog_fixture.hpp"
#include "frontend/reports/info_text.hpp"
#include "frontend/reports/metric_table.hpp"
#include "frontend/stats/redacted_command.hpp"
#include "kv/codec/script_trace.hpp"

namespace kvcluster::frontend {
namespace {

using ReportsTest = DialogTest;

TEST_F(ReportsTest, InfoAndMemoryStatsDescribeTheData) {
  view.node_status.storage.data_bytes = 100;
  expect({{"MEMORY STATS", "... keys.count :0 keys.bytes-per-key :0 ..."},
          {"CONFIG SET maxmemory-policy allkeys-lru", "OK"},
          {"SELECT 3", "OK"},
          {"MSET a 1 b 2", "OK"},
          {"INFO keyspace", "# Keyspace db3:keys=2,expires=0,avg_ttl=0,subexpiry=0 "},
          {"INFO memory", "... maxmemory_policy:allkeys-lru ..."},
          {"MEMORY STATS", "... keys.count :2 keys.bytes-per-key :50 ..."}});
}

TEST_F(ReportsTest, StatusShowsThatALargeFlushedDatabaseIsBeingFreed) {
  expect({{"SET a 1", "OK"},
          {"SELECT 1", "OK"},
          {"EVAL 'for i = 1, 10001 do redis.call(ARGV[1], i, 200, i) end' 0 SETRANGE", "nil"},
          {"KV.STATUS", "... freeing :0 ..."},
          {"FLUSHDB", "OK"},
          {"KV.STATUS", "... freeing :1 ..."}});
}

TEST_F(ReportsTest, InfoCountsUnconfirmedPops) {
  expect({{"RPUSH jobs a", ":1"},
          {"BLPOP jobs 0", "[jobs a]"},
          {"INFO clients", "... pending_pops:1 ..."}});
}

TEST_F(ReportsTest, NodeWithoutStateReportsNoData) {
  expect(
      {{"GET a", "nil"}, {"INFO stats", "... keyspace_misses:1 ..."}, {"CONFIG RESETSTAT", "OK"}});
  view.machine = nullptr;
  view.node_status.phase = node::Phase::kRepairing;
  expect({{"INFO", "... loading:1 ... keyspace_misses:0 ..."},
          {"MEMORY STATS", "... keys.count :0 ..."}});
}

TEST_F(ReportsTest, InfoAcceptsGroupsOfSections) {
  expect({{"GET", kArityReply},
          {"INFO default", "# Server ... # Keyspace ..."},
          {"INFO everything", "... cmdstat_get:calls=0,...,rejected_calls=1,..."}});
}

TEST_F(ReportsTest, InfoDescribesDumpsAndSyncs) {
  view.node_options.dump_file = "/data/dump.rdb";
  view.node_status.core.applied = Index(10);
  view.node_status.storage.syncs = 4;
  view.node_status.storage.sync_time = Duration(100);
  view.node_activity.saves = {.last_duration = std::chrono::seconds(5),
                              .running_since = view.time,
                              .dumped_index = Index(7),
                              .dumps = 6,
                              .dump_error = "disk full"};
  view.time += std::chrono::seconds(2);
  expect("INFO persistence",
         "... rdb_changes_since_last_save:3 rdb_bgsave_in_progress:1 ... "
         "rdb_last_bgsave_time_sec:5 rdb_current_bgsave_time_sec:2 rdb_saves:6 "
         "rdb_last_bgsave_status:err ... wal_sync_us_mean:25 ...");
}

TEST_F(ReportsTest, InfoCountsWatchingSubscribedAndPausedClients) {
  expect({{"WATCH a", "OK"}, {"SUBSCRIBE c", "[subscribe c :1]"}});
  EXPECT_TRUE(info_text(parts(), {}).contains("pubsub_clients:1\r\nwatching_clients:1\r\n"));
  expect({{"RESET", "RESET"}, {"CLIENT PAUSE 10", "OK"}, {"GET a", ""}});
  EXPECT_TRUE(info_text(parts(), {}).contains("blocked_clients:1\r\n"));
}

TEST_F(ReportsTest, InfoShowsTheMeanDurationOfIterations) {
  Statistics& stats = parts().stats;
  for (int i = 0; i < 3; ++i) {
    stats.latencies.iterations.add(Duration(40));
    stats.sampler.sample_if_due(view, stats, view.time += std::chrono::seconds(1));
  }
  expect("INFO stats", "... instantaneous_eventloop_duration_usec:40 ...");
}

TEST_F(ReportsTest, StatsSectionHasNoGaugeThatResetstatWouldDistort) {
  for (const Metric& metric : metrics()) {
    EXPECT_TRUE(metric.info.section != "stats" || metric.kind == Metric::Kind::kCounter)
        << metric.info.name;
  }
}

TEST_F(ReportsTest, StatusDescribesTheNode) {
  view.node_status.cluster_id.fill(0xAB);
  view.node_status.tls_days_left = 90;
  view.node_options.lease_reads = true;
  expect({{"INFO kvcluster", "... cluster_id:abab... lease_reads:1 ..."},
          {"KV.STATUS", "... tls_certificate_days_left :90 ..."}});
  for (const auto& [role, name] : {std::pair{raft::Role::kFollower, "follower"},
                                   {raft::Role::kPreCandidate, "pre-candidate"},
                                   {raft::Role::kCandidate, "candidate"}}) {
    view.node_status.core.role = role;
    expect("KV.STATUS", fmt::format("... role {} ...", name));
  }
}

TEST_F(ReportsTest, LeaderDescribesTheProgressOfFollowers) {
  view.node_status.core.last_log.index = Index(10);
  raft::PeerStatus& follower = add_follower(2);
  follower.match_index = Index(4);
  follower.installing_snapshot = true;
  expect({{"KV.STATUS", "... match_index :4 lag :6 ..."},
          {"INFO replication", "...port=9002,state=send_bulk,offset=4,..."}});
}

TEST_F(ReportsTest, LagIsUnknownUntilTheFollowerAcknowledgesAnEntry) {
  view.node_status.core.last_log.index = Index(1'799'087'520'210'207);  // as after a restore
  add_follower(2);
  expect("KV.STATUS", "... match_index :0 next_index ...");
}

TEST_F(ReportsTest, ConnectedMemberMustAlsoReply) {
  const MemberMetric& connected = member_metrics().front();
  raft::PeerStatus& follower = add_follower(2);
  EXPECT_EQ(connected.read(view.node_status, member(2)), 0U);
  follower.recently_active = true;
  EXPECT_EQ(connected.read(view.node_status, member(2)), 1U);
  member(2).connected = false;
  EXPECT_EQ(connected.read(view.node_status, member(2)), 0U);
}

TEST_F(ReportsTest, LatencyWorksWithoutSpikes) {
  expect({{"CONFIG SET latency-monitor-threshold 50", "OK"},
          {"LATENCY HISTOGRAM", "[config|set [calls :1 ...]]"},
          {"LATENCY HISTOGRAM config", "[config|set [calls :1 ...]]"},
          {"LATENCY HISTORY nosuch", "[]"},
          {"LATENCY DOCTOR", "No latency spikes of 50 ms ..."}});
}

TEST_F(ReportsTest, SlowlogChecksTheCount) {
  expect({{"SLOWLOG GET x", "-ERR count should be greater than or equal to -1"},
          {"SLOWLOG GET -2", "-ERR count should be greater than or equal to -1"}});
}

TEST_F(ReportsTest, SlowlogOmitsDiscardedCommandsAndAcceptedPasswords) {
  view.node_options.slow_command_us = 0;
  expect({{"MULTI\r\nGET a\r\nDISCARD", "OK QUEUED OK"},
          {"SLOWLOG GET 1", "... [DISCARD] ..."},
          {"CONFIG SET requirepass ''", "OK"},
          {"SLOWLOG GET 1", "... [CONFIG SET requirepass (redacted)] ..."}});
}

SlowLog slow_log_of_peer() {
  SlowLog log;
  for (const char* command : {"older", "newer"})
    log.add(
        {.completed_at = 0, .elapsed = {}, .args = {command}, .address = "a", .client_name = "n"},
        10);
  return log;
}

TEST_F(ReportsTest, SlowlogMergesTheValidAnswersOfPeers) {
  SlowLog log = slow_log_of_peer();
  Bytes endless(5, '\0');
  Encoder(endless).varint(UINT64_MAX);  // the number of arguments
  const kv::Reply entries = answer_slowlog_query(log, Argv{"get", "2"});
  parts().presence.peer_connected(NodeId(2));
  start("SLOWLOG GET");
  answer_query({kv::Reply::error("ERR"), kv::Reply::bulk(endless), entries});
  EXPECT_EQ(finish(), "[[:1 :0 :0 [newer] a n] [:0 :0 :0 [older] a n]]");
  start("SLOWLOG GET 1");
  answer_query({entries});
  EXPECT_EQ(finish(), "[[:1 :0 :0 [newer] a n]]");
  start("MULTI\r\nSLOWLOG LEN\r\nEXEC");
  answer_query({kv::Reply::error("ERR"), answer_slowlog_query(log, Argv{"len"})});
  EXPECT_EQ(finish(), "OK QUEUED [:2]");
}

TEST_F(ReportsTest, MalformedSlowlogQueryOfAPeerChangesNothing) {
  SlowLog log = slow_log_of_peer();
  for (const Argv& args : {Argv{}, Argv{"get"}, Argv{"get", "x"}, Argv{"get", "-1"},
                           Argv{"len", "1"}, Argv{"reset", "1"}}) {
    EXPECT_TRUE(answer_slowlog_query(log, args).is_error());
  }
  EXPECT_EQ(log.size(), 2U);
  EXPECT_EQ(answer_slowlog_query(log, Argv{"reset"}), kv::Reply::ok());
  EXPECT_EQ(log.size(), 0U);
}

TEST_F(ReportsTest, TransactionHitsALimitOnceAndNamesAFewScripts) {
  std::vector<Bytes> hits;
  parts().stats.limit_hits.on_hit = [&](const LimitHit& hit, BytesView) {
    hits.emplace_back(hit.command);
  };
  start("MULTI");
  for (int i = 0; i < 400; ++i) start(fmt::format("FCALL f{} 0", i / 2));
  start("EXEC");
  const kv::Reply error = kv::Reply::error("ERR too slow", LimitKind::kExecutionTime);
  reply(only_request().id, kv::Reply::array({error, error, kv::Reply::array({error})}));
  EXPECT_EQ(counters().errors, 2U) << "an error inside the reply of a script is data";
  ASSERT_EQ(hits.size(), 1U);
  EXPECT_TRUE(hits[0].starts_with("exec f0 f1 f2 "));
  EXPECT_LT(hits[0].size(), 300U);
}

TEST_F(ReportsTest, MonitorShowsTheCommandsOfScripts) {
  Monitors& monitors = parts().listeners.monitors;
  monitors.connections.insert(2);
  const auto lines_for = [&](std::uint8_t flags, BytesView key) {
    start("EVAL script 0");
    monitors.unsent_lines.clear();
    kv::ScriptTracer tracer(flags);
    tracer.add(true, 3, Argv{"get", key});
    reply(only_request().id, tracer.attach_to(kv::Reply::ok()));
    return monitors.unsent_lines;
  };
  EXPECT_TRUE(lines_for(kv::flag::kTraceForMonitor, "a").ends_with("[3 lua] \"get\" \"a\"\r\n"));
  const Bytes long_key(kv::ScriptTracer::kMaxBytes, 'k');
  EXPECT_TRUE(lines_for(kv::flag::kTraceForMonitor, long_key).contains("(1 more commands)"));
  EXPECT_EQ(lines_for(kv::flag::kTraceForTracking, "a"), "");
}

TEST_F(ReportsTest, MonitorQuotesMalformedSessionCommands) {
  Bytes line;
  append_quoted_args(Argv{"kv.once", "\x7F"}, line);
  EXPECT_EQ(line, R"( "kv.once" "\x7f")");
  append_quoted_args(Argv(1'000'000, "kv.once"), line);
  EXPECT_TRUE(line.ends_with("more arguments)\""));
}

}  // namespace
}  // namespace kvcluster::frontend
