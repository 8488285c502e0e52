// The subcommands of ACL, and denials in transactions and sessions.
#include "frontend/dialog_fixture.hpp"

namespace kvcluster::frontend {
namespace {

using AclCommands = DialogTest;

TEST_F(AclCommands, DescribeUsers) {
  expect(
      {{"ACL SETUSER u >abc +@read ~a (+set ~b &c)", "OK"},
       {"ACL USERS", "[default u]"},
       {"ACL GETUSER nobody", "nil"},
       {"ACL GETUSER default", "[flags [on nopass] passwords [] ... selectors []]"},
       {"ACL GETUSER u", "[flags [off] passwords [ba7816bf...] commands -@all +@read keys ~a ..."},
       {"ACL GETUSER u", "... selectors [[commands -@all +set keys ~b channels &c]]]"}});
}

TEST_F(AclCommands, RulesMustNameKnownCommands) {
  constexpr BytesView kUnknown = "-ERR ...: Unknown command or category name in ACL";
  expect({{"ACL SETUSER u +@nosuch", kUnknown},
          {"ACL SETUSER u +nosuch", kUnknown},
          {"ACL SETUSER u (~a +nosuch)", kUnknown},
          {"ACL SETUSER u +client|nosuch", kUnknown},
          {"ACL SETUSER u -select|0", kUnknown},
          {"ACL SETUSER u -get|", kUnknown},
          {"ACL SETUSER u +get|", "-ERR ...: Syntax error"},
          {"ACL SETUSER u x", "-ERR ...: Syntax error"},
          {"ACL SETUSER u +config|get|x", "-ERR ... first-arg of a subcommand is not supported"},
          {"ACL SETUSER u (+get", "-ERR Unmatched parenthesis ..."},
          {"ACL SETUSER 'a b'", "-ERR Usernames can't contain spaces or null characters"},
          {"ACL USERS", "[default]"},
          {"ACL SETUSER u +client|ID +select|0", "OK"}});
}

TEST_F(AclCommands, RulesMayNameWhatOnlyRedisHas) {
  expect({{"ACL SETUSER u +@all -DEBUG +debug|sleep -@array -json.set (-config|rewrite)", "OK"},
          {"ACL SETUSER u -command|count", "OK"},
          {"ACL DRYRUN u COMMAND COUNT", "... no permissions ..."},
          {"ACL DRYRUN u COMMAND LIST", "OK"}});
  for (const char* rule : {"-debg", "-@arra", "+hotkeys|gte", "+command|cont", "-jsn.set"})
    expect(Bytes("ACL SETUSER u ") + rule, "-ERR ...: Unknown command or category name in ACL");
}

TEST_F(AclCommands, SentinelFailoverNeedsThePermissionToTransfer) {
  for (const char* rules :
       {"+sentinel", "+@all -kv.transfer", "+@all -@admin", "+@all -sentinel"}) {
    expect(Bytes("ACL SETUSER u reset ") + rules, "OK");
    expect("ACL DRYRUN u SENTINEL FAILOVER m", "... run the 'sentinel|failover' command");
  }
  for (const char* rules : {"+sentinel +kv.transfer", "+sentinel|failover", "+@admin"}) {
    expect(Bytes("ACL SETUSER u reset ") + rules, "OK");
    expect("ACL DRYRUN u SENTINEL FAILOVER m", "OK");
  }
}

TEST_F(AclCommands, DeeplyNestedSelectorIsASyntaxError) {
  const Bytes rule = Bytes(400'000, '(') + Bytes(400'000, ')');
  EXPECT_TRUE(execute({"ACL", "SETUSER", "u", rule}).ends_with("Syntax error\r\n"));
}

TEST_F(AclCommands, OversizedUserIsNotLogged) {
  const Bytes rule(kv::Users::kMaxBytes, '~');
  EXPECT_TRUE(call_after_catch_up({"ACL", "SETUSER", "u", rule}).starts_with("-ERR "));
  EXPECT_TRUE(requests().empty());
}

TEST_F(AclCommands, DeluserKeepsDefaultAndIgnoresInvalidNames) {
  expect({{"ACL DELUSER u default", "-ERR The 'default' user cannot be removed"},
          {"ACL DELUSER 'a b'", ":0"}});
}

TEST_F(AclCommands, PasswordOfTheNodeCannotBeRemoved) {
  expect("ACL SETUSER default resetpass nopass", "OK");
  view.node_options.password = "abc";
  parts().access.passwords_changed({});
  expect({{"AUTH abc", "OK"},
          {"ACL SETUSER default nopass", "-ERR ... would still require the password ..."},
          {"ACL SETUSER default on", "OK"},
          {"ACL SETUSER default >abc", "OK"}});
  EXPECT_EQ(parts().access.find("default")->passwords.size(), 1U);
}

TEST_F(AclCommands, PasswordCanChangeBeforeUsersAreLoaded) {
  AccessControl access(view.node_options, /*commands=*/{});
  view.node_options.password = "new";
  access.passwords_changed({});
  access.refresh(&state);
  EXPECT_TRUE(access.check_password("default", "new"));
  EXPECT_FALSE(access.check_password("default", "old"));
}

TEST_F(AclCommands, CatListsCategoriesOrTheirCommands) {
  expect({{"ACL CAT", "[keyspace read write ...]"},
          {"ACL CAT Transaction", "[discard exec multi unwatch watch]"},
          {"ACL CAT admin", "... client|kill ..."},
          {"ACL CAT nosuch", "-ERR Unknown category 'nosuch'"},
          {"ACL CAT read write", kArityReply}});
}

TEST_F(AclCommands, DryrunNamesTheMissingPermission) {
  expect({{"ACL SETUSER u +@all -set ~a", "OK"},
          {"ACL DRYRUN u GET a", "OK"},
          {"ACL DRYRUN default SET b 1", "OK"},
          {"ACL DRYRUN u SET a 1", "... has no permissions to run the 'set' command"},
          {"ACL DRYRUN u GET b", "... has no permissions to access the 'b' key"},
          {"ACL DRYRUN u PUBLISH c m", "... has no permissions to access the 'c' channel"},
          {"ACL DRYRUN u SORT a BY w*", "BY option of SORT denied ..."},
          {"ACL DRYRUN u KV.ONCE c 1 KEYS *", "... all keys that 'keys' may reach"},
          {"ACL DRYRUN u KV.ONCE c 1", kArityReply},
          {"ACL DRYRUN u GET", kArityReply},
          {"ACL DRYRUN u NOSUCH", "-ERR Command 'NOSUCH' not found"},
          {"ACL DRYRUN nobody GET a", "-ERR User 'nobody' not found"}});
}

TEST_F(AclCommands, GenpassRoundsUpToHexadecimalDigits) {
  EXPECT_TRUE(call({"ACL", "GENPASS"}).starts_with("$64\r\n"));
  EXPECT_TRUE(call({"ACL", "GENPASS", "9"}).starts_with("$3\r\n"));
  EXPECT_TRUE(call({"ACL", "GENPASS", "4096"}).starts_with("$1024\r\n"));
  EXPECT_NE(call({"ACL", "GENPASS"}), call({"ACL", "GENPASS"}));
  expect({{"ACL GENPASS 0", "-ERR ... a positive number up to 4096"},
          {"ACL GENPASS 4097", "-ERR ... a positive number up to 4096"},
          {"ACL GENPASS x", kNotIntegerReply},
          {"ACL GENPASS 8 8", kArityReply}});
}

TEST_F(AclCommands, LogMergesDenialsOnlyWithinAMinute) {
  log_in_with({"+acl"});
  expect("GET a", "-NOPERM ...");
  view.time += std::chrono::seconds(61);
  expect({{"GET a", "-NOPERM ..."},
          {"ACL LOG 2", "[[count :1 ...] [count :1 ...]]"},
          {"ACL LOG 0", "[]"},
          {"ACL LOG -1", "[]"},
          {"ACL LOG x", kNotIntegerReply},
          {"ACL LOG 1 1", kArityReply}});
}

TEST_F(AclCommands, DeniedExecDiscardsTheTransaction) {
  log_in_with({"+@all", "-exec", "-get"});
  for (const BytesView exec : {"EXEC", "KV.ONCE c 1 EXEC"}) {
    expect({{"MULTI", "OK"},
            {"GET a", "-NOPERM ..."},
            {exec, "-EXECABORT Transaction discarded because of: NOPERM ..."},
            {"ACL LOG 1", "... context multi object exec ..."}});
  }
}

TEST_F(AclCommands, MalformedSessionCommandIsAnErrorRatherThanADenial) {
  log_in_with({"+@all", "-set"});
  expect({{"KV.ONCE c 1", kArityReply},
          {"KV.ONCE c 1 SET", kArityReply},
          {"KV.ONCE c 1 KV.ONCE c 2 SET a 1", "-NOSESSION ..."}});
}

TEST_F(AclCommands, UserWithAllKeysCanListThemInATransaction) {
  log_in_with({"+@all", "-get", "~*"});
  expect({{"SET a 1", "OK"}, {"MULTI", "OK"}, {"KEYS *", "QUEUED"}, {"EXEC", "[[a]]"}});
}

TEST_F(AclCommands, KeyListingSeesThatTheDefaultUserBecameUnrestricted) {
  expect({{"SET a 1", "OK"}, {"ACL SETUSER default resetkeys", "OK"}, {"KEYS *", "[]"}});
  start("KEYS *");
  const Submitted listing = only_request();
  set_user("default", {"allkeys"});
  run_and_reply(listing);
  EXPECT_EQ(finish(), "[a]");
}

TEST_F(AclCommands, CatchUpResumesIfALeaderAppearsJustAfterTheWait) {
  view.set_leader(0);
  start("ACL USERS");
  fail(only_request().id, Outcome::kNoLeader);
  view.set_leader(2);
  EXPECT_EQ(finish(), "[default]");
}

}  // namespace
}  // namespace kvcluster::frontend
