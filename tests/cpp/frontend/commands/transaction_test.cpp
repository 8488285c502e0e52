// MULTI, EXEC, DISCARD, WATCH and UNWATCH.
#include "frontend/pipeline_fixture.hpp"
#include "kv/codec/request_format.hpp"
#include "kv/commands/encode_request.hpp"

namespace kvcluster::frontend {
namespace {

using kv::Reply;

// Returns the reply to the read of WATCH, for keys without expiring fields.
Reply watch_reply(const std::vector<std::int64_t>& revisions) {
  std::vector<Reply> items;
  for (const std::int64_t revision : revisions)
    items.insert(items.end(), {Reply::integer(revision), Reply::integer(0)});
  return Reply::array(std::move(items));
}

constexpr BytesView kFailedWatch =
    "-EXECABORT Transaction discarded because an earlier WATCH failed. Retry from WATCH.\r\n";

class TransactionTest : public FrontendTest {
 protected:
  // Returns the encoded request that EXEC is expected to submit.
  Bytes transaction(const std::vector<kv::Watched>& watched, const std::vector<Argv>& commands) {
    std::vector<Bytes> encoded;
    for (const Argv& args : commands) {
      EXPECT_TRUE(kv::encode_request(args, view.node_options.limits, encoded.emplace_back()));
    }
    Bytes out;
    EXPECT_TRUE(kv::encode_transaction(watched, encoded, view.node_options.limits, out));
    return out;
  }
};

TEST_F(TransactionTest, ExecSubmitsOneRequest) {
  EXPECT_EQ(call({"MULTI"}), "+OK\r\n");
  EXPECT_EQ(call({"SET", "a", "1"}), "+QUEUED\r\n");
  EXPECT_EQ(call({"INCR", "b"}), "+QUEUED\r\n");
  EXPECT_TRUE(requests().empty());
  send({"EXEC"});
  const Submitted request = only_request();
  EXPECT_EQ(request.mode, Mode::kWrite);
  EXPECT_EQ(request.encoded, transaction({}, {{"SET", "a", "1"}, {"INCR", "b"}}));
  reply(request.id, Reply::array({Reply::ok(), Reply::integer(1)}));
  EXPECT_EQ(received(), "*2\r\n+OK\r\n:1\r\n");
}

TEST_F(TransactionTest, ExecInSession) {
  send_bytes("MULTI\r\nSET a 1\r\nKV.ONCE me 7 exec\r\n");
  received();
  const Submitted request = only_request();
  Bytes expected;
  ASSERT_TRUE(kv::parse_once_header("me", "7", expected));
  EXPECT_EQ(request.encoded, expected + transaction({}, {{"SET", "a", "1"}}));
  reply(request.id, Reply::array({Reply::ok()}));
  EXPECT_EQ(received(), "*1\r\n+OK\r\n");
  EXPECT_EQ(call({"KV.ONCE", "me", "8", "EXEC"}), "-ERR EXEC without MULTI\r\n");
  call({"MULTI"});
  call({"INCR", "a"});
  EXPECT_EQ(call({"KV.ONCE", "me", "0", "EXEC"}),
            "-ERR KV.ONCE sequence must be between 1 and 9223372036854775807\r\n");
  EXPECT_TRUE(requests().empty());
}

TEST_F(TransactionTest, InvalidSubcommandAborts) {
  for (const Argv& invalid : std::vector<Argv>{{"OBJECT", "NOSUCH", "k"},
                                               {"OBJECT", "ENCODING"},
                                               {"XINFO", "NOSUCH", "k"},
                                               {"KV.ONCE", "me", "1", "NOSUCH"},
                                               {"CLIENT", "NOSUCH"},
                                               {"CLIENT", "GETNAME", "x"},
                                               {"CLIENT", "KILL", "TYPE", "normal"},
                                               {"CLIENT", "SETNAME", "x"}}) {
    call({"MULTI"});
    call({"SET", "a", "1"});
    EXPECT_TRUE(call(invalid).starts_with("-")) << invalid[0] << " " << invalid[1];
    EXPECT_TRUE(call({"EXEC"}).starts_with("-EXECABORT ")) << invalid[0] << " " << invalid[1];
  }
  EXPECT_TRUE(connection().client().name.empty());
}

TEST_F(TransactionTest, PipelinedRepliesStayInOrder) {
  send_bytes("MULTI\r\nSET a 1\r\nEXEC\r\nPING\r\n");
  EXPECT_EQ(received(), "+OK\r\n+QUEUED\r\n");
  reply(only_request().id, Reply::array({Reply::ok()}));
  EXPECT_EQ(received(), "*1\r\n+OK\r\n+PONG\r\n");
}

TEST_F(TransactionTest, LoggedOnlyIfItWrites) {
  send_bytes("MULTI\r\nGET a\r\nEXEC\r\n");
  EXPECT_EQ(only_request().mode, Mode::kRead);
  send_bytes("MULTI\r\nGET a\r\nDEL a\r\nEXEC\r\n");
  EXPECT_EQ(only_request().mode, Mode::kWrite);
}

TEST_F(TransactionTest, LocalRepliesKeepTheirPositions) {
  send_bytes("MULTI\r\nPING\r\nSET a 1\r\nECHO x\r\nECHO y\r\nGET a\r\nPING\r\nEXEC\r\n");
  received();
  reply(only_request().id, Reply::array({Reply::ok(), Reply::bulk("1")}));
  EXPECT_EQ(received(), "*6\r\n+PONG\r\n+OK\r\n$1\r\nx\r\n$1\r\ny\r\n$1\r\n1\r\n+PONG\r\n");
}

TEST_F(TransactionTest, LocalOnlyTransactionSubmitsNothing) {
  send_bytes("MULTI\r\nPING\r\nEXEC\r\n");
  EXPECT_EQ(received(), "+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n");
  EXPECT_TRUE(requests().empty());
}

TEST_F(TransactionTest, EmptyTransaction) {
  send_bytes("MULTI\r\nEXEC\r\n");
  EXPECT_EQ(received(), "+OK\r\n*0\r\n");
}

TEST_F(TransactionTest, WrongArityAborts) {
  call({"MULTI"});
  EXPECT_TRUE(call({"SET", "a"}).starts_with("-ERR wrong number"));
  EXPECT_EQ(call({"SET", "a", "1"}), "+QUEUED\r\n");
  EXPECT_EQ(call({"EXEC"}), "-EXECABORT Transaction discarded because of previous errors.\r\n");
  EXPECT_TRUE(requests().empty());
  EXPECT_EQ(call({"EXEC"}), "-ERR EXEC without MULTI\r\n");
}

TEST_F(TransactionTest, UnknownCommandAborts) {
  call({"MULTI"});
  call({"NOSUCH"});
  EXPECT_TRUE(call({"EXEC"}).starts_with("-EXECABORT "));
}

TEST_F(TransactionTest, DisallowedCommandAborts) {
  call({"MULTI"});
  EXPECT_EQ(call({"KV.TRANSFER"}), "-ERR 'kv.transfer' is not allowed inside a transaction\r\n");
  EXPECT_TRUE(call({"EXEC"}).starts_with("-EXECABORT "));
}

// As in Redis, only an unknown command or a wrong arity aborts the whole transaction.
TEST_F(TransactionTest, ArgumentErrorIsReturnedByExec) {
  call({"MULTI"});
  EXPECT_EQ(call({"INCRBY", "k", "x"}), "+QUEUED\r\n");
  EXPECT_EQ(call({"SET", "k", "v", "NX", "XX"}), "+QUEUED\r\n");
  EXPECT_EQ(call({"EXEC"}),
            "*2\r\n-ERR value is not an integer or out of range\r\n-ERR syntax error\r\n");
}

TEST_F(TransactionTest, UnknownCommandInKvOnceAborts) {
  call({"MULTI"});
  EXPECT_EQ(call({"KV.ONCE", "c", "1", "SETT", "a", "1"}),
            "-NOSESSION KV.ONCE requires a data command, got 'SETT'\r\n");
  EXPECT_TRUE(call({"EXEC"}).starts_with("-EXECABORT "));
}

TEST_F(TransactionTest, ConfigGetCanBeQueued) {
  call({"MULTI"});
  EXPECT_EQ(call({"CONFIG", "GET", "save"}), "+QUEUED\r\n");
  EXPECT_EQ(call({"EXEC"}), "*1\r\n*2\r\n$4\r\nsave\r\n$0\r\n\r\n");
}

// Digests are comparable between nodes only at entry boundaries.
TEST_F(TransactionTest, HashCannotBeQueued) {
  call({"MULTI"});
  EXPECT_EQ(call({"KV.HASH"}), "-ERR 'kv.hash' is not allowed inside a transaction\r\n");
  EXPECT_TRUE(call({"EXEC"}).starts_with("-EXECABORT "));
}

TEST_F(TransactionTest, MultiDoesNotNest) {
  call({"MULTI"});
  EXPECT_EQ(call({"MULTI"}), "-ERR MULTI calls can not be nested\r\n");
  EXPECT_EQ(call({"EXEC"}), "*0\r\n");
}

TEST_F(TransactionTest, DiscardClearsQueue) {
  send_bytes("MULTI\r\nSET a 1\r\nDISCARD\r\nEXEC\r\nDISCARD\r\n");
  EXPECT_EQ(received(),
            "+OK\r\n+QUEUED\r\n+OK\r\n-ERR EXEC without MULTI\r\n-ERR DISCARD without MULTI\r\n");
  EXPECT_TRUE(requests().empty());
}

TEST_F(TransactionTest, ExecIncludesWatchedRevisions) {
  send({"WATCH", "a", "b"});
  const Submitted watch = only_request();
  EXPECT_EQ(watch.mode, Mode::kRead);
  reply(watch.id, watch_reply({5, 0}));
  EXPECT_EQ(received(), "+OK\r\n");
  send_bytes("MULTI\r\nSET a 1\r\nEXEC\r\n");
  EXPECT_EQ(only_request().encoded, transaction({{"a", 5}, {"b", 0}}, {{"SET", "a", "1"}}));
}

TEST_F(TransactionTest, PendingWatchBlocksPipeline) {
  send_bytes("WATCH a\r\nMULTI\r\nSET a 1\r\nEXEC\r\n");
  const Submitted watch = only_request();
  EXPECT_TRUE(connection().flow().is_paused());
  reply(watch.id, watch_reply({9}));
  resume();
  EXPECT_EQ(only_request().encoded, transaction({{"a", 9}}, {{"SET", "a", "1"}}));
}

TEST_F(TransactionTest, WatchConflictReturnsNil) {
  send({"WATCH", "a"});
  reply(only_request().id, watch_reply({5}));
  received();
  send_bytes("MULTI\r\nSET a 1\r\nEXEC\r\n");
  received();
  reply(only_request().id, Reply::nil_array());
  EXPECT_EQ(received(), "*-1\r\n");
}

TEST_F(TransactionTest, RepeatedWatchKeepsFirstRevision) {
  for (const std::int64_t revision : {5, 6}) {
    send({"WATCH", "a"});
    reply(only_request().id, watch_reply({revision}));
  }
  send_bytes("MULTI\r\nEXEC\r\n");
  EXPECT_EQ(only_request().encoded, transaction({{"a", 5}}, {}));
}

TEST_F(TransactionTest, UnwatchAndDiscardClearWatchedKeys) {
  for (const BytesView commands : {"UNWATCH\r\n", "MULTI\r\nDISCARD\r\n"}) {
    send({"WATCH", "a"});
    reply(only_request().id, watch_reply({5}));
    send_bytes(commands);
    received();
    send_bytes("MULTI\r\nEXEC\r\n");
    EXPECT_EQ(received(), "+OK\r\n*0\r\n");
  }
}

TEST_F(TransactionTest, WatchInsideMultiFailsWithoutAborting) {
  call({"MULTI"});
  EXPECT_EQ(call({"WATCH", "a"}), "-ERR WATCH inside MULTI is not allowed\r\n");
  EXPECT_EQ(call({"EXEC"}), "*0\r\n");
}

TEST_F(TransactionTest, ReadsAfterWatchAreLinearizable) {
  EXPECT_EQ(call({"READONLY"}), "+OK\r\n");
  send({"WATCH", "a"});
  reply(only_request().id, watch_reply({7}));
  send({"GET", "a"});
  const Submitted read = only_request();
  EXPECT_EQ(read.mode, Mode::kRead);
  reply(read.id, kv::Reply::nil());
  send_bytes("UNWATCH\r\nGET a\r\n");
  EXPECT_EQ(only_request().mode, Mode::kLocalRead);
}

TEST_F(TransactionTest, FailedWatchAbortsPipelinedTransaction) {
  choose_node();
  view.set_leader(0);
  for (const Bytes exec : {"EXEC\r\n", "KV.ONCE c 1 EXEC\r\n"}) {
    send_bytes("WATCH a\r\nMULTI\r\nSET a 1\r\n" + exec);
    fail(only_request().id, Outcome::kNoLeader);
    resume();
    EXPECT_TRUE(received().ends_with("+OK\r\n+QUEUED\r\n" + Bytes(kFailedWatch)));
    EXPECT_TRUE(requests().empty());
  }
}

TEST_F(TransactionTest, FailedWatchLastsUntilKeysAreUnwatched) {
  choose_node();
  for (const BytesView commands :
       {"UNWATCH\r\n", "MULTI\r\nDISCARD\r\n", "MULTI\r\nEXEC\r\n", "RESET\r\n"}) {
    send({"WATCH", "a"});
    fail(only_request().id, Outcome::kNoLeader);
    send_bytes(commands);
    received();
    send_bytes("MULTI\r\nEXEC\r\n");
    EXPECT_EQ(received(), "+OK\r\n*0\r\n") << commands;
  }
}

TEST_F(TransactionTest, FailedWatchOutlastsSuccessfulWatchAndQueuedUnwatch) {
  choose_node();
  send({"WATCH", "a"});
  fail(only_request().id, Outcome::kNoLeader);
  send({"WATCH", "a"});
  reply(only_request().id, watch_reply({5}));
  send_bytes("EXEC\r\nMULTI\r\nUNWATCH\r\n");
  received();
  EXPECT_EQ(call({"EXEC"}), kFailedWatch);
}

TEST_F(TransactionTest, RejectedWatchAborts) {
  view.node_options.follower_mode = settings::FollowerMode::kReject;
  view.set_leader(2);
  EXPECT_TRUE(call({"watch", "a"}).starts_with("-READONLY "));
  call({"MULTI"});
  EXPECT_EQ(call({"EXEC"}), kFailedWatch);
}

TEST_F(TransactionTest, OversizedWatchAbortsButOtherOversizedCommandDoesNot) {
  view.node_options.limits.max_request_bytes = 2000;
  for (const BytesView name : {"WATCH", "GET"}) {
    EXPECT_TRUE(call({name, Bytes(2500, 'k')}).contains("max-request-bytes (2000)"));
    call({"MULTI"});
    EXPECT_EQ(call({"EXEC"}), name == "WATCH" ? kFailedWatch : "*0\r\n");
  }
}

TEST_F(TransactionTest, WatchWithoutKeysDoesNotAbort) {
  EXPECT_TRUE(call({"WATCH"}).starts_with("-ERR wrong number"));
  call({"MULTI"});
  EXPECT_EQ(call({"EXEC"}), "*0\r\n");
}

TEST_F(TransactionTest, ExecReportsUncertainOutcome) {
  call({"KV.WHY"});
  send_bytes("MULTI\r\nPING\r\nINCR a\r\nEXEC\r\n");
  received();
  fail(only_request().id, Outcome::kUncertain, 12);
  EXPECT_TRUE(received().starts_with("-UNCERTAIN index=12 "));
}

TEST_F(TransactionTest, RejectionByFollowerAborts) {
  view.node_options.follower_mode = settings::FollowerMode::kReject;
  view.set_leader(2);
  call({"MULTI"});
  EXPECT_TRUE(call({"SET", "foo", "1"}).starts_with("-READONLY "));
  EXPECT_TRUE(call({"EXEC"}).starts_with("-EXECABORT "));
}

TEST_F(TransactionTest, ExceedingRequestLimitAborts) {
  view.node_options.limits.max_request_bytes = 2000;
  for (const std::size_t second : {1500U, 2500U}) {  // over the limit in total, then on its own
    call({"MULTI"});
    EXPECT_EQ(call({"SET", "a", Bytes(1500, 'v')}), "+QUEUED\r\n");
    EXPECT_TRUE(call({"SET", "b", Bytes(second, 'v')}).contains("max-request-bytes (2000)"));
    EXPECT_EQ(call({"DEL", "c"}), "+QUEUED\r\n");
    EXPECT_TRUE(call({"EXEC"}).starts_with("-EXECABORT "));
    EXPECT_TRUE(requests().empty());
  }
}

TEST_F(TransactionTest, LocalCommandsShareTimeLimit) {
  view.node_options.limits.max_execution_time = std::chrono::milliseconds(1);
  view.clock_step = std::chrono::microseconds(100);
  for (int transaction = 0; transaction < 2; ++transaction) {
    call({"MULTI"});
    EXPECT_EQ(call({"SET", "a", "v"}), "+QUEUED\r\n");
    for (int i = 0; i < 10; ++i) EXPECT_EQ(call({"COMMAND", "COUNT"}), "+QUEUED\r\n");
    EXPECT_TRUE(call({"COMMAND", "COUNT"}).contains("max-execution-time-ms (1)"));
    EXPECT_EQ(call({"COMMAND", "COUNT"}), "+QUEUED\r\n");
    EXPECT_TRUE(call({"EXEC"}).starts_with("-EXECABORT "));
    EXPECT_TRUE(requests().empty());
  }
}

TEST_F(TransactionTest, WatchedKeysCountTowardRequestLimit) {
  view.node_options.limits.max_request_bytes = 2000;
  send({"WATCH", Bytes(500, 'k')});
  reply(only_request().id, watch_reply({1}));
  call({"MULTI"});
  EXPECT_EQ(call({"SET", "a", Bytes(1700, 'v')}), "+QUEUED\r\n");
  const Bytes error = call({"EXEC"});
  EXPECT_TRUE(error.starts_with("-EXECABORT ") && error.contains("max-request-bytes (2000)"));
  EXPECT_TRUE(requests().empty());
}

TEST_F(TransactionTest, CommandCountIsUnlimited) {
  call({"MULTI"});
  for (int i = 0; i < 11'000; ++i) ASSERT_EQ(call({"INCR", "a"}), "+QUEUED\r\n");
  send({"EXEC"});
  EXPECT_EQ(only_request().mode, Mode::kWrite);
}

TEST_F(TransactionTest, WatchedKeysCountTowardMemoryUsage) {
  std::vector<Bytes> keys(10'000);
  Argv args = {"WATCH"};
  for (std::size_t i = 0; i < keys.size(); ++i) {
    keys[i] = "key:" + std::to_string(i % 5000);
    args.push_back(keys[i]);
  }
  send(args);
  const std::size_t before = connection().memory_bytes();
  reply(only_request().id, watch_reply(std::vector<std::int64_t>(keys.size(), 1)));
  EXPECT_EQ(received(), "+OK\r\n");
  EXPECT_GT(connection().memory_bytes(), before / 2) << "watched keys are counted";
  call({"UNWATCH"});
  EXPECT_LT(connection().memory_bytes(), 100'000U);
}

TEST_F(TransactionTest, ResetDiscardsTransaction) {
  send_bytes("MULTI\r\nSET a 1\r\nRESET\r\nEXEC\r\n");
  EXPECT_EQ(received(), "+OK\r\n+QUEUED\r\n+RESET\r\n-ERR EXEC without MULTI\r\n");
}

}  // namespace
}  // namespace kvcluster::frontend
