// A long dictionary keeps the hash with which it came into pages, whatever the cluster's level is.
#include "kv/collection/name_hashes.hpp"

#include <tuple>

#include "base/random.hpp"
#include "kv/keyspace.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

struct Type {
  const char* add;
  const char* remove;
  bool has_values;
};

class NameHashOfAKey : public testing::TestWithParam<std::tuple<Type, FeatureLevel>> {
 protected:
  // All numbers, so that HSET and ZADD take the same words.
  std::string add(const Bytes& key, int first, int end) {
    Words words = {type.add, key};
    for (int i = first; i < end; ++i) {
      words.insert(words.end(), type.has_values ? 2 : 1, std::to_string(i));
    }
    return machine.run(words);
  }
  std::string remove(const Bytes& key, int first, int end) {
    Words words = {type.remove, key};
    for (int i = first; i < end; ++i) words.push_back(std::to_string(i));
    return machine.run(words);
  }
  [[nodiscard]] NameHash hash_of(BytesView key) const {
    return name_hash_in(machine.state.keyspace().find(Database{0}, key, 0).record.value);
  }

  const Type type = std::get<0>(GetParam());
  const FeatureLevel first_level = std::get<1>(GetParam());
  Machine machine;
};

INSTANTIATE_TEST_SUITE_P(, NameHashOfAKey,
                         testing::Combine(testing::Values(Type{"HSET", "HDEL", true},
                                                          Type{"SADD", "SREM", false},
                                                          Type{"ZADD", "ZREM", true}),
                                          testing::Values(kSipHashLevel - 1, kSipHashLevel)),
                         [](const auto& each) {
                           return std::get<0>(each.param).add +
                                  std::to_string(std::get<1>(each.param));
                         });

TEST_P(NameHashOfAKey, StaysThroughAnUpgradeACopyAndARename) {
  const NameHash first = first_level < kSipHashLevel ? NameHash::kBlake2b : NameHash::kSipHash;
  machine.level = first_level;
  ASSERT_EQ(add("old", 0, 1000), "1000");
  ASSERT_EQ(add("short", 0, 3), "3");
  machine.level = kSipHashLevel;
  EXPECT_EQ(add("old", 500, 2000), "1000");
  EXPECT_EQ(add("short", 0, 2000), "1997");
  EXPECT_EQ(machine.run({"COPY", "old", "copy"}), "1");
  EXPECT_EQ(machine.run({"RENAME", "old", "renamed"}), "+OK");
  EXPECT_EQ(hash_of("short"), NameHash::kSipHash);
  for (const char* key : {"copy", "renamed"}) {
    EXPECT_EQ(hash_of(key), first);
    EXPECT_EQ(remove(key, 1, 3000), "1999");
    EXPECT_EQ(add(key, 0, 2), "1");
    EXPECT_EQ(remove(key, 0, 2), "2");
    EXPECT_EQ(add(key, 0, 1000), "1000");
    EXPECT_EQ(hash_of(key), NameHash::kSipHash) << "it has begun anew";
  }
  EXPECT_TRUE(machine.hash_is_exact());
}

TEST(NameHashes, NobodyWhoLacksTheClustersKeyKnowsTheOrder) {
  const StateHash ours(test_key());
  const StateHash theirs(HashKey{});
  Bytes room;
  EXPECT_NE(NameHashes(ours).key_of(NameHash::kSipHash, "name", room),
            NameHashes(theirs).key_of(NameHash::kSipHash, "name", room));
}

TEST(ExpectedNames, HaveTheirKeysInAnyOrder) {
  const StateHash state(HashKey{1});
  NameHashes plain(state);
  NameHashes expecting(state);
  const Words names = {"a", "b", "", "a", Bytes(NameHashes::kLongestRemembered, 'c')};
  Bytes room;
  Random random(1);
  for (int round = 0; round < 5000; ++round) {
    const NameHash hash = random.chance(1, 4) ? NameHash::kBlake2b : NameHash::kSipHash;
    const Bytes& name = names[random.below(names.size())];
    if (random.chance(1, 8)) expecting.expect_others();
    const BytesView key =
        random.chance(1, 2) ? expecting.expect(hash, name) : expecting.key_of(hash, name, room);
    ASSERT_EQ(key, plain.key_of(hash, name, room)) << round;
  }
}

// As when a snapshot is installed.
TEST(ExpectedNames, AreHashedAnewUnderAnotherKey) {
  StateHash state(HashKey{1});
  NameHashes hashes(state);
  Bytes room;
  const Bytes old(hashes.expect(NameHash::kSipHash, "name"));
  state = StateHash(HashKey{2});
  EXPECT_NE(hashes.key_of(NameHash::kSipHash, "name", room), old);
  static_cast<void>(hashes.expect(NameHash::kSipHash, "other"));
  EXPECT_NE(hashes.key_of(NameHash::kSipHash, "name", room), old);
}

}  // namespace
}  // namespace kvcluster::kv
