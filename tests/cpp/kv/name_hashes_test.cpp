#include "kv/collection/name_hashes.hpp"

#include "base/codec.hpp"
#include "base/random.hpp"
#include "kv/keyspace.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

TEST(NameHashes, AreTheFirstBytesOfSipHash) {
  const StateHash state(test_key());
  NameHashes hashes(state);
  for (const Bytes& name : {Bytes(), Bytes("name"), Bytes(5000, 'n')}) {
    Bytes hash;
    Encoder(hash).u64(siphash13(state.name_key(), name));
    Bytes buffer;
    EXPECT_EQ(hashes.key_of(name, buffer), hash.substr(0, 6) + name);
  }
}

TEST(NameHashes, NobodyWhoLacksTheClustersKeyKnowsTheOrder) {
  const StateHash ours(test_key());
  const StateHash theirs(HashKey{});
  Bytes buffer;
  EXPECT_NE(NameHashes(ours).key_of("name", buffer), NameHashes(theirs).key_of("name", buffer));
}

TEST(ExpectedNames, HaveTheirKeysInAnyOrder) {
  const StateHash state(HashKey{1});
  NameHashes plain(state);
  NameHashes expecting(state);
  const Words names = {"a", "b", "", "a", Bytes(NameHashes::kLongestRemembered, 'c')};
  Bytes buffer;
  Random random(1);
  for (int round = 0; round < 5000; ++round) {
    const Bytes& name = names[random.below(names.size())];
    if (random.chance(1, 8)) expecting.expect_others();
    const BytesView key =
        random.chance(1, 2) ? expecting.expect(name) : expecting.key_of(name, buffer);
    ASSERT_EQ(key, plain.key_of(name, buffer)) << round;
  }
}

// As when a snapshot is installed.
TEST(ExpectedNames, AreHashedAnewUnderAnotherKey) {
  StateHash state(HashKey{1});
  NameHashes hashes(state);
  Bytes buffer;
  const Bytes old(hashes.expect("name"));
  state = StateHash(HashKey{2});
  EXPECT_NE(hashes.key_of("name", buffer), old);
  static_cast<void>(hashes.expect("other"));
  EXPECT_NE(hashes.key_of("name", buffer), old);
}

}  // namespace
}  // namespace kvcluster::kv
