#include <gmock/gmock.h>

#include "frontend/clients_fixture.hpp"
#include "frontend/commands/acl_rules.hpp"
#include "kv/machine/dry_run.hpp"

namespace kvcluster::frontend {
namespace {

class UsersFileTest : public ClientsTest {
 protected:
  static constexpr const char* kAnn = "user ann on >a ~* +@all\n";
  static constexpr const char* kAnnAndBob = "user ann on >a ~* +@all\nuser bob on >b (~b +get)\n";

  void prepare(std::uint64_t node, const std::string& text) {
    replace_node();
    options.id = NodeId(node);
    clients.set_users_file({.node = options.id, .users = parse_users_file(text).value()});
    clients.passwords().open({}, [](const PasswordHashes&) {});
  }
  void start(std::uint64_t node, const std::string& text) {
    prepare(node, text);
    run();
    EXPECT_TRUE(clients.access().is_settled());
  }
  [[nodiscard]] bool has(const char* user) const { return state.users()->contains(user); }
};

TEST_F(UsersFileTest, OnlyChangedLinesAreApplied) {
  start(1, kAnnAndBob);
  EXPECT_EQ(call("ACL USERS;AUTH bob b;GET b"), "[ann bob default] OK nil");
  call("ACL DELUSER bob;ACL SETUSER ann >extra;ACL SETUSER other");
  const Index before = state.applied();
  start(1, std::string("# reordered\r\nuser bob (+get ~b) on >b\r\n\r\n") + kAnn);
  EXPECT_EQ(state.applied(), before);
  start(1, std::string(kAnnAndBob) + "user cy");
  EXPECT_EQ(call("ACL USERS;AUTH ann extra"), "[ann cy default other] OK");
  start(1, "user ann on >new");
  EXPECT_EQ(call("ACL USERS"), "[ann default other]");
  EXPECT_EQ(state.users()->at("ann").passwords, std::vector{password_hash("new")});
}

TEST_F(UsersFileTest, LateOrNewMemberDoesNotReviveAUser) {
  for (const std::uint64_t node : {1U, 2U, 3U}) start(node, kAnn);
  start(1, kAnnAndBob);
  call("ACL DELUSER bob");
  start(2, kAnnAndBob);
  EXPECT_FALSE(has("bob"));
  start(1, kAnn);
  start(3, kAnnAndBob);
  start(4, kAnnAndBob);
  EXPECT_FALSE(has("bob"));
}

TEST_F(UsersFileTest, EarlierLineCanReturnAndALateMemberDoesNotDeleteIt) {
  start(1, kAnnAndBob);
  start(2, kAnnAndBob);
  start(1, kAnn);
  EXPECT_FALSE(has("bob"));
  start(1, kAnnAndBob);
  start(2, kAnn);
  EXPECT_TRUE(has("bob"));
}

TEST_F(UsersFileTest, DelayedWriteHasNoEffect) {
  start(1, "user cy");
  const UsersFile slow{.node = NodeId(2), .users = parse_users_file(kAnn).value()};
  const Bytes request = slow.encode_changes(*state.users());
  start(1, kAnn);
  call("ACL DELUSER ann");
  state.apply({state.applied().next(), Term(1)}, kv::prepare_entry(state, 0, request));
  EXPECT_FALSE(has("ann"));
}

TEST_F(UsersFileTest, ClientsWaitForTheChanges) {
  start(1, kAnnAndBob);
  prepare(1, std::string(kAnn) + "user default on >d ~* +@all");
  holds_requests = true;
  TestClient& anonymous = connect();
  TestClient& ann = connect();
  TestClient& bob = connect();
  EXPECT_THAT(call(anonymous, "GET k"), ::testing::StartsWith("-NOAUTH"));
  EXPECT_EQ(call(ann, "AUTH ann a") + call(bob, "AUTH bob b"), "");
  release();
  advance(std::chrono::milliseconds(10));
  EXPECT_EQ(replies(ann), "OK");
  EXPECT_THAT(replies(bob), ::testing::StartsWith("-WRONGPASS"));
}

TEST_F(UsersFileTest, StaleLineDoesNotOpenTheDefaultUser) {
  const char* const open = "user default on nopass ~* +get";
  start(1, open);
  start(1, "user default on >d ~* +@all");
  view.set_leader(0);
  prepare(2, open);
  TestClient& client = connect();
  holds_requests = true;
  EXPECT_EQ(call(client, "KV.HELLO;GET k"), "OK");
  complete(Outcome::kNoLeader);
  EXPECT_THAT(replies(client), ::testing::StartsWith("-LOADING"));
  view.set_leader(1);
  EXPECT_EQ(call(client, "GET k"), "");
  release();
  advance(std::chrono::milliseconds(10));
  EXPECT_THAT(replies(client), ::testing::StartsWith("-NOAUTH"));
}

TEST_F(UsersFileTest, OnlyALineOpensTheDefaultUser) {
  start(1, "user default off");
  start(1, "");
  EXPECT_FALSE(clients.access().allows_anonymous());
  start(1, "user default on nopass ~* &* +@all");
  EXPECT_TRUE(clients.access().allows_anonymous());
}

TEST_F(UsersFileTest, LineOfConfigRewriteChangesNothing) {
  call("ACL SETUSER default -flushall");
  const Index before = state.applied();
  start(1, "user default on nopass sanitize-payload ~* &* +@all");
  options.password = "x";
  start(1, "user default on nopass sanitize-payload ~* &* +@all");
  start(1, "user default on sanitize-payload >x ~* &* +@all");
  EXPECT_EQ(state.applied(), before);
}

TEST_F(UsersFileTest, PasswordThatMovesToTheFileIsNotRetired) {
  const char* const line = "user default on >x ~* +@all";
  start(1, line);
  prepare(2, line);
  clients.passwords().open(PasswordHashes{password_hash("x")}, [](const PasswordHashes&) {});
  run();
  EXPECT_EQ(call("AUTH x"), "OK");
}

TEST_F(UsersFileTest, ClosingTheDefaultUserIsAFirstPassword) {
  start(1, kAnn);
  call("ACL SETUSER dev on nopass");
  prepare(1, std::string(kAnn) + "user default off");
  clients.passwords().open({}, [](const PasswordHashes&) {}, /*was_open=*/true);
  run();
  EXPECT_FALSE(state.users()->at("dev").enabled);
  EXPECT_EQ(call("AUTH ann a"), "OK");
}

TEST_F(UsersFileTest, NobodyLogsInAsTheHistory) {
  start(1, kAnn);
  EXPECT_THAT(call("ACL SETUSER kv.users-file on nopass;AUTH kv.users-file x"),
              ::testing::StartsWith("OK -WRONGPASS"));
}

TEST(UsersFileText, ErrorsNameThePlaceButNoPassword) {
  const auto error = [](const char* text) { return parse_users_file(text).error().context; };
  EXPECT_EQ(error("\nann >secret"), "line 2 must start with `user NAME`");
  EXPECT_EQ(error("user a on >two words"), R"(user "a", rule 3: Syntax error)");
  EXPECT_EQ(error("user a\nuser a"), R"(user "a" is defined twice)");
  EXPECT_THAT(error("user a -flushal"), ::testing::HasSubstr(R"(rule "-flushal": Unknown)"));
}

using DisabledCommands = ClientsTest;

TEST_F(DisabledCommands, AreUnknownInEveryForm) {
  options.disabled_commands = "config,flushall";
  call("SET k v");
  for (const char* commands :
       {"FlushAll", "CONFIG GET port", "MULTI;FLUSHALL;EXEC", "KV.ONCE c 1 FLUSHALL",
        R"(KV.IMPORT APPLY a b "*1\r\n$8\r\nFLUSHALL\r\n")"})
    EXPECT_THAT(call(commands), ::testing::HasSubstr("ERR unknown command")) << commands;
  EXPECT_EQ(call("GET k"), "v");
}

TEST_F(DisabledCommands, MustBeCommands) {
  EXPECT_TRUE(check_disabled_commands("debug,keys,kv.once"));
  for (const char* list : {"flushal", "KEYS", "keys,", "@array", "config|rewrite"})
    EXPECT_FALSE(check_disabled_commands(list)) << list;
}

}  // namespace
}  // namespace kvcluster::frontend
