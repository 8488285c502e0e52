#include "kv/collection/dictionary.hpp"

#include "base/codec.hpp"
#include "base/random.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

TEST(Dictionary, KeyIsHashPrefixPlusName) {
  const Machine machine;
  for (const Bytes& name : {Bytes(), Bytes("name"), Bytes(5000, 'n')}) {
    Bytes hash;
    Encoder(hash).u64(siphash13(StateChecksum(test_key(), kSecondLevel).name_key(), name));
    EXPECT_EQ(hashed_name(machine.state.keyspace(), name), hash.substr(0, 6) + name);
  }
}

TEST(Dictionary, OrderDependsOnClusterKey) {
  EXPECT_NE(siphash13(StateChecksum(test_key(), kSecondLevel).name_key(), "name"),
            siphash13(StateChecksum(HashKey{}, kSecondLevel).name_key(), "name"));
}

// Grows and shrinks two keys of each type. Long names cause splits and merges on all levels.
Words dictionary_command(Random& random, int batch) {
  const int type = batch % 3;
  const Bytes key = std::to_string(type) + (random.below(20) == 0 ? "other" : "");
  const Bytes member = Bytes(100, 'n') + std::to_string(random.below(1500));
  const Words add[] = {{"HSET", key, member, Bytes(random.below(500), 'v')},
                       {"SADD", key, member},
                       {"ZADD", key, std::to_string(random.below(100)), member}};
  const Words remove[] = {{"HDEL", key, member}, {"SREM", key, member}, {"ZREM", key, member}};
  if (random.below(6000) == 0) return {"RENAME", key, std::to_string(type) + "other"};
  const bool grows = batch / 240 % 2 == 0;
  return random.below(10) < (grows ? 9U : 1U) ? add[type] : remove[type];
}

// All nodes must build the same pages, so changing this digest requires a new feature level.
TEST(Dictionary, PageLayoutIsStable) {
  Machine machine;
  Random random(1);
  for (int batch = 0; batch < 900; ++batch) {
    for (int i = 0; i < 32; ++i) machine.run(dictionary_command(random, batch));
  }
  EXPECT_EQ(machine.state.digests().state.hex(),
            "7d3600b7e99b1ffbc016e972340efda0256571d7feeff43a354a478d2b85e59a");
  machine.state.set_level(kFirstLevel);  // for the digest that version 0.3.0 computes
  EXPECT_EQ(machine.state.digests().state.hex(),
            "368e857f3eb1a802b3e6ae2e10b9913606c82946a66ede30cc2bab5782a04d59");
}

}  // namespace
}  // namespace kvcluster::kv
