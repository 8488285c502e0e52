// Tests for a node whose users are out of date when it admits a command.
#include <map>
#include <set>

#include "base/random.hpp"
#include "frontend/users_fixture.hpp"
#include "kv/commands/command_syntax.hpp"
#include "kv/commands/command_table.hpp"
#include "kv/rdb/payload.hpp"

namespace kvcluster::frontend {
namespace {

class StaleUsers : public FrontendUsers {
 protected:
  StaleUsers() { view.set_leader(2); }

  // Applies ACL SETUSER without notifying the connection.
  void apply_rules(BytesView name, const std::vector<Bytes>& rules) {
    Bytes encoded;
    kv::encode_acl_setuser(name, rules, encoded);
    ASSERT_EQ(run(encoded, true), kv::Reply::ok());
  }
  // Sends the commands, and applies the rules before their requests take effect.
  Bytes execute_before_change(BytesView commands, BytesView name, const std::vector<Bytes>& rules) {
    send_bytes(commands);
    apply_rules(name, rules);
    return execute_pending();
  }
  Bytes fail_catch_up(const Argv& args) {
    EXPECT_EQ(call(args), "");
    fail(only_request().id, Outcome::kNoLeader);
    resume();
    return received();
  }

  const Bytes refusal =
      "-" + std::get<kv::ErrorReply>(kv::Users::changed_error().value).text + "\r\n";
  const Bytes password_rule = "#" + password_hash("secret");
};

// Appends a value for each required argument. A choice takes its first alternative.
void append_required(std::span<const kv::Argument> arguments, std::vector<Bytes>& words) {
  for (const kv::Argument& argument : arguments) {
    if (argument.optional) continue;
    if (!argument.token.empty()) words.push_back(argument.token);
    if (!argument.arguments.empty()) {
      const std::size_t count = argument.type == "oneof" ? 1 : argument.arguments.size();
      append_required(std::span(argument.arguments).first(count), words);
    } else if (argument.type != "pure-token") {
      const std::map<BytesView, BytesView> values = {{"destination", "2"}, {"max-member", "+"},
                                                     {"min-member", "-"},  {"newkey", "2"},
                                                     {"operation", "AND"}, {"unit", "km"}};
      words.emplace_back(values.contains(argument.name) ? values.at(argument.name) : "1");
    }
  }
}

std::vector<Bytes> valid_invocation(const kv::Command& command) {
  Bytes payload(2, '\0');
  kv::Meter meter;
  kv::rdb::append_footer(payload, meter);
  const std::vector<std::vector<Bytes>> irregular = {{"function", "flush"},
                                                     {"kv.import", "status"},
                                                     {"kv.once", "c", "1", "incr", "1"},
                                                     {"memory", "usage", "1"},
                                                     {"restore", "1", "0", payload},
                                                     {"script", "flush"},
                                                     {"xgroup", "destroy", "1", "1"},
                                                     {"xinfo", "stream", "1"}};
  for (const std::vector<Bytes>& words : irregular) {
    if (words[0] == command.name) return words;
  }
  std::vector<Bytes> words = {Bytes(command.name)};
  append_required(kv::command_arguments(command), words);
  if (command.group == "scripting") words.emplace_back("key");
  return words;
}

TEST_F(StaleUsers, EveryDataCommandFailsAfterRevocation) {
  for (const BytesView user : {"bob", "default"}) {
    for (const kv::Command* command : kv::data_commands()) {
      set_user(user, {"reset", "on", "nopass", "+@all", "~*", "&*"});
      ASSERT_EQ(execute({"AUTH", user, ""}), "+OK\r\n");
      const std::vector<Bytes> words = valid_invocation(*command);
      EXPECT_EQ(call({words.begin(), words.end()}), "") << command->name;
      apply_rules(user, {"-@all"});
      const std::uint64_t writes = state.keyspace().writes();
      EXPECT_EQ(execute_pending(), refusal) << user << " " << command->name;
      EXPECT_EQ(state.keyspace().writes(), writes) << user << " " << command->name;
    }
  }
}

TEST_F(StaleUsers, NoDataCommandFailsAfterGrant) {
  for (const kv::Command* command : kv::data_commands()) {
    log_in_with({"+@all", "-echo", "~*", "&*"});
    const std::vector<Bytes> words = valid_invocation(*command);
    EXPECT_EQ(call({words.begin(), words.end()}), "") << command->name;
    apply_rules("bob", {"+echo"});
    Bytes reply = execute_pending();
    connection().blocker().unblock(kv::Reply::nil());
    reply += execute_pending();
    EXPECT_FALSE(reply.empty() || reply.contains("NOPERM")) << command->name << reply;
  }
}

TEST_F(StaleUsers, GrantsFailNeitherOpenNorSubmittedTransaction) {
  const std::vector<std::vector<Bytes>> grants = {
      {"~b"},
      {"%W~r"},
      {"allkeys"},
      {"&d"},
      {"allchannels"},
      {"+del"},
      {"+client"},
      {"+@admin"},
      {"+@all"},
      {"(+get ~c)"},
      {"#" + password_hash("other")},
      {"nopass"},
      {"reset", "on", password_rule, "+@all", "-del", "~b", "~r", "~a", "&c"}};
  for (const std::vector<Bytes>& grant : grants) {
    log_in_with({"+@all", "-del", "-@admin", "+client|kill", "~a", "%R~r", "&c"});
    Bytes replies =
        execute_before_change("MULTI\r\nSET a 1\r\nEXEC\r\nMULTI\r\nSET a 1\r\n", "bob", grant);
    replies += execute({"EXEC"});
    EXPECT_EQ(replies, "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n")
        << grant[0];
  }
}

TEST_F(StaleUsers, AddedPasswordKeepsUnconfirmedLogin) {
  apply_rules("default", {password_rule});
  const Index revision = state.users()->at("default").revision();
  apply_rules("default", {"#" + password_hash("other")});
  EXPECT_EQ(state.users()->at("default").revision(), revision);
  apply_rules("default", {"!" + password_hash("secret")});
  EXPECT_GT(state.users()->at("default").revision(), revision);
}

TEST_F(StaleUsers, GrantRefusesRequestsAtFirstLevel) {
  state.set_level(kFirstLevel);
  log_in_with({"+@all", "~a"});
  EXPECT_EQ(execute_before_change("INCR a\r\n", "bob", {"~b"}), refusal);
  EXPECT_EQ(execute({"INCR", "a"}), ":1\r\n");
}

TEST_F(StaleUsers, GrantsAreRecognizedAndRevocationsAreNeverMissed) {
  const Argv grants = {"+@all", "+@read", "+@write", "+get", "+set", "+get|a",    "+publish", "~a",
                       "%R~b",  "%W~b",   "~*",      "&a",   "&*",   "(+get ~a)", "(+set ~b)"};
  const Argv others = {"-@all",  "-@read",    "-@string",      "-get",           "-set",
                       "-get|a", "resetkeys", "resetchannels", "clearselectors", "reset"};
  const std::vector<Argv> attempts = {
      {"get", "a"},      {"get", "b"},          {"get", "c"},         {"set", "a", "1"},
      {"set", "b", "1"}, {"publish", "a", "1"}, {"publish", "b", "1"}};
  const kv::Command* const commands[] = {kv::find_data_command("get"), kv::find_data_command("set"),
                                         kv::find_data_command("publish")};
  Random random(1);
  kv::Meter meter;
  kv::User user = kv::default_user();
  for (int i = 0; i < 20'000; ++i) {
    const kv::User old = user;
    bool only_grants = true;
    for (std::uint64_t count = random.between(1, 4); count > 0; --count) {
      const Argv& rules = random.chance(2, 3) ? grants : others;
      only_grants = only_grants && &rules == &grants;
      std::ignore = kv::apply_rule(rules[random.below(rules.size())], user);
    }
    SCOPED_TRACE(kv::describe(old) + " -> " + kv::describe(user));
    if (!kv::keeps_permissions(old, user)) {
      ASSERT_FALSE(only_grants);
      continue;
    }
    const kv::UserPermissions before(old.selectors, commands);
    const kv::UserPermissions after(user.selectors, commands);
    for (const Argv& args : attempts) {
      const kv::Command& command = *kv::find_data_command(args[0]);
      ASSERT_TRUE(before.check(command, args, meter) || !after.check(command, args, meter));
    }
  }
}

// A new local command must either fail here, or be listed as one that uses the node's own users.
TEST_F(StaleUsers, EveryLocalCommandFailsAfterRevocationOrIsListed) {
  const std::set<BytesView> uses_own_users = {
      "asking",       "client",     "cluster",     "command",      "discard",  "echo",
      "exec",         "hello",      "info",        "kv.minindex",  "kv.nodes", "kv.status",
      "kv.phase",     "kv.unwatch", "kv.why",      "lastsave",     "latency",  "module",
      "multi",        "ping",       "pubsub",      "punsubscribe", "quit",     "readonly",
      "readwrite",    "reset",      "role",        "select",       "sentinel", "slowlog",
      "sunsubscribe", "time",       "unsubscribe", "unwatch",      "wait",     "waitaof",
      "psync",        "replconf",   "kv.hello"};
  const std::vector<Argv> with_subcommands = {{"acl", "setuser", "bob", "+@all"},
                                              {"acl", "deluser", "eve"},
                                              {"acl", "dryrun", "bob", "get", "k"},
                                              {"acl", "getuser", "bob"},
                                              {"acl", "list"},
                                              {"acl", "users"},
                                              {"config", "set", "session-timeout", "100"},
                                              {"kv.backup", "begin"},
                                              {"kv.backup", "log", "1"},
                                              {"kv.backup", "stored"},
                                              {"kv.member", "move", "3", "host:1"},
                                              {"kv.member", "remove", "3"},
                                              {"kv.upgrade", "finish"}};
  std::vector<Argv> commands = with_subcommands;
  for (const LocalCommand& command : local_commands()) {
    const auto is_this = [&](const Argv& args) { return args[0] == command.name; };
    if (command.name == "auth" || uses_own_users.contains(command.name) ||
        std::ranges::any_of(with_subcommands, is_this)) {
      continue;
    }
    commands.push_back(minimal_invocation(command));
  }
  call({"HELLO", "3"});
  for (const Argv& args : commands) {
    log_in_with({"+@all", "~*", "&*"});
    EXPECT_EQ(call(args), "") << args[0];
    apply_rules("bob", {"-@all"});
    EXPECT_TRUE(execute_pending().starts_with("-NOPERM ")) << args[0];
    EXPECT_EQ(state.users()->at("bob").selectors.at(0).commands, std::vector<Bytes>{"-@all"});
  }
  EXPECT_FALSE(view.stop_requested);
}

TEST_F(StaleUsers, RevocationRefusesOnlyRequestsInFlight) {
  log_in_with({"+@all", "~*"});
  send_bytes("APPEND a 1\r\nAPPEND b 1\r\n");
  set_user("bob", {"resetkeys", "~a"});
  send_bytes("APPEND a 3\r\nGET a\r\n");
  EXPECT_EQ(execute_pending(), refusal + refusal + ":1\r\n$1\r\n3\r\n");
}

TEST_F(StaleUsers, UnrelatedChangesRefuseNothing) {
  log_in_with({"+@all", "~*"});
  const Bytes transaction = "MULTI\r\nSET k v\r\nEXEC\r\n";
  EXPECT_TRUE(execute_before_change(transaction, "eve", {"on"}).ends_with("*1\r\n+OK\r\n"));
  EXPECT_TRUE(execute_before_change(transaction, "bob", {"reset", password_rule, "+@all", "~*"})
                  .ends_with("*1\r\n+OK\r\n"));
}

TEST_F(StaleUsers, TransactionIsRefusedAsAWhole) {
  for (const BytesView body : {"GET k", "SET k v", "EVAL \"return redis.call('set','k',1)\" 0"}) {
    log_in_with({"+@all", "~*"});
    const Bytes replies =
        execute_before_change("MULTI\r\n" + Bytes(body) + "\r\nEXEC\r\n", "bob", {"resetkeys"});
    EXPECT_TRUE(replies.starts_with("+OK\r\n+QUEUED\r\n-NOPERM ")) << replies;
    EXPECT_EQ(state.key_count(), 0U);
  }
}

TEST_F(StaleUsers, ScriptOfDefaultUserRunsWithNewPermissions) {
  const Bytes reply = execute_before_change("EVAL \"return redis.call('set','k',1)\" 0\r\n",
                                            "default", {"resetkeys"});
  EXPECT_EQ(reply, refusal);
  EXPECT_TRUE(has_substr(execute({"EVAL", "return redis.call('set','k',1)", "0"}), "can't access"));
}

TEST_F(StaleUsers, ScriptCannotForgeRefusal) {
  const Bytes text = std::get<kv::ErrorReply>(kv::Users::changed_error().value).text;
  EXPECT_EQ(execute({"EVAL", "redis.call('incr','n') return {err=ARGV[1]}", "0", text}),
            "-" + text + "\r\n");
  EXPECT_EQ(execute({"GET", "n"}), "$1\r\n1\r\n");
}

TEST_F(StaleUsers, SessionNeitherSavesRefusalNorRevealsReply) {
  log_in_with({"+@all", "~*"});
  EXPECT_EQ(execute_before_change("KV.ONCE c 1 INCR n\r\n", "bob", {"-del"}), refusal);
  EXPECT_EQ(execute({"KV.ONCE", "c", "1", "INCR", "n"}), ":1\r\n");
  EXPECT_EQ(execute_before_change("KV.ONCE c 1 INCR n\r\n", "bob", {"resetkeys"}), refusal);
}

TEST_F(StaleUsers, KeyListingIsFilteredWithNewPatterns) {
  execute({"MSET", "a", "1", "b", "1"});
  EXPECT_EQ(execute_before_change("KEYS *\r\n", "default", {"resetkeys", "~a"}), refusal);
  EXPECT_EQ(execute({"KEYS", "*"}), "*1\r\n$1\r\na\r\n");
  EXPECT_EQ(execute_before_change("KEYS b\r\n", "default", {"~b"}), "*1\r\n$1\r\nb\r\n");
}

TEST_F(StaleUsers, BlockingPopThatIsStillAllowedContinues) {
  log_in_with({"+@all", "~q"});
  EXPECT_EQ(execute_before_change("RPUSH q x\r\nBLPOP q 0\r\n", "bob", {"~r"}), ":1\r\n");
  set_user("bob", {"-del"});
  EXPECT_TRUE(connection().blocker().wake());
  apply_rules("bob", {"~s"});
  EXPECT_EQ(execute_pending(), "*2\r\n$1\r\nq\r\n$1\r\nx\r\n");
}

TEST_F(StaleUsers, BlockedCommandOfADeletedUserIsDenied) {
  log_in_with({"+@all", "~*"});
  EXPECT_EQ(execute({"BLPOP", "q", "0"}), "");
  delete_user("bob");
  const Bytes reply = execute_pending();
  EXPECT_TRUE(reply.starts_with("-NOPERM ")) << reply;
}

// A repair discards the users too. A Redis client receives TRYAGAIN as LOADING.
TEST_F(StaleUsers, BlockedCommandMayBeRetriedIfARepairRemovesItsUser) {
  log_in_with({"+@all", "~*"});
  EXPECT_EQ(execute({"BLPOP", "q", "0"}), "");
  view.node_status.phase = node::Phase::kRepairing;
  delete_user("bob");
  EXPECT_EQ(execute_pending(), "-LOADING this node is being repaired. Use another node.\r\n");
}

TEST_F(StaleUsers, RefusedCommandDoesNotRunAsNextUser) {
  log_in_with({"+@all", "~*"});
  const Bytes replies = execute_before_change("SET k v\r\nRESET\r\n", "bob", {"-set"});
  EXPECT_TRUE(replies.starts_with("-NOPERM ")) << replies;
  EXPECT_EQ(state.key_count(), 0U);
}

TEST_F(StaleUsers, RecreatedUserIsAnotherUser) {
  log_in_with({"+@all", "~*"});
  send({"SET", "k", "v"});
  Bytes deletion;
  kv::encode_acl_deluser(std::vector<BytesView>{"bob"}, deletion);
  run(deletion, true);
  apply_rules("bob", {"on", "nopass", "+@all", "~*"});
  EXPECT_TRUE(execute_pending().starts_with("-NOPERM "));
  EXPECT_TRUE(connection().client().is_closing());
  EXPECT_EQ(state.key_count(), 0U);
}

TEST_F(StaleUsers, RevokedChannelCannotBeSubscribedInAnyMode) {
  using enum settings::FollowerMode;
  for (const settings::FollowerMode mode : {kProxy, kReject}) {
    view.node_options.follower_mode = mode;
    log_in_with({"+@all", "&*"});
    EXPECT_TRUE(
        execute_before_change("SUBSCRIBE c\r\n", "bob", {"resetchannels"}).starts_with("-NOPERM "));
  }
}

TEST_F(StaleUsers, LoginUsesCurrentCredentialsEvenOnLeader) {
  view.set_leader(1);
  for (const BytesView login : {"AUTH bob secret\r\n", "HELLO 2 AUTH bob secret\r\n"}) {
    for (const char* revocation : {"off", "resetpass"}) {
      set_user("bob", {"on", password_rule});
      EXPECT_TRUE(execute_before_change(login, "bob", {revocation}).starts_with("-WRONGPASS "));
      connection().on_pause_end();
    }
  }
  EXPECT_EQ(execute_before_change("AUTH eve x\r\n", "eve", {"on", "nopass"}), "+OK\r\n");
}

TEST_F(StaleUsers, LoginFailsOnNodeThatLagsBehindItsLeader) {
  choose_node();
  EXPECT_TRUE(fail_catch_up({"AUTH", "default", "x"}).starts_with("-LOADING "));
}

TEST_F(StaleUsers, LoginThatCannotCatchUpClosesARedisClient) {
  EXPECT_EQ(fail_catch_up({"AUTH", "default", "x"}), "");
  EXPECT_TRUE(connection().client().is_closing());
}

TEST_F(StaleUsers, LoginOfARedisClientWaitsThroughAnOutageAndThenCloses) {
  apply_rules("bob", {"on", password_rule, "+@all", "~*"});
  view.set_leader(0);
  EXPECT_EQ(fail_catch_up({"AUTH", "bob", "secret"}), "");
  EXPECT_TRUE(connection().waits_through_outage());
  EXPECT_FALSE(connection().client().is_closing());
  fail(only_request().id, Outcome::kNoLeader);
  resume();
  EXPECT_EQ(received(), "");
  EXPECT_TRUE(connection().client().is_closing());
}

TEST_F(StaleUsers, NodeWithoutLeaderWaitsOnceAndThenAcceptsOnlyItsOwnPassword) {
  view.node_options.password = "own";
  apply_rules("bob", {"on", password_rule, "+@all", "~*"});
  apply_rules("default", {password_rule});
  view.set_leader(0);
  EXPECT_EQ(call({"KV.HELLO"}), "+OK\r\n");
  EXPECT_TRUE(fail_catch_up({"AUTH", "bob", "secret"}).starts_with("-CLUSTERDOWN no leader"));
  EXPECT_TRUE(
      call({"HELLO", "2", "AUTH", "default", "secret"}).starts_with("-CLUSTERDOWN no leader"));
  EXPECT_TRUE(call({"PING"}).starts_with("-NOAUTH "));
  EXPECT_EQ(call({"AUTH", "own"}), "+OK\r\n");
  EXPECT_EQ(call({"PING"}), "+PONG\r\n");
  view.set_leader(2);
  EXPECT_TRUE(execute_before_change("GET k\r\n", "default", {"off"}).starts_with("-NO"));
  EXPECT_FALSE(connection().client().authenticated);
}

TEST_F(StaleUsers, FollowerCatchesUpBeforeItDeniesCommand) {
  apply_rules("default", {"resetkeys"});
  EXPECT_EQ(execute_before_change("SET k v\r\n", "default", {"~k"}), "+OK\r\n");
  EXPECT_TRUE(execute_before_change("SET other v\r\n", "bob", {"on"}).starts_with("-NOPERM "));
  EXPECT_EQ(counters().keys_denied, 1U);
}

TEST_F(StaleUsers, PasswordOfNodeCannotBeReset) {
  view.node_options.password = "own";
  send({"AUTH", "own"});
  EXPECT_EQ(execute_pending(), "+OK\r\n");
  send({"ACL", "SETUSER", "default", "resetpass", ">new"});
  EXPECT_TRUE(execute_pending().contains("--requirepass-file would stay valid"));
}

TEST_F(StaleUsers, BootstrappingNodeAuthenticatesLocally) {
  view.node_options.password = "secret";
  view.node_status.phase = node::Phase::kBootstrapping;
  EXPECT_EQ(call({"AUTH", "secret"}), "+OK\r\n");
  EXPECT_EQ(call({"SELECT", "0"}), "+OK\r\n");
  EXPECT_TRUE(call({"GET", "k"}).starts_with("-LOADING "));
  EXPECT_TRUE(requests().empty());
}

// The cluster may have a user or a password that this node has not received.
TEST_F(StaleUsers, NodeThatCannotCatchUpCallsNoPasswordWrong) {
  EXPECT_EQ(call({"KV.HELLO"}), "+OK\r\n");
  view.set_leader(0);
  EXPECT_TRUE(fail_catch_up({"AUTH", "secret"}).starts_with("-LOADING "));
  for (const auto phase :
       {node::Phase::kServing, node::Phase::kBootstrapping, node::Phase::kRepairing}) {
    view.node_status.phase = phase;
    view.set_leader(phase == node::Phase::kServing ? 0 : 2);
    for (const Argv& login : {Argv{"AUTH", "bob", "x"}, Argv{"HELLO", "3", "AUTH", "bob", "x"}}) {
      const Bytes error = call(login);
      EXPECT_TRUE(error.starts_with("-LOADING this node cannot check the user")) << error;
      EXPECT_TRUE(connection().client().is_paused()) << "guessing stays slow";
      connection().on_pause_end();
    }
  }
  EXPECT_EQ(counters().auth_failures, 0U);
}

TEST_F(StaleUsers, UnknownLoginOfARedisClientWaitsThroughAnOutage) {
  for (const bool exists : {false, true}) {
    view.set_leader(0);
    EXPECT_EQ(call({"AUTH", "bob", "secret"}), "");
    if (!connection().waits_through_outage()) {  // only the first login waits for an election
      fail(only_request().id, Outcome::kNoLeader);
      resume();
    }
    EXPECT_TRUE(connection().waits_through_outage());
    EXPECT_TRUE(connection().client().is_paused()) << "guessing stays slow";
    if (exists) apply_rules("bob", {"on", password_rule});
    view.set_leader(2);
    connection().on_pause_end();
    const Bytes reply = execute_pending();
    EXPECT_TRUE(reply.starts_with(exists ? "+OK" : "-WRONGPASS ")) << reply;
    connection().on_pause_end();
  }
  EXPECT_EQ(counters().auth_failures, 1U);
}

TEST_F(StaleUsers, AnonymousLoginEndsIfPasswordWasSetBeforeItsFirstRequest) {
  const Bytes replies = execute_before_change("SET k v\r\n", "default", {password_rule});
  EXPECT_TRUE(replies.starts_with("-NOPERM ")) << replies;
  EXPECT_EQ(state.key_count(), 0U);
  EXPECT_TRUE(call({"GET", "k"}).starts_with("-NOAUTH "));
  EXPECT_EQ(execute({"AUTH", "secret"}), "+OK\r\n");
}

TEST_F(StaleUsers, LocalReadDoesNotConfirmLogin) {
  call({"READONLY"});
  EXPECT_EQ(execute({"GET", "k"}), "$-1\r\n");
  call({"KV.MININDEX", "2"});
  EXPECT_TRUE(
      execute_before_change("GET k\r\n", "default", {password_rule}).starts_with("-NOPERM "));
}

TEST_F(StaleUsers, ConfirmedLoginSurvivesNewPasswordAsInRedis) {
  send_bytes("INCR n\r\nINCR n\r\n");
  const std::vector<Submitted> admitted = requests();
  const kv::Reply first = run(admitted.at(0).submitted, true);
  apply_rules("default", {password_rule});
  reply(admitted.at(0).id, first);
  run_and_reply(admitted.at(1));
  EXPECT_EQ(execute_pending(), ":1\r\n" + refusal);
  EXPECT_EQ(execute({"INCR", "n"}), ":2\r\n");
}

}  // namespace
}  // namespace kvcluster::frontend
