#include "kv/acl/users.hpp"

#include <string>
#include <vector>

#include "base/random.hpp"
#include "kv/commands/acl/user_commands.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

const std::string kHash(64, 'a');
const std::string kOtherHash(64, 'b');

// Applies `rules` to a new user. Returns the user's description, or "-" followed by the first
// error.
std::string describe_rules(const Words& rules) {
  User user{.name = "bob", .passwords = {}};
  for (const std::string& rule : rules) {
    if (const auto error = apply_rule(rule, user)) return "-" + std::string(*error);
  }
  return describe(user);
}

TEST(UserRules, DescriptionMatchesRedis) {
  EXPECT_EQ(describe_rules({}), "off resetchannels -@all");
  EXPECT_EQ(describe_rules({"ON", "nopass", "allkeys", "allchannels", "allcommands"}),
            "on nopass ~* &* +@all");
  EXPECT_EQ(
      describe_rules({"on", "#" + kHash, "~app:*", "%R~sh:*", "%w~in", "&news", "+@Read", "+GET"}),
      "on #" + kHash + " ~app:* %R~sh:* %W~in resetchannels &news -@all +@read +get");
  EXPECT_EQ(describe_rules({"(+set ~x*)", "+get"}),
            "off resetchannels -@all +get (~x* resetchannels -@all +set)");
}

TEST(UserRules, LastCommandRuleWins) {
  EXPECT_EQ(describe_rules({"+get", "-get", "+get"}), "off resetchannels -@all +get");
  EXPECT_EQ(describe_rules({"+client|id", "-client", "+clients"}),
            "off resetchannels -@all -client +clients");
  EXPECT_EQ(describe_rules({"+get", "+@all"}), "off resetchannels +@all");
}

TEST(UserRules, KeyPermissionsAccumulate) {
  EXPECT_EQ(describe_rules({"%R~a", "%W~a", "~b", "~b"}), "off ~a ~b resetchannels -@all");
  EXPECT_EQ(describe_rules({"%RW~*"}), "off ~* resetchannels -@all");
}

TEST(UserRules, ResetRules) {
  EXPECT_EQ(describe_rules({"on", "#" + kHash, "~a", "&b", "+get", "(+set)", "reset"}),
            "off resetchannels -@all");
  EXPECT_EQ(describe_rules({"#" + kHash, "#" + kOtherHash, "!" + kHash}),
            "off #" + kOtherHash + " resetchannels -@all");
  EXPECT_EQ(describe_rules({"#" + kHash, "nopass", "resetpass"}), "off resetchannels -@all");
  EXPECT_EQ(describe_rules({"nopass", "#" + kHash}), "off #" + kHash + " resetchannels -@all");
  EXPECT_EQ(describe_rules({"~*", "resetkeys", "~a", "(+get)", "clearselectors"}),
            "off ~a resetchannels -@all");
}

TEST(UserRules, InvalidRules) {
  for (const char* rule : {"zz", "~a b", "%~a", "%RR~a", "%R", "%X~a", "+", "(on)", "(~a) +get)"}) {
    EXPECT_EQ(describe_rules({rule}), "-Syntax error") << rule;
  }
  EXPECT_TRUE(describe_rules({"~*", "~a"}).starts_with("-Adding a pattern after the * pattern"));
  EXPECT_TRUE(describe_rules({"&*", "&a"}).starts_with("-Adding a pattern after the * pattern"));
  EXPECT_TRUE(describe_rules({"!" + kHash}).starts_with("-The password you are trying to remove"));
  EXPECT_TRUE(
      describe_rules({"#" + std::string(64, 'A')}).starts_with("-The password hash must be"));
  EXPECT_TRUE(describe_rules({"~" + std::string(5000, 'a')}).contains(std::string(5000, 'a')));
  Words many;
  for (int i = 0; i <= 1000; ++i) many.push_back("~" + std::to_string(i));
  EXPECT_TRUE(describe_rules(many).contains("~999 ~1000"));
  many.assign(1000, "(+get)");
  EXPECT_TRUE(describe_rules(many).starts_with("-A user can have at most 1000"));
}

TEST(UserRules, JoinSelectors) {
  const std::vector<BytesView> words = {"on", "(+get", "~a", "~b)", "(+set)", "~c)"};
  EXPECT_EQ(join_selectors(words).value(),
            (std::vector<Bytes>{"on", "(+get ~a ~b)", "(+set)", "~c)"}));
  const std::vector<BytesView> unclosed = {"on", "(+get", "~a"};
  EXPECT_EQ(join_selectors(unclosed).error().context,
            "ERR Unmatched parenthesis in acl selector starting at '(+get'.");
}

class UsersTest : public ::testing::Test {
 protected:
  std::string acl_setuser(BytesView name, const Words& rules) {
    const std::vector<Bytes> args(rules.begin(), rules.end());
    Bytes encoded;
    encode_acl_setuser(name, args, encoded);
    return reply_string(machine.run_encoded(encoded, true));
  }
  std::string acl_deluser(const std::vector<BytesView>& names) {
    Bytes encoded;
    encode_acl_deluser(names, encoded);
    return reply_string(machine.run_encoded(encoded, true));
  }
  std::string description(BytesView name) const {
    const auto found = machine.state.users()->find(name);
    return found == machine.state.users()->end() ? "none" : describe(found->second);
  }

  Machine machine;
};

TEST_F(UsersTest, DefaultUserAlwaysExists) {
  EXPECT_EQ(description("default"), "on nopass ~* &* +@all");
  EXPECT_EQ(acl_deluser({"default"}), "0");
}

TEST_F(UsersTest, SetuserIsAtomic) {
  EXPECT_EQ(acl_setuser("bob", {"on", "zz"}),
            "-ERR Error in ACL SETUSER modifier 'zz': Syntax error");
  EXPECT_EQ(description("bob"), "none");
  EXPECT_EQ(acl_setuser("bob", {"on"}), "+OK");
  EXPECT_EQ(acl_setuser("bob", {"off", "zz"}).substr(0, 4), "-ERR");
  EXPECT_EQ(description("bob"), "on resetchannels -@all");
}

TEST_F(UsersTest, IncludedInStateHash) {
  const Digest before = machine.state.full_digest();
  acl_setuser("bob", {"on", "~a*", "+get"});
  EXPECT_NE(machine.state.full_digest(), before);
  EXPECT_TRUE(machine.hash_is_consistent());
  acl_setuser("bob", {"+set"});
  acl_setuser("eve", {});
  EXPECT_TRUE(machine.hash_is_consistent());
  EXPECT_EQ(acl_deluser({"bob", "eve", "nobody"}), "2");
  EXPECT_TRUE(machine.hash_is_consistent());
}

TEST_F(UsersTest, SurviveFlushAndCheckpoint) {
  acl_setuser("bob", {"on", "#" + kHash, "~a*", "+get", "(%R~b resetchannels &c +@read -keys)"});
  acl_setuser("default", {"off"});
  machine.run({"FLUSHALL"});
  EXPECT_TRUE(machine.hash_is_consistent());
  Bytes meta;
  machine.state.encode_meta(meta);
  MapTable table = machine.table;
  StateMachine restored(table);
  ASSERT_TRUE(restored.restore(meta));
  EXPECT_EQ(*restored.users(), *machine.state.users());
  EXPECT_EQ(restored.digests(), machine.state.digests());
  EXPECT_EQ(restored.recompute_state_digest(), restored.digests().state);
}

// The state checksum covers this text, so it must not differ between releases.
TEST_F(UsersTest, SerializedInTheOrderOfTheirNames) {
  const std::uint64_t first = machine.state.applied().next().value();
  acl_setuser("eve", {});
  acl_setuser("bob", {});
  acl_setuser("eve", {"on"});
  const Bytes text = machine.state.users()->serialize();
  const Bytes bob = "user bob " + std::to_string(first + 1) + " 0 0 off resetchannels -@all\n";
  EXPECT_TRUE(text.starts_with(bob + "user default 0 0 0 on nopass ~* &* +@all\nuser eve "));
  EXPECT_TRUE(text.ends_with(" on resetchannels -@all\n"));
  EXPECT_EQ(std::ranges::count(text, '\n'), 3);
}

TEST_F(UsersTest, TotalSizeLimit) {
  const Words rules = {"~" + std::string(1024, 'a'), "~" + std::string(1023, 'a')};
  std::string reply = "+OK";
  std::size_t count = 0;
  for (; reply == "+OK"; ++count) reply = acl_setuser("user" + std::to_string(count), rules);
  EXPECT_EQ(reply, "-ERR the total size of all ACL users would exceed 1048576 bytes");
  EXPECT_EQ(machine.state.users()->size(), count)
      << "expected the default user plus the accepted users";
  EXPECT_TRUE(machine.hash_is_consistent());
}

// For any sequence of accepted rules, the serialized user must parse back to an equal user.
TEST(UserText, RoundTrip) {
  const Words rules = {
      "on",        "off",       "nopass",      "resetpass", "~a*",           "%R~b",  "%W~b",
      "&c",        "~x)",       "+get",        "-get",      "+@read",        "-@all", "+@all",
      "(+get)",    "(~a +set)", "(%R~q -get)", "allkeys",   "+cl|id",        "-cl",   "&(",
      "resetkeys", "#" + kHash, "!" + kHash,   "&*",        "resetchannels", "~(",    "reset",
      "%R~*",      "%W~*"};
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    Random random(seed);
    Machine machine;
    for (int i = 0; i < 20; ++i) {
      const Bytes name = random.chance(1, 3) ? "default" : "bob";
      Bytes encoded;
      encode_acl_setuser(name, std::vector<Bytes>{rules[random.below(rules.size())]}, encoded);
      machine.run_encoded(encoded, true);
    }
    Bytes meta;
    machine.state.encode_meta(meta);
    StateMachine restored(machine.table);
    ASSERT_TRUE(restored.restore(meta)) << "seed " << seed;
    EXPECT_EQ(*restored.users(), *machine.state.users()) << "seed " << seed;
  }
}

}  // namespace
}  // namespace kvcluster::kv
