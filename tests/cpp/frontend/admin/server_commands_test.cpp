// The options and errors of COMMAND, CONFIG, SAVE, SHUTDOWN, SYNC and KV.BACKUP.
#include "frontend/dialog_fixture.hpp"
#include "replica/apply/log_frames.hpp"

namespace kvcluster::frontend {
namespace {

using ServerCommands = DialogTest;

TEST_F(ServerCommands, CommandListFiltersNames) {
  expect({{"COMMAND LIST", "... client|id ..."},
          {"COMMAND LIST FILTERBY PATTERN getr*", "[getrange]"},
          {"COMMAND LIST FILTERBY ACLCAT transaction", "[discard exec multi unwatch watch]"},
          {"COMMAND LIST FILTERBY MODULE json", "[]"},
          {"COMMAND LIST FILTERBY COLOR red", kSyntaxReply},
          {"COMMAND LIST FILTERBY PATTERN", kSyntaxReply},
          {"COMMAND LIST SORTBY PATTERN *", kSyntaxReply}});
}

TEST_F(ServerCommands, PatternsOfNamesIgnoreCase) {
  expect({{"COMMAND LIST FILTERBY PATTERN GETR*", "[getrange]"},
          {"CONFIG GET MAXCLIENT*", "[maxclients 10000]"}});
}

TEST_F(ServerCommands, CommandDescribesAllCommandsByDefault) {
  EXPECT_EQ(call({"COMMAND", "INFO"}), call({"COMMAND"}));
  EXPECT_TRUE(call({"COMMAND", "DOCS"}).contains("\r\ngetrange\r\n"));
  expect("COMMAND DOCS mset", "... type block flags [multiple] arguments [[name key ...");
}

TEST_F(ServerCommands, GetkeysChecksTheNumberOfKeys) {
  expect({{"COMMAND GETKEYS", kArityReply},
          {"COMMAND GETKEYS NOSUCH a", "-ERR Invalid command specified"},
          {"COMMAND GETKEYS EVAL script 0", "[]"},
          {"COMMAND GETKEYS SCRIPT FLUSH", "-ERR The command has no key arguments"},
          {"COMMAND GETKEYS ZUNIONSTORE d 1 a", "[d a]"},
          {"COMMAND GETKEYS ZUNIONSTORE d 2 a", "-ERR Invalid arguments specified for command"},
          {"COMMAND GETKEYSANDFLAGS EVAL_RO script 1 a", "[[a [RO access]]]"}});
}

TEST_F(ServerCommands, SubcommandsCheckTheirArity) {
  for (const BytesView command :
       {"COMMAND COUNT x", "CONFIG", "CONFIG GET", "CONFIG SET", "CONFIG SET a",
        "CONFIG RESETSTAT x", "MEMORY STATS x", "MODULE LIST x", "SLOWLOG GET 1 1"}) {
    expect(command, kArityReply);
  }
  expect({{"COMMAND NOSUCH", "-ERR unknown subcommand ..."}, {"MODULE LIST", "[]"}});
}

TEST_F(ServerCommands, StoredSettingReplacesThatOfTheNode) {
  view.node_options.notify_keyspace_events = "AKE";
  expect({{"CONFIG GET notify-keyspace-events", "[notify-keyspace-events AKE]"},
          {"CONFIG SET notify-keyspace-events '' maxmemory 1mb", "OK"},
          {"CONFIG GET notify-keyspace-events", R"([notify-keyspace-events ""])"},
          {"CONFIG SET maxmemory much", "-ERR CONFIG SET failed ..."},
          {"CONFIG GET maxmemory", "[maxmemory 1048576]"}});
}

TEST_F(ServerCommands, FollowerCatchesUpToReadAStoredSettingOutsideTransactions) {
  view.set_leader(2);
  EXPECT_TRUE(call_after_catch_up({"CONFIG", "GET", "maxmemory"}).contains("maxmemory"));
  expect({{"MULTI", "OK"}, {"CONFIG GET maxmemory", "QUEUED"}, {"EXEC", "[[maxmemory 0]]"}});
}

TEST_F(ServerCommands, ConfigChangesNothingInATransaction) {
  expect({{"MULTI", "OK"},
          {"CONFIG SET maxmemory 1", "-ERR 'config|set' is not allowed inside a transaction"},
          {"CONFIG RESETSTAT", "-ERR 'config|resetstat' is not allowed inside a transaction"},
          {"EXEC", "-EXECABORT ..."}});
}

TEST_F(ServerCommands, ImmutableSettingAcceptsItsCurrentValue) {
  view.node_options.memory_bytes = 1U << 30U;
  expect({{"CONFIG SET appendonly YES memory-bytes 1gb", "OK"},
          {"CONFIG SET memory-bytes 2gb", "-ERR ... can't set immutable config"}});
}

TEST_F(ServerCommands, ConfigDescribesTheDumpFile) {
  view.node_options.dump_file = "/data/dump.rdb";
  expect({{"CONFIG GET dir dbfilename", "[dbfilename dump.rdb dir /data]"},
          {"CONFIG SET save ''", "OK"},
          {"CONFIG GET save", R"([save ""])"},
          {"CONFIG SET save '3600 1'", "OK"},
          {"CONFIG SET save '60 100'", "-ERR CONFIG SET failed ..."},
          {"CONFIG GET save", "[save 3600 1]"}});
}

TEST_F(ServerCommands, BgsaveAcceptsOnlySchedule) {
  expect({{"BGSAVE NOW", kSyntaxReply},
          {"BGSAVE SCHEDULE NOW", kSyntaxReply},
          {"BGSAVE SCHEDULE", "Background saving started"}});
  EXPECT_EQ(view.saves.size(), 1U);
}

TEST_F(ServerCommands, StaleNodeWritesNoDump) {
  view.node_options.dump_file = "/data/dump.rdb";
  expect_failure_without_catch_up("BGSAVE");
  EXPECT_TRUE(view.saves.empty());
}

TEST_F(ServerCommands, ShutdownChecksItsOptions) {
  view.node_status.members.resize(1);
  expect({{"SHUTDOWN ABORT", "-ERR No shutdown in progress."},
          {"SHUTDOWN ABORT NOW", kSyntaxReply},
          {"SHUTDOWN SOON", kSyntaxReply},
          {"SHUTDOWN SAVE NOSAVE", kSyntaxReply}});
  EXPECT_FALSE(view.stop_requested);
  expect("SHUTDOWN SAVE NOW FORCE\r\nPING", "");
  EXPECT_TRUE(view.stop_requested);
}

TEST_F(ServerCommands, ShutdownNeverStopsAMemberOfACluster) {
  expect("SHUTDOWN", "-ERR SHUTDOWN works only on a single node...");
  view.node_status.members.resize(1);
  view.joining = true;
  expect("SHUTDOWN", "-ERR SHUTDOWN works only on a single node...");
  EXPECT_FALSE(view.stop_requested);
}

TEST_F(ServerCommands, ShutdownWritesNoDumpByDefault) {
  view.node_status.members.resize(1);
  view.node_options.dump_file = "/data/dump.rdb";
  expect("SHUTDOWN", "");
  EXPECT_TRUE(view.saves.empty());
  EXPECT_TRUE(view.stop_requested);
}

TEST_F(ServerCommands, ShutdownSaveStopsOnlyAfterASuccessfulDump) {
  view.node_status.members.resize(1);
  view.node_options.dump_file = "/data/dump.rdb";
  view.node_activity.saves.pending = node::Saves::kMaxPending;
  expect("SHUTDOWN SAVE", "-ERR Background save already in progress");
  view.node_activity.saves.pending = 0;
  expect("SHUTDOWN SAVE", "");
  reply(view.saves.at(0).value(), kv::Reply::error("ERR disk full"));
  EXPECT_EQ(finish(), "-ERR disk full");
  expect("SHUTDOWN SAVE\r\nPING", "");
  EXPECT_FALSE(view.stop_requested);
  reply(view.saves.at(1).value(), kv::Reply::ok());
  EXPECT_EQ(finish(), "");
  EXPECT_TRUE(view.stop_requested);
}

TEST_F(ServerCommands, SyncServesOnlyRedisCli) {
  constexpr BytesView kNoReplicas = "-ERR kvcluster does not serve Redis replicas...";
  expect({{"REPLCONF capa", kSyntaxReply},
          {"REPLCONF listening-port 1", kNoReplicas},
          {"REPLCONF rdb-filter-only functions", "-ERR RDB filters are not supported..."},
          {"REPLCONF rdb-only 1 capa psync2", "OK"},
          {"SYNC", kNoReplicas},
          {"REPLCONF rdb-only 0 capa eof", "OK"},
          {"SYNC", kNoReplicas},
          {"REPLCONF rdb-only 1", "OK"},
          {"SYNC\r\nPING", ""}});
  EXPECT_EQ(view.exports, 1);
}

TEST_F(ServerCommands, SyncNeedsCurrentData) {
  expect("REPLCONF rdb-only 1 capa eof", "OK");
  view.set_leader(0);
  start("SYNC");
  fail(only_request().id, Outcome::kNoLeader);  // the wait for current users
  expect_failure_without_catch_up("");
  view.node_status.phase = node::Phase::kRepairing;
  expect("SYNC", "-LOADING ...");
  EXPECT_EQ(view.exports, 0);
}

TEST_F(ServerCommands, SyncDoesNotMixTheFileWithOtherOutput) {
  expect({{"REPLCONF rdb-only 1 capa eof", "OK"}, {"KV.BACKUP END 1\r\nSYNC", ""}});
  reply(view.backups.at(0).reply_id, kv::Reply::ok());
  EXPECT_EQ(finish(), "OK -ERR SYNC and PSYNC are invalid with pending output");
  expect({{"MONITOR", "OK"}, {"SYNC", "-ERR SYNC and PSYNC are invalid with pending output"}});
}

TEST_F(ServerCommands, BackupChecksItsArguments) {
  expect({{"KV.BACKUP BEGIN 1 2", "-ERR syntax error..."},
          {"KV.BACKUP ARCHIVED x", "-ERR syntax error..."},
          {"KV.BACKUP ARCHIVED GAP x", "-ERR syntax error..."},
          {"KV.BACKUP LOG x", "-ERR LOG index must be a positive integer"}});
  view.node_status.phase = node::Phase::kRepairing;
  expect("KV.BACKUP LOG 1", "-LOADING ...");
}

TEST_F(ServerCommands, BackupLogIsSentInChunks) {
  const Slice payload = Slice::of(Bytes(600'000, 'x'));
  for (std::uint64_t index = 2; index <= 4; ++index) {
    state.apply_empty({Index(index), Term(1)}, {}, false);
    view.log.push_back({Term(1), Index(index), raft::EntryKind::kNoop, payload});
  }
  view.node_status.core.durable_index = Index(4);
  Bytes frames;
  replica::encode_frame(view.log[0], frames);
  replica::encode_frame(view.log[1], frames);
  EXPECT_TRUE(execute({"KV.BACKUP", "LOG", "2"}) ==
              fmt::format("*2\r\n:4\r\n${}\r\n{}\r\n", frames.size(), frames));
}

}  // namespace
}  // namespace kvcluster::frontend
