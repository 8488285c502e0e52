// KV.ONCE with EXEC and ABORT, from the connection to the state machine.
#include "frontend/users_fixture.hpp"
#include "kv/commands/encode_request.hpp"

namespace kvcluster::frontend {
namespace {

class SessionTest : public FrontendUsers {
 protected:
  static constexpr const char* kAborted = "*-1\r\n";

  Bytes exec(const std::vector<Argv>& commands) {
    execute({"MULTI"});
    for (const Argv& command : commands) execute(command);
    return execute({"KV.ONCE", "client", std::to_string(sequence), "EXEC"});
  }
  Bytes send_abort() { return execute({"KV.ONCE", "client", std::to_string(sequence), "abort"}); }

  struct Case {
    std::vector<Argv> commands;
    Bytes reply;
  };
  const std::vector<Case> cases = {
      {{}, "*0\r\n"},
      {{{"PING"}}, "*1\r\n+PONG\r\n"},
      {{{"GET", "n"}}, "*1\r\n$-1\r\n"},
      {{{"INCR", "n"}}, "*1\r\n:1\r\n"},
      {{{"EVAL", "return redis.call('incr', 'n')", "0"}}, "*1\r\n:2\r\n"},
      {{{"PING"}, {"INCR", "n"}, {"SET", "n", "1", "NOSUCH"}, {"INCR", "n"}, {"UNWATCH"}},
       "*5\r\n+PONG\r\n:3\r\n-ERR syntax error\r\n:4\r\n+OK\r\n"},
  };
  int sequence = 1;
};

TEST_F(SessionTest, AbortReturnsReplyOfAppliedTransaction) {
  for (const bool use_watch : {false, true}) {
    execute({"DEL", "n"});
    for (const auto& [commands, expected] : cases) {
      if (use_watch) execute({"WATCH", "n"});
      EXPECT_EQ(exec(commands), expected);
      EXPECT_EQ(send_abort(), expected);
      EXPECT_EQ(exec(commands), expected);
      ++sequence;
    }
  }
}

TEST_F(SessionTest, AbortedTransactionIsNotApplied) {
  for (const Case& test_case : cases) {
    execute({"WATCH", "n"});
    EXPECT_EQ(send_abort(), kAborted);
    EXPECT_EQ(exec(test_case.commands), kAborted);
    EXPECT_EQ(send_abort(), kAborted);
    ++sequence;
  }
  EXPECT_EQ(state.key_count(), 0U);
}

TEST_F(SessionTest, WatchConflictConsumesSequenceNumber) {
  for (const Case& test_case : cases) {
    execute({"WATCH", "watched"});
    execute({"INCR", "watched"});
    EXPECT_EQ(exec(test_case.commands), kAborted);
    EXPECT_EQ(exec(test_case.commands), kAborted) << "the retry should abort even without WATCH";
    EXPECT_EQ(send_abort(), kAborted);
    ++sequence;
  }
  EXPECT_EQ(execute({"EXISTS", "n"}), ":0\r\n");
}

TEST_F(SessionTest, DeniedWatchAbortsWithoutConsumingSequenceNumber) {
  log_in_with({"+@all", "~n"});
  EXPECT_TRUE(execute({"WATCH", "forbidden"}).starts_with("-NOPERM "));
  EXPECT_TRUE(exec({{"INCR", "n"}}).starts_with("-EXECABORT "));
  EXPECT_EQ(execute({"WATCH", "n"}), "+OK\r\n");
  EXPECT_EQ(exec({{"INCR", "n"}}), "*1\r\n:1\r\n");
}

TEST_F(SessionTest, QueuedSelectTakesEffect) {
  EXPECT_EQ(exec({{"SELECT", "1"}, {"INCR", "n"}}), "*2\r\n+OK\r\n:1\r\n");
  EXPECT_EQ(execute({"EXISTS", "n"}), ":1\r\n");
}

TEST_F(SessionTest, AbortRejectsInvalidArguments) {
  execute({"KV.ONCE", "client", "2", "INCR", "n"});
  EXPECT_TRUE(send_abort().starts_with("-ERR KV.ONCE sequence 1 is older"));
  EXPECT_TRUE(
      execute({"KV.ONCE", "client", "0", "ABORT"}).starts_with("-ERR KV.ONCE sequence must be"));
  EXPECT_TRUE(execute({"KV.ONCE", "client", "3", "ABORT", "now"}).starts_with("-ERR wrong number"));
}

TEST_F(SessionTest, AbortIsWrite) {
  send({"KV.ONCE", "client", "1", "ABORT"});
  const Submitted request = only_request();
  EXPECT_EQ(request.mode, Mode::kWrite);
}

TEST_F(SessionTest, RestrictedUserAbortsOnlyOwnRequests) {
  exec({{"INCR", "secret"}});
  log_in_with({"+kv.once", "+multi", "+exec", "+incr", "~mine"});
  EXPECT_EQ(send_abort(), kAborted);
  EXPECT_EQ(exec({{"INCR", "mine"}}), kAborted);
  ++sequence;
  EXPECT_EQ(exec({{"INCR", "mine"}}), "*1\r\n:1\r\n");
  EXPECT_EQ(send_abort(), "*1\r\n:1\r\n");

  execute({"AUTH", "default", ""});
  EXPECT_EQ(exec({{"INCR", "secret"}}), "*1\r\n:2\r\n");
}

TEST_F(SessionTest, SurvivesPermissionChange) {
  log_in_with({"+@all", "~*", "&*"});
  exec({{"INCR", "n"}});
  log_in_with({"+kv.once"});
  EXPECT_EQ(send_abort(), "*1\r\n:1\r\n");
}

class TrackedSessionTest : public SessionTest {
 protected:
  TrackedSessionTest() { execute({"HELLO", "3"}); }

  // Leaves the connection in the state of a new one, which tracks no keys yet.
  void restart_tracking() {
    execute({"CLIENT", "TRACKING", "OFF"});
    execute({"CLIENT", "TRACKING", "ON"});
  }
  Bytes pushes() {
    std::size_t budget = 1000;
    (void)connection().push_changes(ring, 1U << 20U, budget, false);
    return received();
  }

  static constexpr BytesView kScript = "return redis.call('GET', 'k')";
};

TEST_F(TrackedSessionTest, OnlyReplayedReplyInvalidatesTheCache) {
  for (const auto& commands : std::vector<std::vector<Argv>>{
           {{"KV.ONCE", "c", "1", "EVAL", kScript, "0"}},
           {{"MULTI"}, {"GET", "k"}, {"KV.ONCE", "c", "2", "EXEC"}},
           {{"MULTI"}, {"KV.ONCE", "c", "3", "EVAL", kScript, "0"}, {"EXEC"}}}) {
    for (const bool is_replay : {false, true}) {
      execute({"SET", "k", is_replay ? "new" : "old"});
      restart_tracking();
      Bytes last;
      for (const Argv& command : commands) last = execute(command);
      EXPECT_TRUE(last.ends_with("old\r\n")) << last;
      EXPECT_EQ(pushes(), is_replay ? ">2\r\n$10\r\ninvalidate\r\n_\r\n" : "");
    }
  }
}

TEST_F(TrackedSessionTest, ReplayOnLaggingNodeInvalidatesTheChangedKey) {
  restart_tracking();
  const Argv script = {"KV.ONCE", "c", "1", "EVAL", kScript, "0"};
  send(script);
  for (const Argv& earlier : {script, Argv{"SET", "k", "new"}}) {
    Bytes request;
    ASSERT_TRUE(kv::encode_request(earlier, {}, request, {.tracks_reads = true}));
    run(request, /*is_write=*/true);
    EXPECT_EQ(pushes(), "");
  }
  EXPECT_EQ(execute_pending(), "_\r\n");
  EXPECT_EQ(pushes(), ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n");
}

}  // namespace
}  // namespace kvcluster::frontend
