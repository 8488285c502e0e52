// Tests for the commands that a node handles locally.
#include "frontend/pipeline_fixture.hpp"
#include "kv/table/map_table.hpp"
#include "replica/apply/log_frames.hpp"

namespace kvcluster::frontend {
namespace {

bool contains(BytesView text, BytesView part) { return text.find(part) != BytesView::npos; }

class PasswordTest : public FrontendTest {
 protected:
  PasswordTest() { view.node_options.password = "secret"; }
};

TEST_F(PasswordTest, CommandsRequireAuth) {
  for (const Argv& args : std::vector<Argv>{{"PING"},
                                            {"GET", "k"},
                                            {"SET", "k", "v"},
                                            {"MULTI"},
                                            {"EXEC"},
                                            {"INFO"},
                                            {"CLUSTER", "SLOTS"},
                                            {"KV.STATUS"},
                                            {"NOSUCH"}}) {
    EXPECT_EQ(call(args), "-NOAUTH Authentication required.\r\n") << args[0];
  }
  EXPECT_TRUE(requests().empty());
}

// Otherwise a web page could authenticate by sending AUTH in the request body.
TEST_F(PasswordTest, HttpRequestIsClosedBeforeAuth) {
  send_bytes("PUT / HTTP/1.1\r\nHost: x\r\n\r\nAUTH secret\r\nFLUSHALL\r\n");
  EXPECT_TRUE(connection().client().is_closing());
  EXPECT_TRUE(requests().empty());
}

TEST_F(PasswordTest, AcceptsCorrectPassword) {
  EXPECT_EQ(call({"AUTH", "secret"}), "+OK\r\n");
  EXPECT_EQ(call({"PING"}), "+PONG\r\n");
}

TEST_F(PasswordTest, CountsAuthFailures) {
  EXPECT_TRUE(call({"AUTH", "secre"}).starts_with("-WRONGPASS "));
  view.time += std::chrono::seconds(1);
  EXPECT_TRUE(call({"AUTH", "nobody", "secret"}).starts_with("-WRONGPASS "));
  EXPECT_EQ(counters().auth_failures, 2U);
  view.time += std::chrono::seconds(1);
  EXPECT_EQ(call({"PING"}), "-NOAUTH Authentication required.\r\n");
}

TEST_F(PasswordTest, WrongPasswordPausesInputForOneSecond) {
  send_bytes("AUTH guess\r\nAUTH secret\r\n");
  EXPECT_TRUE(connection().client().is_paused());
  EXPECT_TRUE(received().starts_with("-WRONGPASS "));
  view.time += std::chrono::milliseconds(999);
  resume();
  EXPECT_EQ(received(), "");
  view.time += std::chrono::milliseconds(1);
  resume();
  EXPECT_EQ(received(), "+OK\r\n");
}

// One input buffer can hold millions of empty lines, invalid lines or local commands.
TEST_F(FrontendTest, LongInputYieldsAfterTimeSlice) {
  for (const char* const line : {"\n", "x\n", "INFO\n", "COMMAND COUNT\n", "CONFIG GET port\n"}) {
    SCOPED_TRACE(line);
    Bytes lines;
    for (int i = 0; i < 20; ++i) lines += line;
    view.clock_step = std::chrono::milliseconds(1);
    send_bytes(lines + "PING\r\n");
    EXPECT_TRUE(connection().client().is_paused());
    EXPECT_FALSE(received().ends_with("+PONG\r\n"));
    view.clock_step = {};
    while (connection().client().is_paused()) {
      view.time = connection().client().paused_until;
      resume();
    }
    EXPECT_TRUE(received().ends_with("+PONG\r\n"));
  }
}

TEST_F(PasswordTest, HelloAuthenticates) {
  EXPECT_TRUE(call({"HELLO", "3"}).starts_with("-NOAUTH "));
  EXPECT_TRUE(call({"HELLO", "3", "AUTH", "default", "secret"}).starts_with("%7\r\n"));
  EXPECT_EQ(call({"PING"}), "+PONG\r\n");
}

TEST_F(PasswordTest, LimitsUnauthenticatedBytes) {
  const Bytes large(view.node_options.client_limits.max_unauthenticated_bytes + 1, 'x');
  EXPECT_EQ(call({"AUTH", large}), "-ERR Protocol error: unauthenticated bulk length\r\n");
  EXPECT_TRUE(connection().client().is_closing());
}

TEST_F(PasswordTest, LimitsUnauthenticatedArguments) {
  const Argv args(view.node_options.client_limits.max_unauthenticated_args + 1, "x");
  EXPECT_EQ(call(args), "-ERR Protocol error: unauthenticated multibulk length\r\n");
}

TEST_F(PasswordTest, LimitsUnauthenticatedOutput) {
  Bytes commands;
  for (int i = 0; i < 10'000; ++i) commands += "x\n";
  send_bytes(commands);
  EXPECT_LT(received().size(), 5000U);
}

TEST_F(PasswordTest, AuthRaisesLimits) {
  const Bytes large(view.node_options.client_limits.max_unauthenticated_bytes + 1, 'x');
  call({"AUTH", "secret"});
  EXPECT_TRUE(call({"ECHO", large}).ends_with("x\r\n"));
}

TEST_F(PasswordTest, ResetLogsOut) {
  call({"AUTH", "secret"});
  EXPECT_EQ(call({"RESET"}), "+RESET\r\n");
  EXPECT_EQ(call({"PING"}), "-NOAUTH Authentication required.\r\n");
}

TEST_F(FrontendTest, AuthWithoutConfiguredPassword) {
  EXPECT_TRUE(call({"AUTH", "x"}).starts_with("-ERR AUTH <password> called without"));
  EXPECT_EQ(call({"AUTH", "default", "x"}), "+OK\r\n");
}

TEST_F(FrontendTest, HelloSelectsProtocol) {
  EXPECT_TRUE(call({"HELLO"}).starts_with("*14\r\n"));
  EXPECT_TRUE(call({"HELLO", "3"}).starts_with("%7\r\n$6\r\nserver\r\n"));
  EXPECT_EQ(call({"CLIENT", "GETNAME"}), "_\r\n");
  call({"HELLO", "2"});
  EXPECT_EQ(call({"CLIENT", "GETNAME"}), "$-1\r\n");
}

TEST_F(FrontendTest, PendingReplyKeepsOriginalProtocol) {
  send({"GET", "k"});
  send({"HELLO", "3"});
  send({"GET", "k"});
  const auto all = requests();
  reply(all[0].id, kv::Reply::nil());
  reply(all[1].id, kv::Reply::nil());
  const Bytes bytes = received();
  EXPECT_TRUE(bytes.starts_with("$-1\r\n%7"));
  EXPECT_TRUE(bytes.ends_with("_\r\n"));
}

TEST_F(FrontendTest, HelloRejectsInvalidArguments) {
  EXPECT_EQ(call({"HELLO", "4"}), "-NOPROTO unsupported protocol version\r\n");
  EXPECT_EQ(call({"HELLO", "x"}), "-ERR Protocol version is not an integer or out of range\r\n");
  EXPECT_EQ(call({"HELLO", "3", "SETNAME"}), "-ERR Syntax error in HELLO option 'SETNAME'\r\n");
  EXPECT_EQ(call({"CLIENT", "GETNAME"}), "$-1\r\n") << "the protocol must not have changed";
}

TEST_F(FrontendTest, ClientNameAndId) {
  EXPECT_EQ(call({"CLIENT", "ID"}), ":1\r\n");
  EXPECT_EQ(call({"CLIENT", "SETNAME", "worker-1"}), "+OK\r\n");
  EXPECT_EQ(call({"CLIENT", "GETNAME"}), "$8\r\nworker-1\r\n");
  EXPECT_TRUE(call({"CLIENT", "SETNAME", "two words"}).starts_with("-ERR "));
  EXPECT_EQ(call({"CLIENT", "SETINFO", "LIB-NAME", "redis-py"}), "+OK\r\n");
  EXPECT_TRUE(call({"CLIENT", "SETINFO", "lib-color", "red"}).starts_with("-ERR "));
  const Bytes info = call({"CLIENT", "INFO"});
  EXPECT_TRUE(contains(info, "id=1 addr=127.0.0.1:55555 "));
  EXPECT_TRUE(contains(info, "name=worker-1 "));
  EXPECT_TRUE(contains(info, "lib-name=redis-py "));
}

TEST_F(FrontendTest, ClientKillSelfRepliesBeforeClosing) {
  EXPECT_TRUE(contains(call({"CLIENT", "LIST"}), "id=1 addr=127.0.0.1:55555 "));
  EXPECT_EQ(call({"CLIENT", "LIST", "ID", "2"}), "$0\r\n\r\n");
  EXPECT_EQ(call({"CLIENT", "KILL", "ID", "1"}), ":0\r\n") << "SKIPME defaults to yes";
  EXPECT_EQ(call({"CLIENT", "KILL", "ID", "1", "SKIPME", "no"}), ":1\r\n");
  EXPECT_TRUE(connection().client().is_closing());
}

TEST_F(FrontendTest, UnknownSubcommandListsSupportedOnes) {
  EXPECT_EQ(call({"CLIENT", "MAINT_NOTIFICATIONS", "ON"}),
            "-ERR unknown subcommand 'MAINT_NOTIFICATIONS'. Supported CLIENT subcommands: caching, "
            "getname, getredir, id, info, kill, list, no-evict, no-touch, pause, reply, setinfo, "
            "setname, tracking, trackinginfo, unblock, unpause.\r\n");
  view.node_options.cluster_enabled = true;
  EXPECT_EQ(call({"CLUSTER", "MEET"}),
            "-ERR unknown subcommand 'MEET'. Supported CLUSTER subcommands: info, keyslot, myid, "
            "nodes, shards, slots.\r\n");
  EXPECT_EQ(
      call({"CONFIG", "NOSUCH"}),
      "-ERR unknown subcommand 'NOSUCH'. Supported CONFIG subcommands: get, resetstat, set.\r\n");
  EXPECT_EQ(call({"CLIENT", "ID", "x"}),
            "-ERR wrong number of arguments for 'client|id' command\r\n");
}

TEST_F(FrontendTest, SelectAcceptsSixteenDatabases) {
  EXPECT_EQ(call({"SELECT", "15"}), "+OK\r\n");
  EXPECT_EQ(call({"SELECT", "16"}), "-ERR DB index is out of range\r\n");
  EXPECT_EQ(call({"SELECT", "x"}), "-ERR value is not an integer or out of range\r\n");
}

TEST_F(FrontendTest, CommandNamesAreCaseInsensitive) {
  EXPECT_EQ(call({"pInG"}), "+PONG\r\n");
  EXPECT_EQ(call({"ping", "x"}), "$1\r\nx\r\n");
  EXPECT_EQ(call({"PING", "x", "y"}), "-ERR wrong number of arguments for 'ping' command\r\n");
}

// --- introspection ---

TEST_F(FrontendTest, CommandInfoAndGetkeys) {
  EXPECT_EQ(call({"COMMAND", "INFO", "get"}),
            "*1\r\n*10\r\n$3\r\nget\r\n:2\r\n*2\r\n+readonly\r\n+fast\r\n:1\r\n:1\r\n:1\r\n*3\r\n"
            "+@read\r\n+@string\r\n+@fast\r\n*0\r\n*0\r\n*0\r\n");
  EXPECT_EQ(call({"COMMAND", "INFO", "nosuch"}), "*1\r\n$-1\r\n");
  EXPECT_EQ(call({"COMMAND", "GETKEYS", "MSET", "a", "1", "b", "2"}),
            "*2\r\n$1\r\na\r\n$1\r\nb\r\n");
  EXPECT_EQ(call({"COMMAND", "GETKEYS", "KV.ONCE", "c", "1", "SET", "k", "v"}),
            "*1\r\n$1\r\nk\r\n");
  EXPECT_EQ(call({"COMMAND", "GETKEYS", "XREAD", "COUNT", "1", "STREAMS", "a", "b", "0", "$"}),
            "*2\r\n$1\r\na\r\n$1\r\nb\r\n");
  EXPECT_EQ(call({"COMMAND", "GETKEYS", "XREAD", "COUNT", "1", "a"}),
            "-ERR The command has no key arguments\r\n");
  EXPECT_EQ(call({"COMMAND", "GETKEYS", "PING"}), "-ERR The command has no key arguments\r\n");
  EXPECT_EQ(call({"COMMAND", "GETKEYS", "GET"}),
            "-ERR Invalid number of arguments specified for command\r\n");
}

TEST_F(FrontendTest, CommandCountMatchesCommand) {
  const Bytes count = call({"COMMAND", "COUNT"});
  EXPECT_TRUE(call({"COMMAND"}).starts_with("*" + count.substr(1)));
}

TEST_F(FrontendTest, CommandDocsFiltersByName) {
  EXPECT_TRUE(call({"COMMAND", "DOCS", "kv.why", "nosuch"}).starts_with("*2\r\n$6\r\nkv.why\r\n"));
}

// Prevents amplification: a 3-byte name produces a reply of hundreds of bytes.
TEST_F(FrontendTest, CommandRejectsTooManyNames) {
  for (const BytesView subcommand : {"DOCS", "INFO"}) {
    Argv args(1000, "set");
    args[0] = "COMMAND";
    args[1] = subcommand;
    EXPECT_EQ(call(args), "-ERR too many command names: the limit is COMMAND COUNT\r\n");
  }
}

TEST_F(FrontendTest, CommandDocsIncludesArguments) {
  EXPECT_FALSE(contains(call({"COMMAND", "DOCS", "kv.why"}), "$9\r\narguments\r\n"));
  const Bytes prefix = "$4\r\nname\r\n$6\r\nprefix\r\n$4\r\ntype\r\n$6\r\nstring\r\n";
  const Bytes revision =
      "$4\r\nname\r\n$8\r\nrevision\r\n$4\r\ntype\r\n$7\r\ninteger\r\n$5\r\ntoken\r\n$4\r\nFROM\r\n"
      "$5\r\nflags\r\n*1\r\n+optional\r\n";
  EXPECT_TRUE(call({"COMMAND", "DOCS", "kv.watch"})
                  .ends_with("$9\r\narguments\r\n*2\r\n*4\r\n" + prefix + "*8\r\n" + revision));
  call({"HELLO", "3"});
  EXPECT_TRUE(call({"COMMAND", "DOCS", "kv.watch"})
                  .ends_with("$9\r\narguments\r\n*2\r\n%2\r\n" + prefix + "%4\r\n" + revision));
}

TEST_F(FrontendTest, ConfigGetSupportsRedisBenchmark) {
  EXPECT_EQ(call({"CONFIG", "GET", "save"}), "*2\r\n$4\r\nsave\r\n$0\r\n\r\n");
  EXPECT_EQ(call({"CONFIG", "GET", "appendonly"}), "*2\r\n$10\r\nappendonly\r\n$3\r\nyes\r\n");
  EXPECT_EQ(call({"CONFIG", "GET", "nosuch"}), "*0\r\n");
  EXPECT_TRUE(call({"CONFIG", "SET", "save", "1"}).ends_with("can't set immutable config\r\n"));
}

TEST_F(FrontendTest, ConfigGetAcceptsNativeAndRedisNames) {
  view.node_options.client_limits.idle_timeout = std::chrono::seconds(90);
  view.node_options.password = "open sesame";
  view.node_options.peer_secret = "open sesame, too";
  EXPECT_EQ(call({"AUTH", "open sesame"}), "+OK\r\n");
  EXPECT_EQ(call({"CONFIG", "GET", "idle-timeout-ms"}),
            "*2\r\n$15\r\nidle-timeout-ms\r\n$5\r\n90000\r\n");
  EXPECT_EQ(call({"CONFIG", "GET", "timeout"}), "*2\r\n$7\r\ntimeout\r\n$2\r\n90\r\n");
  EXPECT_EQ(call({"CONFIG", "GET", "maxclients", "max-connections"}),
            "*4\r\n$15\r\nmax-connections\r\n$5\r\n10000\r\n"
            "$10\r\nmaxclients\r\n$5\r\n10000\r\n");
  EXPECT_EQ(call({"CONFIG", "GET", "port"}), "*2\r\n$4\r\nport\r\n$4\r\n9001\r\n")
      << "expected the bound port";
  const Bytes all = call({"CONFIG", "GET", "*"});
  EXPECT_TRUE(contains(all, "memory-bytes"));
  EXPECT_FALSE(contains(all, "sesame"));
}

TEST_F(FrontendTest, InfoSectionsContainMetrics) {
  counters().writes = 5;
  view.node_status.storage.wal_bytes = 7;
  view.node_status.uptime = std::chrono::milliseconds(2999);
  EXPECT_TRUE(contains(call({"INFO", "stats"}), "\r\ntotal_connections_received:0\r\n"));
  EXPECT_TRUE(contains(call({"INFO", "stats"}), "\r\ntotal_writes:5\r\n"));
  EXPECT_TRUE(contains(call({"INFO", "persistence"}), "\r\nwal_bytes:7\r\n"));
  EXPECT_TRUE(contains(call({"INFO", "server"}), "\r\nuptime_in_seconds:2\r\n"));
  EXPECT_TRUE(contains(call({"INFO", "memory"}), "\r\nmaxmemory_policy:noeviction\r\n"));
  EXPECT_TRUE(contains(call({"INFO", "cpu"}), "\r\nused_cpu_user:"));
}

TEST_F(FrontendTest, InfoFiltersBySection) {
  const Bytes all = call({"INFO"});
  EXPECT_TRUE(contains(all, "# Server\r\nredis_version:7"));
  EXPECT_TRUE(contains(all, "# Replication\r\nrole:master\r\nconnected_slaves:2\r\n"));
  const Bytes one = call({"INFO", "replication"});
  EXPECT_TRUE(contains(one, "# Replication"));
  EXPECT_FALSE(contains(one, "# Server"));
  EXPECT_EQ(call({"INFO", "nosuch"}), "$0\r\n\r\n");
}

TEST_F(FrontendTest, RemainingLeaseRoundsUp) {
  const auto lease_field = [&](std::chrono::microseconds remaining) {
    view.node_status.core.lease_until = view.time + remaining;
    const Bytes info = call({"INFO", "kvcluster"});
    const auto pos = info.find("lease_left_ms:");
    return info.substr(pos, info.find("\r\n", pos) - pos);
  };
  EXPECT_EQ(lease_field(std::chrono::microseconds(1500)), "lease_left_ms:2");
  EXPECT_EQ(lease_field(std::chrono::microseconds(1)), "lease_left_ms:1");
  EXPECT_EQ(lease_field(std::chrono::microseconds(0)), "lease_left_ms:0");
}

TEST_F(FrontendTest, TimeReturnsWallClock) {
  EXPECT_EQ(call({"TIME"}), "*2\r\n$10\r\n1700000000\r\n$6\r\n123000\r\n");
}

TEST_F(FrontendTest, StatusReturnsMap) {
  call({"HELLO", "3"});
  const Bytes status = call({"KV.STATUS"});
  EXPECT_TRUE(status.starts_with("%"));
  EXPECT_TRUE(contains(status, "$4\r\nrole\r\n$6\r\nleader\r\n"));
}

TEST_F(FrontendTest, WhyReturnsReason) {
  EXPECT_EQ(call({"KV.WHY"}), "$28\r\nthe others cannot be reached\r\n");
}

TEST_F(FrontendTest, TransferTargetIsOptional) {
  EXPECT_EQ(call({"KV.TRANSFER", "2"}), "+OK\r\n");
  EXPECT_EQ(call({"KV.TRANSFER"}), "+OK\r\n");
  EXPECT_EQ(view.transfers, (std::vector<NodeId>{NodeId(2), kNoNode}));
}

TEST_F(FrontendTest, BackupBeginReadEnd) {
  send({"KV.BACKUP", "BEGIN", "70"});
  send({"KV.BACKUP", "READ", "3", "1000"});
  send({"KV.BACKUP", "END", "3"});
  using RequestKind = node::BackupRequest::Kind;
  ASSERT_EQ(view.backups.size(), 3U);
  EXPECT_EQ(view.backups[0].kind, RequestKind::kBegin);
  EXPECT_EQ(view.backups[0].min_index, Index(70));
  EXPECT_EQ(view.backups[1].kind, RequestKind::kRead);
  EXPECT_EQ(view.backups[1].backup, 3U);
  EXPECT_EQ(view.backups[1].offset, 1000U);
  EXPECT_EQ(view.backups[2].kind, RequestKind::kEnd);
  // Replies are sent in command order.
  reply(view.backups[1].reply_id, kv::Reply::bulk("part"));
  EXPECT_EQ(received(), "");
  reply(view.backups[0].reply_id, kv::Reply::integer(3));
  EXPECT_EQ(received(), ":3\r\n$4\r\npart\r\n");
}

TEST_F(FrontendTest, BackupLogReturnsCommittedEntries) {
  kv::MapTable table;
  kv::StateMachine state(table);
  view.machine = &state;
  view.node_status.core.first_index = Index(2);
  view.node_status.core.durable_index = Index(3);
  for (std::uint64_t index = 1; index <= 3; ++index) {
    state.apply_empty({Index(index), Term(1)}, {}, false);
    if (index > 1) view.log.push_back({Term(1), Index(index), raft::EntryKind::kNoop, {}});
  }
  Bytes frames;
  replica::encode_frame(view.log[1], frames);
  replica::encode_proof(Index(3), state.digests().history, frames);
  EXPECT_EQ(call_after_catch_up({"KV.BACKUP", "LOG", "3"}),
            "*2\r\n:4\r\n$" + std::to_string(frames.size()) + "\r\n" + frames + "\r\n");
  EXPECT_EQ(call_after_catch_up({"KV.BACKUP", "LOG", "4"}), "*2\r\n:4\r\n$0\r\n\r\n")
      << "entry 4 does not exist yet";
  EXPECT_TRUE(call_after_catch_up({"KV.BACKUP", "LOG", "1"})
                  .starts_with("-COMPACTED oldest=2 entry 1 has been compacted"));
  EXPECT_TRUE(call_after_catch_up({"KV.BACKUP", "LOG", "0"}).starts_with("-ERR "));
}

TEST_F(FrontendTest, BackupLogStopsAtDurableIndexAndStillSendsProofs) {
  kv::MapTable table;
  kv::StateMachine state(table);
  view.machine = &state;
  const auto apply = [&](std::uint64_t index) {
    state.apply_empty({Index(index), Term(1)}, {}, false);
    view.log.push_back({Term(1), Index(index), raft::EntryKind::kNoop, {}});
  };
  apply(1);
  EXPECT_EQ(call_after_catch_up({"KV.BACKUP", "LOG", "1"}), "*2\r\n:1\r\n$0\r\n\r\n");
  Bytes frames;
  replica::encode_frame(view.log[0], frames);
  replica::encode_proof(Index(1), state.digests().history, frames);
  apply(2);
  view.node_status.core.durable_index = Index(1);
  EXPECT_EQ(call_after_catch_up({"KV.BACKUP", "LOG", "1"}),
            "*2\r\n:2\r\n$" + std::to_string(frames.size()) + "\r\n" + frames + "\r\n");
}

TEST_F(FrontendTest, BackupErrors) {
  for (const Argv& args : {Argv{"KV.BACKUP", "READ", "3"},
                           {"KV.BACKUP", "BEGIN", "x"},
                           {"KV.BACKUP", "END"},
                           {"KV.BACKUP", "READ", "3", "-1"},
                           {"KV.BACKUP", "FULL"}}) {
    EXPECT_TRUE(call(args).starts_with("-ERR syntax error"));
  }
  view.node_status.phase = node::Phase::kRepairing;
  EXPECT_TRUE(call({"KV.BACKUP", "BEGIN"}).starts_with("-LOADING "));
  EXPECT_TRUE(view.backups.empty());
}

TEST_F(FrontendTest, TransferErrors) {
  EXPECT_TRUE(call({"KV.TRANSFER", "9"}).starts_with("-ERR node 9 is not a member"));
  EXPECT_TRUE(call({"KV.TRANSFER", "x"}).starts_with("-ERR "));
  view.set_leader(2);
  EXPECT_EQ(call({"KV.TRANSFER", "3"}),
            "-READONLY leader=2 address=127.0.0.1:9002 node 1 is a follower. Send the command to "
            "the leader.\r\n");
  EXPECT_TRUE(view.transfers.empty());
}

TEST_F(FrontendTest, SwitchMasterPublishedOncePerName) {
  const auto poll = [this] { return parts().listeners.master_switch.poll(view); };
  for (const BytesView name : {"jobs", "mymaster", "two words", "jobs"}) {
    call({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", name});
  }
  for (const std::uint64_t leader : {1U, 0U, 1U, 0U}) {
    view.set_leader(leader);
    EXPECT_TRUE(poll().empty());
  }
  view.set_leader(2);
  EXPECT_EQ(poll(), (std::vector<Bytes>{"mymaster 127.0.0.1 9001 127.0.0.1 9002",
                                        "jobs 127.0.0.1 9001 127.0.0.1 9002"}));
  EXPECT_TRUE(poll().empty());
}

}  // namespace
}  // namespace kvcluster::frontend
