// Tests for ACL enforcement and for when permission changes take effect.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>

#include "frontend/commands/command_docs.hpp"
#include "frontend/users_fixture.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/commands/encode_request.hpp"

namespace kvcluster::frontend {
namespace {

// The reply arrives after RESET has switched the connection to another user.
TEST_F(FrontendUsers, ScanIsFilteredForOriginalUser) {
  execute({"MSET", "app:1", "x", "other", "x"});
  log_in_with({"+@all", "~app:*"});
  send_bytes("SCAN 0 COUNT 100\r\nRESET\r\n");
  const Submitted scan = only_request();
  reply(scan.id, run(scan.encoded, false));
  const Bytes result = received();
  EXPECT_TRUE(has_substr(result, "app:1")) << result;
  EXPECT_FALSE(has_substr(result, "other")) << result;
  EXPECT_TRUE(result.ends_with("+RESET\r\n"));
}

TEST_F(FrontendUsers, ReauthCancelsForbiddenWatches) {
  set_user("bob", {"on", "nopass", "+@all", "~app:*"});
  execute({"HELLO", "3"});
  execute({"KV.WATCH", "app:"});
  execute({"KV.WATCH", "other"});
  ASSERT_TRUE(parts().listeners.watches.has(1, "other"));
  execute({"AUTH", "bob", ""});
  EXPECT_FALSE(parts().listeners.watches.has(1, "other"));
  EXPECT_TRUE(parts().listeners.watches.has(1, "app:"));
}

TEST_F(FrontendUsers, RevokingMonitorClosesConnection) {
  log_in_with({"+monitor"});
  EXPECT_EQ(execute({"MONITOR"}), "+OK\r\n");
  set_user("bob", {"+ping"});
  EXPECT_FALSE(connection().client().is_closing());
  set_user("bob", {"-monitor"});
  EXPECT_TRUE(connection().client().is_closing());
}

TEST_F(FrontendUsers, EveryCommandChecksCommandPermission) {
  log_in_with({"allkeys"});
  for (const kv::Command* command : all_commands()) {
    if (command->has(kv::Command::kNoAuth)) continue;
    const Bytes reply = call(minimal_invocation(*command));
    EXPECT_TRUE(reply.starts_with(kCommandDenied)) << command->name << ": " << reply;
    EXPECT_TRUE(requests().empty()) << command->name;
  }
}

TEST_F(FrontendUsers, EveryCommandChecksKeyPermission) {
  log_in_with({"allcommands", "~another", "%W~1"});
  const std::array<BytesView, 5> without_keys = {"dbsize", "keys", "kv.hash", "scan", "kv.once"};
  std::size_t count = 0;
  for (const kv::Command* command : all_commands()) {
    const bool accesses_keys =
        command->has(kv::Command::kReadonly | kv::Command::kWrite) || command->layout.first_key > 0;
    if (!accesses_keys || std::ranges::find(without_keys, command->name) != without_keys.end()) {
      continue;
    }
    ++count;
    log_in_with({"allcommands", "~another"});
    EXPECT_TRUE(call(minimal_invocation(*command)).starts_with("-NOPERM ")) << command->name;
    EXPECT_TRUE(requests().empty()) << command->name;
  }
  EXPECT_GT(count, 50U);
}

TEST_F(FrontendUsers, ScriptRunsWithCallerPermissions) {
  log_in_with({"+eval", "+kv.once", "+get", "~app:*"});
  for (const Argv& args : {Argv{"EVAL", "return redis.call('get', 'other')", "0"},
                           {"KV.ONCE", "c", "1", "EVAL", "return redis.call('get', 'b')", "0"}}) {
    send(args);
    const Submitted request = only_request();
    const kv::Reply result = run(request.encoded, true);
    ASSERT_TRUE(result.is_error()) << args[0];
    EXPECT_TRUE(has_substr(std::get<kv::ErrorReply>(result.value).text, "can't access")) << args[0];
    reply(request.id, result);
    std::ignore = received();
  }
}

TEST_F(FrontendUsers, SeparateReadAndWritePermissions) {
  log_in_with({"allcommands", "%R~r*", "%W~w*", "~b*"});
  EXPECT_TRUE(is_allowed({"GET", "r"}));
  EXPECT_FALSE(is_allowed({"GET", "w"}));
  EXPECT_TRUE(is_allowed({"SET", "w", "1"}));
  EXPECT_FALSE(is_allowed({"SET", "w", "1", "get"})) << "SET GET reveals the old value";
  EXPECT_FALSE(is_allowed({"INCR", "w"})) << "INCR reveals the value";
  EXPECT_TRUE(is_allowed({"INCR", "b"}));
  EXPECT_FALSE(is_allowed({"SET", "r", "1"}));
  EXPECT_TRUE(is_allowed({"EXISTS", "w"})) << "EXISTS does not reveal the value";
  EXPECT_FALSE(is_allowed({"MGET", "r", "x"}));
  EXPECT_TRUE(is_allowed({"COPY", "r", "w"}));
  EXPECT_FALSE(is_allowed({"COPY", "w", "r"}));
  EXPECT_FALSE(is_allowed({"RENAME", "r", "w"})) << "RENAME deletes the source key";
  EXPECT_TRUE(is_allowed({"RENAME", "b", "w"}));
  EXPECT_TRUE(is_allowed({"XREAD", "STREAMS", "r", "b", "0", "0"}));
}

TEST_F(FrontendUsers, StoreKeyRequiresWritePermission) {
  log_in_with({"allcommands", "%R~r*", "%W~w*"});
  EXPECT_TRUE(is_allowed({"SORT", "r", "STORE", "w"}));
  EXPECT_FALSE(is_allowed({"SORT", "r", "STORE", "w", "BY", "STORE", "STORE", "r"}));
  EXPECT_TRUE(is_allowed({"GEORADIUSBYMEMBER", "r", "STORE", "1", "m", "STORE", "w"}));
  EXPECT_FALSE(is_allowed({"GEORADIUS", "r", "1", "1", "1", "m", "STORE", "w", "STORE", "r"}));
}

TEST_F(FrontendUsers, SortPatternsRequireFullReadAccess) {
  log_in_with({"allcommands", "~r*", "%W~*"});
  EXPECT_TRUE(call({"SORT", "r", "BY", "r*"}).starts_with("-ERR BY option of SORT denied"));
  EXPECT_TRUE(call({"SORT_RO", "r", "GET", "*"}).starts_with("-ERR GET option of SORT denied"));
  log_in_with({"allcommands", "%R~*"});
  EXPECT_EQ(execute({"SORT", "r", "BY", "r*", "GET", "*"}), "*0\r\n");
}

TEST_F(FrontendUsers, SubcommandPermissions) {
  log_in_with({"+@all", "-@dangerous"});
  EXPECT_TRUE(call({"CLIENT", "ID"}).starts_with(":"));
  EXPECT_TRUE(call({"CLIENT", "KILL", "ID", "5"}).starts_with(kCommandDenied));
  EXPECT_EQ(call({"ACL", "WHOAMI"}), "$3\r\nbob\r\n");
  EXPECT_TRUE(call({"ACL", "SETUSER", "bob", "+@all"}).starts_with(kCommandDenied));
  log_in_with({"+client|getname", "+select|0"});
  EXPECT_EQ(call({"CLIENT", "GETNAME"}), "$-1\r\n");
  EXPECT_TRUE(call({"CLIENT", "ID"}).starts_with(kCommandDenied));
  EXPECT_EQ(call({"SELECT", "0"}), "+OK\r\n");
  EXPECT_TRUE(call({"SELECT", "1"}).starts_with(kCommandDenied));
}

// A subcommand that is missing from the command table could bypass the ACL check.
TEST_F(FrontendUsers, CommandTableListsEverySubcommand) {
  std::size_t count = 0;
  for (const kv::Command* command : all_commands()) {
    std::vector<Bytes> known = kv::subcommands(*command);
    if (known.empty() || command->name == "acl") continue;
    std::erase(known, "help");
    Argv args = {command->name, "nosuch", "1", "1"};
    for (Bytes reply; args.size() > 1 && !has_substr(reply, " subcommands: "); args.pop_back()) {
      reply = call(args);
      if (!has_substr(reply, " subcommands: ")) continue;
      ++count;
      std::ranges::sort(known);
      EXPECT_TRUE(has_substr(reply, fmt::format(" subcommands: {}.", fmt::join(known, ", "))))
          << reply;
    }
  }
  EXPECT_GE(count, 6U);
}

TEST_F(FrontendUsers, ComparingValueRequiresReadAccess) {
  log_in_with({"+@all", "%W~k"});
  EXPECT_TRUE(is_allowed({"DELEX", "k"}));
  EXPECT_FALSE(is_allowed({"DELEX", "k", "IFNE", "guess"}));
  EXPECT_FALSE(is_allowed({"DELIFEQ", "k", "guess"}));
  EXPECT_FALSE(is_allowed({"SET", "k", "v", "IFEQ", "guess"}));
  EXPECT_FALSE(is_allowed({"SET", "k", "v", "IFNE", "guess"}));
  EXPECT_FALSE(is_allowed({"INCREX", "k"}));
}

TEST_F(FrontendUsers, SelectorMustMatchCommandAndKeys) {
  log_in_with({"+get", "~a", "(+set ~b)"});
  EXPECT_TRUE(is_allowed({"GET", "a"}));
  EXPECT_TRUE(is_allowed({"SET", "b", "1"}));
  EXPECT_FALSE(is_allowed({"GET", "b"}));
  EXPECT_FALSE(is_allowed({"SET", "a", "1"}));
}

TEST_F(FrontendUsers, KeyListingsAreFiltered) {
  for (const char* key : {"app:1", "app:2", "other"}) execute({"SET", key, "1"});
  log_in_with({"+@all", "%W~app:*"});
  EXPECT_EQ(execute({"KEYS", "*"}), "*2\r\n$5\r\napp:1\r\n$5\r\napp:2\r\n");
  EXPECT_EQ(execute({"SCAN", "0"}), "*2\r\n$1\r\n0\r\n*2\r\n$5\r\napp:1\r\n$5\r\napp:2\r\n");
  EXPECT_TRUE(call({"KV.ONCE", "c", "1", "KEYS", "*"}).starts_with("-NOPERM "));
  EXPECT_TRUE(call({"FLUSHALL"}).starts_with("-NOPERM "));
  EXPECT_TRUE(call({"RANDOMKEY"}).starts_with("-NOPERM "));
  call({"MULTI"});
  EXPECT_TRUE(call({"KEYS", "*"}).starts_with("-NOPERM "));
  EXPECT_TRUE(call({"EXEC"}).starts_with("-EXECABORT "));
}

TEST_F(FrontendUsers, RangeMustBeCoveredByPattern) {
  log_in_with({"+@all", "%R~app:*", "%R~z\\*[ab]*", "%W~w*"});
  EXPECT_TRUE(is_allowed({"KV.RANGE", "app:", "app;"}));
  EXPECT_TRUE(is_allowed({"KV.RANGE", "app:1", "app:2"}));
  EXPECT_FALSE(is_allowed({"KV.RANGE", "app:", ""}));
  EXPECT_FALSE(is_allowed({"KV.RANGE", "app:", "app;1"}));
  EXPECT_FALSE(is_allowed({"KV.RANGE", "ap", "app:2"}));
  EXPECT_FALSE(is_allowed({"KV.RANGE", "z*a", "z*b"}))
      << "only plain prefix patterns cover a range";
  EXPECT_FALSE(is_allowed({"KV.RANGE", "w", "x"}));
}

TEST_F(FrontendUsers, RevocationCancelsWatch) {
  call({"HELLO", "3"});
  log_in_with({"+@all", "%R~app:*"});
  EXPECT_TRUE(call({"KV.WATCH", ""}).starts_with("-NOPERM "));
  EXPECT_TRUE(execute({"KV.WATCH", "app:1"}).starts_with(":"));
  set_user("bob", {"resetkeys", "%R~app:2*"});
  const Bytes push = received();
  EXPECT_TRUE(push.starts_with(">4\r\n$10\r\nkv.unwatch\r\n$5\r\napp:1\r\n:")) << push;
  EXPECT_TRUE(has_substr(push, "NOPERM ")) << push;
  run(
      [] {
        Bytes set;
        const std::vector<BytesView> args = {"SET", "app:1", "x"};
        EXPECT_TRUE(kv::encode_request(args, {}, set));
        return set;
      }(),
      true);
  std::size_t revisions = 100;
  (void)connection().push_changes(ring, 1U << 16U, revisions, true);
  EXPECT_EQ(received(), "");
}

TEST_F(FrontendUsers, RevocationFailsBlockedRead) {
  log_in_with({"+@all", "~s"});
  EXPECT_EQ(execute({"XREAD", "BLOCK", "0", "STREAMS", "s", "$"}), "");
  EXPECT_TRUE(connection().blocker().active());
  set_user("bob", {"~t"});
  EXPECT_TRUE(connection().blocker().active()) << "the user can still read the key";
  set_user("bob", {"resetkeys"});
  EXPECT_FALSE(connection().blocker().active());
  EXPECT_EQ(received(), kKeyDenied);
}

TEST_F(FrontendUsers, RevocationFailsInFlightBlockingRead) {
  log_in_with({"+@all", "~s"});
  send({"XREAD", "BLOCK", "0", "STREAMS", "s", "$"});
  const Submitted read = only_request();
  set_user("bob", {"resetkeys"});
  reply(read.id, state.read(read.encoded));
  EXPECT_FALSE(connection().blocker().active());
  EXPECT_EQ(received(), kKeyDenied);
}

TEST_F(FrontendUsers, TransactionCheckedAtQueueAndExec) {
  log_in_with({"+@all", "~a"});
  call({"MULTI"});
  EXPECT_EQ(call({"GET", "b"}), kKeyDenied);
  EXPECT_TRUE(call({"EXEC"}).starts_with("-EXECABORT "));
  call({"MULTI"});
  EXPECT_EQ(call({"SET", "a", "1"}), "+QUEUED\r\n");
  set_user("bob", {"-set"});
  EXPECT_TRUE(call({"EXEC"}).starts_with("-EXECABORT Transaction discarded because of: NOPERM "));
  EXPECT_TRUE(requests().empty());
  log_in_with({"+@all", "-exec", "~a"});
  call({"MULTI"});
  EXPECT_TRUE(call({"EXEC"}).starts_with("-EXECABORT Transaction discarded because of: NOPERM "));
  EXPECT_TRUE(call({"DISCARD"}).starts_with("-ERR DISCARD without MULTI"));
}

TEST_F(FrontendUsers, SessionsAreIsolatedPerUser) {
  execute({"SET", "secret", "1"});
  EXPECT_EQ(execute({"KV.ONCE", "client", "1", "GET", "secret"}), "$1\r\n1\r\n");
  log_in_with({"+@all", "~mine"});
  EXPECT_EQ(execute({"KV.ONCE", "client", "1", "GET", "mine"}), "$-1\r\n")
      << "must not return another user's cached reply";
  EXPECT_EQ(execute({"KV.ONCE", "client", "2", "INCR", "mine"}), ":1\r\n");
  EXPECT_EQ(execute({"KV.ONCE", "client", "2", "INCR", "mine"}), ":1\r\n")
      << "the retry should be deduplicated";
  EXPECT_EQ(execute({"KV.ONCE", "client", "3", "GET", "secret"}), kKeyDenied);
}

TEST_F(FrontendUsers, DeletingUserClosesConnection) {
  log_in_with({"+@all", "~*"});
  delete_user("bob");
  EXPECT_TRUE(connection().client().is_closing());
}

TEST_F(FrontendUsers, LogContainsNoPlaintextPassword) {
  call_after_catch_up({"ACL", "SETUSER", "eve", "on", ">secret", "<secret", "#" + Bytes(64, 'a')});
  const Submitted request = only_request();
  EXPECT_EQ(request.mode, Mode::kWrite);
  EXPECT_FALSE(has_substr(request.encoded, "secret"));
  reply(request.id, run(request.encoded, true));
  EXPECT_EQ(received(), "+OK\r\n");
  EXPECT_TRUE(has_substr(execute({"ACL", "LIST"}), "user eve on #aaaa"));
}

TEST_F(FrontendUsers, NodePasswordAuthenticatesDefaultUser) {
  view.node_options.password = "node password";
  set_user("default", {"#" + password_hash("cluster password")});
  EXPECT_TRUE(call({"PING"}).starts_with("-NOAUTH "));
  EXPECT_EQ(execute({"AUTH", "node password"}), "+OK\r\n");
  EXPECT_EQ(execute({"AUTH", "cluster password"}), "+OK\r\n");
  set_user("default", {"off"});
  EXPECT_TRUE(execute({"AUTH", "node password"}).starts_with("-WRONGPASS "));
}

TEST_F(FrontendUsers, UnlockDefaultUserOverridesAcl) {
  view.node_options.password = "node password";
  view.node_options.unlock_default_user = true;
  set_user("default", {"off", "-@all"});
  EXPECT_EQ(execute({"AUTH", "node password"}), "+OK\r\n");
  EXPECT_EQ(execute({"ACL", "SETUSER", "default", "reset", "on", "+@all", "~*"}), "+OK\r\n");
}

TEST_F(FrontendUsers, PatternMatchingHasTimeLimit) {
  std::vector<Bytes> rules = {"+@all"};
  for (int i = 0; i < 100; ++i) rules.push_back("~*ab" + std::to_string(i));
  rules.emplace_back("~a*");
  log_in_with(rules);
  const Bytes key(500, 'a');
  Argv args(10'000, key);
  args[0] = "MGET";
  view.clock_step = std::chrono::seconds(1);
  EXPECT_TRUE(call(args).contains("max-execution-time-ms"));
  view.time += std::exchange(view.clock_step, Duration::zero());
  EXPECT_TRUE(is_allowed({"GET", key}));
}

TEST_F(FrontendUsers, DenialsAreCountedAndLogged) {
  log_in_with({"+get"});
  call({"GET", "k"});
  call({"GET", "k"});
  call({"SET", "k", "1"});
  EXPECT_EQ(counters().keys_denied, 2U);
  EXPECT_EQ(counters().commands_denied, 1U);
  log_in_with({"+acl"});
  const Bytes log = call({"ACL", "LOG"});
  EXPECT_TRUE(log.starts_with("*2\r\n"));
  EXPECT_TRUE(has_substr(log, "$7\r\ncommand\r\n"));
  EXPECT_TRUE(has_substr(log, "$5\r\ncount\r\n:2\r\n$6\r\nreason\r\n$3\r\nkey\r\n"));
  EXPECT_TRUE(has_substr(log, " user=bob "));
  EXPECT_TRUE(has_substr(log, "entry-id\r\n:0\r\n")) << "a repeated denial keeps its ID";
  EXPECT_TRUE(has_substr(log, "entry-id\r\n:1\r\n"));
  EXPECT_TRUE(has_substr(log, "timestamp-created\r\n:" + std::to_string(view.wall())));
  EXPECT_EQ(call({"ACL", "LOG", "RESET"}), "+OK\r\n");
  EXPECT_EQ(call({"ACL", "LOG"}), "*0\r\n");
}

}  // namespace
}  // namespace kvcluster::frontend
