// RENAME, COPY, OBJECT, MEMORY USAGE, RANDOMKEY. How they word their errors is compared with a real
// Redis (tests/py/test_redis_differences.py).
#include <set>

#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

TEST(ObjectCommands, ARenamedKeyKeepsItsValueAndItsTime) {
  Machine machine;
  machine.run({"SET", "a", "1", "PX", "5000"});
  machine.run({"SET", "b", "old"});
  EXPECT_EQ(machine.run({"RENAME", "a", "b"}), "+OK");
  EXPECT_EQ(machine.run({"MGET", "a", "b"}), "[nil \"1\"]");
  EXPECT_EQ(machine.run({"PTTL", "b"}), "5000");
  EXPECT_EQ(machine.run({"RENAME", "a", "b"}), "-ERR no such key");
  EXPECT_EQ(machine.run({"RENAME", "b", "b"}), "+OK");
  EXPECT_EQ(machine.run({"GET", "b"}), "\"1\"");
  EXPECT_TRUE(machine.hash_is_exact());
}

TEST(ObjectCommands, RenamenxTakesNoName) {
  Machine machine;
  machine.run({"MSET", "a", "1", "b", "2"});
  EXPECT_EQ(machine.run({"RENAMENX", "a", "b"}), "0");
  EXPECT_EQ(machine.run({"RENAMENX", "a", "a"}), "0");
  EXPECT_EQ(machine.run({"RENAMENX", "a", "c"}), "1");
  EXPECT_EQ(machine.run({"MGET", "a", "b", "c"}), "[nil \"2\" \"1\"]");
}

TEST(ObjectCommands, ACopyTakesNoPlaceUnlessTold) {
  Machine machine;
  machine.run({"MSET", "a", "1", "b", "2"});
  EXPECT_EQ(machine.run({"COPY", "a", "b"}), "0");
  EXPECT_EQ(machine.run({"COPY", "a", "b", "DB", "0", "REPLACE"}), "1");
  EXPECT_EQ(machine.run({"MGET", "a", "b"}), "[\"1\" \"1\"]");
  EXPECT_EQ(machine.run({"COPY", "nothing", "b", "REPLACE"}), "0");
  EXPECT_EQ(machine.run({"COPY", "a", "b", "DB", "16"}), "-ERR DB index is out of range");
}

TEST(ObjectCommands, MemoryGrowsWithWhatAKeyHolds) {
  Machine machine;
  machine.run({"SET", "a", std::string(1000, 'v')});
  for (int i = 0; i < 10; ++i) machine.run({"XADD", "s", "*", "f", std::string(100, 'v')});
  EXPECT_EQ(machine.run({"MEMORY", "USAGE", "a"}), "1049");
  EXPECT_GT(std::stoi(machine.run({"MEMORY", "USAGE", "s"})), 1000);
  EXPECT_EQ(machine.run({"MEMORY", "USAGE", "s"}),
            machine.run({"MEMORY", "USAGE", "s", "SAMPLES", "0"}));
  EXPECT_EQ(machine.run({"MEMORY", "USAGE", "nothing"}), "nil");
}

TEST(ObjectCommands, RandomkeyMeetsEveryKey) {
  Machine machine;
  EXPECT_EQ(machine.run({"RANDOMKEY"}), "nil");
  for (int i = 0; i < 100; ++i) machine.run({"SET", "k" + std::to_string(i), "v"});
  machine.run({"SET", "due", "v", "PX", "1"});
  machine.clock_ms += 5;
  machine.pass(0);
  std::set<std::string> met;
  for (int i = 0; i < 10'000; ++i) met.insert(machine.run({"RANDOMKEY"}));
  EXPECT_EQ(met.size(), 100U);
}

TEST(ObjectCommands, InsideAnEntryEveryNodeDrawsTheSame) {
  Machine one;
  Machine other;
  other.run({"GET", "a"});
  for (int i = 0; i < 100; ++i) {
    const Words words = {"SET", "k" + std::to_string(i), "v"};
    one.run(words);
    other.run(words);
    EXPECT_EQ(one.run_transaction({{"RANDOMKEY"}}), other.run_transaction({{"RANDOMKEY"}}));
  }
}

TEST(ObjectCommands, ReadsAndExpiriesAreCounted) {
  Machine machine;
  machine.run({"SET", "a", "1", "PX", "10"});
  machine.run({"GET", "a"});
  machine.run({"MGET", "a", "b"});
  machine.pass(20);
  const auto counters = machine.state.counters();
  EXPECT_EQ(counters.found, 2U);
  EXPECT_EQ(counters.missed, 1U);
  EXPECT_EQ(counters.expired, 1U);
}

}  // namespace
}  // namespace kvcluster::kv
