#include "kv/commands/queue/redelivery.hpp"

#include <gtest/gtest.h>

#include "kv/commands/command_table.hpp"
#include "kv/commands/encode_request.hpp"
#include "kv/machine_fixture.hpp"
#include "kv/state/cluster_settings.hpp"

namespace kvcluster::kv {
namespace {

class Redelivery : public testing::Test {
 protected:
  static constexpr NodeId kOwner{2};

  std::string pop(const std::vector<BytesView>& words, NodeId owner = kOwner) {
    Bytes encoded;
    EXPECT_TRUE(
        encode_blocking_request(words, {}, encoded, {.database = machine.database, .node = owner}));
    return reply_string(machine.run_encoded(encoded, true));
  }
  std::string settle(const std::vector<SettledPop>& pops) {
    Bytes encoded;
    encode_settlement(kOwner, pops, encoded);
    return reply_string(machine.run_encoded(encoded, true));
  }
  std::string return_all() {
    Bytes encoded;
    encode_redelivery(pending(), kOwner, encoded);
    return reply_string(machine.run_encoded(encoded, true));
  }
  [[nodiscard]] const PendingPops& pending() const {
    return machine.state.keyspace().pending_pops();
  }
  void TearDown() override { EXPECT_TRUE(machine.hash_is_consistent()); }

  Machine machine;
};

TEST_F(Redelivery, PopsAreReturnedInOrderAfterRestart) {
  machine.database = 3;
  machine.run({"RPUSH", "l", "a", "b", "c", "d", "e"});
  EXPECT_EQ(pop({"BLMPOP", "0", "1", "l", "LEFT", "COUNT", "2"}), R"(["l" ["a" "b"]])");
  EXPECT_EQ(pop({"BRPOP", "none", "l", "0"}), R"(["l" "e"])");
  EXPECT_EQ(pop({"BLPOP", "l", "0"}), R"(["l" "c"])");
  Bytes meta;
  machine.state.encode_meta(meta);
  ASSERT_TRUE(machine.state.restore(meta));
  machine.advance_time(3'600'000);
  EXPECT_EQ(machine.run({"LLEN", "l"}), "1") << "a pending pop has no deadline";
  EXPECT_EQ(return_all(), "3");
  EXPECT_EQ(machine.run({"LRANGE", "l", "0", "-1"}), R"(["a" "b" "c" "d" "e"])");
  EXPECT_EQ(pending().returned(), 3U);
}

TEST_F(Redelivery, OnlyBlockingPopsAreReturned) {
  const std::vector<std::vector<BytesView>> commands = {
      {"LPOP", "l"},          {"RPOP", "l", "2"},          {"BLPOP", "l", "0"},
      {"BRPOP", "l", "0"},    {"LMPOP", "1", "l", "LEFT"}, {"BLMPOP", "0", "1", "l", "RIGHT"},
      {"ZPOPMIN", "z"},       {"ZPOPMAX", "z", "2"},       {"BZPOPMIN", "z", "0"},
      {"BZPOPMAX", "z", "0"}, {"ZMPOP", "1", "z", "MIN"},  {"BZMPOP", "0", "1", "z", "MAX"}};
  const auto contents = [this] {
    return machine.run({"LRANGE", "l", "0", "-1"}) +
           machine.run({"ZRANGE", "z", "0", "-1", "WITHSCORES"});
  };
  for (const auto& command : commands) {
    machine.run({"RPUSH", "l", "a", "b"});
    machine.run({"ZADD", "z", "1", "a", "2", "b"});
    const std::string before = contents();
    pop(command);
    EXPECT_NE(contents(), before) << command[0];
    return_all();
    EXPECT_EQ(contents() == before, command[0].starts_with('B')) << command[0];
  }
}

TEST_F(Redelivery, LoggedNonBlockingPopWithOwnerIsStillReturned) {
  machine.run({"RPUSH", "l", "a"});
  Bytes encoded;
  encode({.operation = find_data_command("lpop")->operation,
          .flags = flag::kHasOwner,
          .numbers = {1},
          .args = {"l"},
          .owner = kOwner},
         encoded);
  machine.run_encoded(encoded, true);
  EXPECT_EQ(return_all(), "1");
  EXPECT_EQ(machine.run({"LLEN", "l"}), "1");
}

class RedeliveryWithTtl : public Redelivery {
 protected:
  void pop_last_elements() {
    machine.database = 2;
    machine.run({"RPUSH", "l", "a"});
    machine.run({"ZADD", "z", "1", "a"});
    for (const char* key : {"l", "z"}) machine.run({"PEXPIRE", key, "1000"});
    pop({"BLPOP", "l", "0"});
    pop({"BZPOPMIN", "z", "0"});
  }
};

TEST_F(RedeliveryWithTtl, RecreatedKeyGetsItsOldDeadline) {
  pop_last_elements();
  machine.advance_time(400);
  return_all();
  for (const char* key : {"l", "z"}) EXPECT_EQ(machine.run({"PTTL", key}), "600");
  machine.advance_time(600);
  EXPECT_EQ(machine.run({"EXISTS", "l", "z"}), "0");
}

TEST_F(RedeliveryWithTtl, ElementIsDroppedAfterTheDeadline) {
  pop_last_elements();
  machine.advance_time(1000);
  return_all();
  EXPECT_EQ(machine.run({"DBSIZE"}), "0");
  EXPECT_EQ(pending().returned(), 0U);
}

TEST_F(RedeliveryWithTtl, ExistingKeyKeepsItsOwnDeadline) {
  pop_last_elements();
  machine.run({"RPUSH", "l", "b"});
  return_all();
  EXPECT_EQ(machine.run({"LLEN", "l"}), "2");
  EXPECT_EQ(machine.run({"PTTL", "l"}), "-1");
}

TEST_F(RedeliveryWithTtl, FirstLevelStoresNoDeadline) {
  machine.state.set_level(kFirstLevel);
  pop_last_elements();
  return_all();
  EXPECT_EQ(machine.run({"PTTL", "l"}), "-1");
}

TEST_F(Redelivery, SettlementIsIdempotentAndAffectsOnlyItsOwner) {
  machine.run({"RPUSH", "l", "confirmed", "returned", "other"});
  const Index first(machine.index() + 1);
  pop({"BLPOP", "l", "0"});
  pop({"BLPOP", "l", "0"});
  pop({"BLPOP", "l", "0"}, NodeId(3));
  EXPECT_EQ(settle({{first.plus(2), true}, {first.plus(1), true}, {first, false}}), "3");
  EXPECT_EQ(settle({{first.plus(1), true}, {first, true}}), "2");
  EXPECT_EQ(machine.run({"LRANGE", "l", "0", "-1"}), R"(["returned"])");
  EXPECT_EQ(pending().counts(), (PendingPops::Counts{{NodeId(3), 1}}));
}

TEST_F(Redelivery, SettlementIsBoundedInBytes) {
  for (const char name : {'a', 'b', 'c'}) machine.run({"RPUSH", "l", Bytes(600'000, name)});
  for (int i = 0; i < 3; ++i) pop({"BLPOP", "l", "0"});
  EXPECT_EQ(return_all(), "2");
  EXPECT_EQ(return_all(), "1");
  for (const char name : {'a', 'b', 'c'}) EXPECT_EQ(machine.run({"LPOP", "l"})[1], name);
}

TEST_F(Redelivery, MemberThatWasAddedAgainKeepsItsScore) {
  machine.run({"ZADD", "z", "1", "a", "2", "b"});
  pop({"BZMPOP", "0", "1", "z", "MIN", "COUNT", "2"});
  machine.run({"ZADD", "z", "3", "a"});
  return_all();
  EXPECT_EQ(machine.run({"ZMSCORE", "z", "a", "b"}), "[3.000000 2.000000]");
}

TEST_F(Redelivery, FlushAndSwapDiscardOnlyThePopsOfTheirDatabases) {
  for (machine.database = 0; machine.database < 4; ++machine.database) {
    machine.run({"RPUSH", "l", "a"});
    pop({"BLPOP", "l", "0"});
  }
  machine.database = 0;
  machine.run({"FLUSHDB"});
  EXPECT_EQ(pending().counts().at(kOwner), 3U);
  machine.run({"SWAPDB", "1", "2"});
  EXPECT_EQ(pending().counts().at(kOwner), 1U);
  machine.run({"FLUSHALL"});
  EXPECT_TRUE(pending().counts().empty());
}

TEST_F(Redelivery, SettingTurnsItOff) {
  Bytes encoded;
  encode({.operation = Operation::kConfigure, .args = {kRedeliverSetting, "no"}}, encoded);
  machine.run_encoded(encoded, true);
  machine.run({"RPUSH", "l", "a"});
  EXPECT_EQ(pop({"BLPOP", "l", "0"}), R"(["l" "a"])");
  EXPECT_TRUE(pending().counts().empty());
}

}  // namespace
}  // namespace kvcluster::kv
