// Keys of any length, including the empty key.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

class KeyOfLength : public testing::TestWithParam<std::size_t> {
 protected:
  void TearDown() override { EXPECT_TRUE(machine.hash_is_consistent()); }

  const std::string key = std::string(GetParam(), 'k');
  const std::string quoted = '"' + key + '"';
  Machine machine;
};

INSTANTIATE_TEST_SUITE_P(, KeyOfLength,
                         testing::Values(0, kMaxShortKeyBytes, kMaxShortKeyBytes + 1, 50'000),
                         testing::PrintToStringParamName());

TEST_P(KeyOfLength, StoreListAndFlushInEveryDatabase) {
  for (machine.database = 0; machine.database < kDatabases; ++machine.database) {
    EXPECT_EQ(machine.run({"SET", key, "v"}), "+OK");
    EXPECT_EQ(machine.run({"MGET", key, key + "k"}), R"(["v" nil])");
    EXPECT_EQ(machine.run({"KEYS", key + "*"}), "[" + quoted + "]");
    EXPECT_EQ(machine.run({"SCAN", "0"}), "[\"0\" [" + quoted + "]]");
    EXPECT_EQ(machine.run({"RANDOMKEY"}), quoted);
  }
  machine.database = 0;
  machine.run({"FLUSHALL"});
  EXPECT_EQ(machine.state.key_count(), 0U);
}

TEST_P(KeyOfLength, RenameMoveAndExpire) {
  for (int i = 0; i < 50; ++i) machine.run({"RPUSH", "list", std::string(100, 'v')});
  machine.run({"PEXPIRE", "list", "10"});
  EXPECT_EQ(machine.run({"RENAME", "list", key}), "+OK");
  EXPECT_EQ(machine.run({"MOVE", key, "3"}), "1");
  machine.database = 3;
  EXPECT_EQ(machine.run({"LLEN", key}), "50");
  machine.advance_time(10);
  EXPECT_EQ(machine.state.key_count(), 0U);
}

TEST_P(KeyOfLength, Watch) {
  machine.run({"SET", key, "1"});
  const Watched watched = {key, machine.index()};
  EXPECT_EQ(machine.run_transaction({{"INCR", key}}, {watched}), "[2]");
  EXPECT_EQ(machine.run_transaction({{"INCR", key}}, {watched}), "nil");
}

TEST(LongKeys, RangeOrdersByFullKey) {
  Words keys = {"", "z"};
  for (const char letter : {'a', 'b'}) {
    for (const char* suffix : {"", "1", "10", "2", "3", "4"}) {
      keys.push_back(std::string(kMaxShortKeyBytes, letter) + suffix);
    }
  }
  std::ranges::sort(keys);
  Machine machine;
  Words rows;
  for (const std::string& key : keys) {
    machine.run({"SET", key, "v"});
    rows.push_back(fmt::format(R"(["{}" "v" {}])", key, machine.index()));
  }
  for (std::size_t first = 0; first < keys.size(); ++first) {
    for (std::size_t count = 1; first + count < keys.size(); ++count) {
      const auto expected =
          fmt::format("[{}]", fmt::join(std::span(rows).subspan(first, count), " "));
      ASSERT_EQ(machine.run({"KV.RANGE", keys[first], keys[first + count]}), expected);
      ASSERT_EQ(machine.run({"KV.RANGE", keys[first], "", "LIMIT", std::to_string(count)}),
                expected);
    }
  }
}

}  // namespace
}  // namespace kvcluster::kv
