#include <gmock/gmock.h>

#include "frontend/clients_fixture.hpp"

namespace kvcluster::frontend {
namespace {

// The node has the password "old", which a rotation has also added to the default user.
class RetiredPassword : public ClientsTest {
 protected:
  RetiredPassword() {
    options.password = "old";
    clients.passwords().open({}, [this](const PasswordHashes& hashes) { saved = hashes; });
    EXPECT_EQ(call("AUTH old;ACL SETUSER default >old"), "OK OK");
  }

  void configure(const char* password) {
    options.password = password;
    clients.options_changed();
    run();
  }
  [[nodiscard]] PasswordHashes stored() const {
    const auto& passwords = state.users()->at("default").passwords;
    return {passwords.begin(), passwords.end()};
  }
  static PasswordHashes hashes_of(std::initializer_list<BytesView> passwords) {
    PasswordHashes hashes;
    for (const BytesView password : passwords) hashes.insert(password_hash(password));
    return hashes;
  }

  PasswordHashes saved;
};

TEST_F(RetiredPassword, OnlyThePreviousValueIsRemoved) {
  call("AUTH old;ACL SETUSER default >other >new;ACL SETUSER bob on >old");
  configure("old\nnew");
  EXPECT_EQ(stored(), hashes_of({"old", "other", "new"}));
  configure("new");
  EXPECT_EQ(stored(), hashes_of({"other", "new"}));
  EXPECT_EQ(saved, hashes_of({"new"}));
  EXPECT_EQ(call("AUTH bob old"), "OK");
}

TEST_F(RetiredPassword, CanBeAddedAgain) {
  configure("new");
  EXPECT_EQ(call("AUTH new;ACL SETUSER default >old"), "OK OK");
  configure("newer");
  EXPECT_EQ(call("AUTH old"), "OK");
}

TEST_F(RetiredPassword, NothingIsWrittenIfTheUserDoesNotHaveIt) {
  configure("new");
  const Index before = state.applied();
  configure("newer");
  EXPECT_EQ(state.applied(), before);
  EXPECT_EQ(saved, hashes_of({"newer"}));
}

TEST_F(RetiredPassword, IsRefusedWithoutLeaderUntilItIsConfiguredAgain) {
  view.set_leader(0);
  configure("new");
  EXPECT_THAT(call("KV.HELLO;AUTH old"), ::testing::StartsWith("OK -LOADING this node cannot"));
  EXPECT_EQ(saved, hashes_of({"old", "new"}));
  configure("old");
  view.set_leader(1);
  EXPECT_EQ(call("AUTH old"), "OK");
  EXPECT_EQ(stored(), hashes_of({"old"}));
}

TEST_F(RetiredPassword, IsRememberedUntilTheRemovalSucceeds) {
  holds_requests = true;
  configure("new");
  for (const Outcome outcome : {Outcome::kUncertain, Outcome::kNoLeader, Outcome::kReplied}) {
    ASSERT_EQ(held.size(), 1U);
    complete(Outcome::kReplied, kv::Reply::integer(1));
    run();
    ASSERT_TRUE(held.at(0).is_write);
    complete(outcome, kv::Reply::error("ERR"));
    advance(std::chrono::seconds(1));
    EXPECT_EQ(saved, hashes_of({"old", "new"}));
  }
  held.clear();  // as in a repair
  clients.close_all();
  release();
  run();
  EXPECT_TRUE(stored().empty());
}

TEST_F(RetiredPassword, RemovalKeepsLoginFromBeforeTheElection) {
  view.set_leader(0);
  configure("new");
  holds_requests = true;
  TestClient& client = connect_with("AUTH new");
  complete(Outcome::kNoLeader);
  EXPECT_EQ(replies(client), "OK");
  view.set_leader(1);
  release();
  run();
  EXPECT_TRUE(stored().empty());
  EXPECT_EQ(call(client, "SET k v"), "OK");
}

TEST_F(RetiredPassword, RemovingTheLastOneDoesNotOpenTheNode) {
  configure("");
  EXPECT_TRUE(stored().empty());
  EXPECT_TRUE(call("SET k v").starts_with("-NOAUTH"));
}

TEST_F(RetiredPassword, OtherPasswordStillProtectsNodeWithoutItsOwn) {
  call("AUTH old;ACL SETUSER default >other");
  configure("");
  EXPECT_TRUE(call("SET k v").starts_with("-NOAUTH"));
  EXPECT_EQ(stored(), hashes_of({"other"}));
}

using FirstPassword = ClientsTest;

TEST_F(FirstPassword, NamesEarlierUsersAndSettingsUntilTheyAreChecked) {
  using ::testing::HasSubstr;
  using ::testing::Not;
  const auto status = [&] { return call("AUTH secret;KV.STATUS"); };
  clients.passwords().open({}, [](const PasswordHashes&) {});
  call("ACL SETUSER spy on nopass;ACL SETUSER \xff;CONFIG SET maxmemory 9999999;KV.BACKUP STORED");
  options.password = "secret";
  clients.options_changed();
  run();
  const char* const named =
      R"(Users from before: "spy", "\xff". Stored settings from before: "max-data-bytes".)";
  EXPECT_THAT(log, ::testing::Contains(HasSubstr(named)));
  call("AUTH secret;ACL SETUSER later");
  EXPECT_THAT(status(), HasSubstr(R"(before: 2. Stored settings from before: "max-data-bytes".)"));
  EXPECT_THAT(status(), Not(HasSubstr("spy")));
  call("AUTH secret;ACL DELUSER \xff spy");
  EXPECT_THAT(status(), HasSubstr("Users from before: 0."));
  call("AUTH secret;CONFIG RESETSTAT");
  EXPECT_THAT(status(), Not(HasSubstr("first_password")));

  options.password = "secret\nsecond";
  clients.options_changed();
  EXPECT_THAT(status(), Not(HasSubstr("first_password")));
}

class StartWithFirstPassword : public ClientsTest {
 protected:
  StartWithFirstPassword() { call("ACL SETUSER dev on >dev +@all;ACL SETUSER spy on nopass"); }

  void start() {
    options.password = "secret";
    view.node_status.core.last_log.index = state.applied();
    clients.passwords().open(
        {}, [this](const PasswordHashes& hashes) { saved = hashes; }, /*was_open=*/true);
  }
  [[nodiscard]] bool is_on(const char* user) const { return state.users()->at(user).enabled; }

  PasswordHashes saved;
};

TEST_F(StartWithFirstPassword, TurnsEarlierUsersOff) {
  start();
  run();
  EXPECT_FALSE(is_on("dev"));
  EXPECT_FALSE(is_on("spy"));
  EXPECT_THAT(log, ::testing::Contains(::testing::HasSubstr(R"(off the users "dev", "spy")")));
  EXPECT_EQ(saved, PasswordHashes{password_hash("secret")});
  EXPECT_EQ(call("AUTH secret;ACL SETUSER dev on;AUTH dev dev"), "OK OK OK");
}

TEST_F(StartWithFirstPassword, RefusesThemAndRecordsNothingUntilTheyAreOff) {
  holds_requests = true;
  start();
  run();
  EXPECT_TRUE(is_on("dev"));
  TestClient& client = connect();
  EXPECT_EQ(call(client, "AUTH dev dev"), "");
  EXPECT_TRUE(saved.empty());
  release();
  advance(std::chrono::milliseconds(10));
  EXPECT_THAT(replies(client), ::testing::StartsWith("-WRONGPASS"));
}

TEST_F(StartWithFirstPassword, KeepsUsersIfTheDefaultUserWasClosed) {
  call("ACL SETUSER default >secret");
  start();
  run();
  EXPECT_TRUE(is_on("dev"));
  EXPECT_FALSE(saved.empty());
}

class LostPassword : public ClientsTest {
 protected:
  LostPassword() {
    start("secret");
    call("AUTH secret;ACL SETUSER app on >app +@all;ACL SETUSER old on >old +@all");
    start("");
  }

  void start(const char* password) {
    replace_node();
    open_with(password);
  }
  void open_with(const char* password) {
    options.password = password;
    clients.passwords().open(saved, [this](const PasswordHashes& lines) { saved = lines; });
    run();
  }
  [[nodiscard]] bool is_on(const char* user) const { return state.users()->at(user).enabled; }

  std::optional<PasswordHashes> saved;
};

TEST_F(LostPassword, ItsReturnTurnsOffOnlyNewAndChangedUsers) {
  call("ACL SETUSER dev on nopass;ACL SETUSER old >added");
  start("");
  start("secret");
  EXPECT_FALSE(is_on("dev"));
  EXPECT_FALSE(is_on("old"));
  EXPECT_TRUE(is_on("app"));
  call("AUTH secret;ACL SETUSER dev on");
  start("secret");
  EXPECT_TRUE(is_on("dev"));
}

// The connections stand for those of another member.
TEST_F(LostPassword, ItsReturnClosesTheirConnections) {
  const TestClient& app = connect_with("AUTH app app");
  const TestClient& dev = connect_with("ACL SETUSER dev on nopass +@all;AUTH dev x");
  call("ACL SETUSER dev off");
  open_with("secret");
  EXPECT_TRUE(app.is_open);
  EXPECT_FALSE(dev.is_open);
}

TEST_F(LostPassword, AnotherPasswordOfTheDefaultUserProtectsNobody) {
  call("ACL SETUSER dev on nopass;ACL SETUSER default >other");
  start("secret");
  EXPECT_FALSE(is_on("dev"));
  EXPECT_TRUE(state.users()->at("default").passwords.empty());
}

TEST_F(LostPassword, OperatorWhoKnowsItCanKeepTheUsers) {
  call("ACL SETUSER dev on nopass;ACL SETUSER default >secret");
  start("secret");
  EXPECT_TRUE(is_on("dev"));
}

}  // namespace
}  // namespace kvcluster::frontend
