#include "kv/commands/generic/eviction.hpp"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "kv/commands/generic/config_command.hpp"
#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

class EvictionTest : public testing::Test {
 protected:
  using Words = std::vector<std::string>;
  static constexpr std::uint64_t kQuota = 400'000;

  kv::Reply call(const Words& words) { return cluster.call(leader, words).reply; }
  // Scripts reach the other databases, because the test cluster has no connections.
  kv::Reply call_in(int database, const Words& words) {
    Words script = {"EVAL", "redis.call('SELECT', ARGV[1]) return redis.call(unpack(ARGV, 2))", "0",
                    std::to_string(database)};
    script.insert(script.end(), words.begin(), words.end());
    return call(script);
  }
  void submit_setting(BytesView name, BytesView value) {
    const BytesView pair[] = {name, value};
    cluster.submit_encoded(leader, kv::encode_settings(pair).value(), RequestBatch::Mode::kWrite);
  }
  void configure(BytesView name, BytesView value) {
    submit_setting(name, value);
    cluster.run_ms(100);
  }
  void evict_with(BytesView policy) {
    configure("maxmemory-policy", policy);
    configure("maxmemory", std::to_string(kQuota));
  }
  [[nodiscard]] const kv::Keyspace& keyspace() { return cluster.state(leader).keyspace(); }
  [[nodiscard]] std::uint64_t size() { return keyspace().sizes().total(); }
  // Writes `count` keys of 200 bytes. Later keys expire earlier if `has_ttl` is set.
  void fill(const std::string& prefix, int count, bool has_ttl = false) {
    for (int i = 0; i < count; ++i) {
      Words words = {"SET", prefix + std::to_string(i), std::string(200, 'v')};
      if (has_ttl) words.insert(words.end(), {"EX", std::to_string(100'000 - i)});
      ASSERT_EQ(call(words), kv::Reply::ok()) << i;
    }
  }
  std::int64_t existing(const std::string& prefix, int first, int count) {
    Words words = {"EXISTS"};
    for (int i = first; i < first + count; ++i) words.push_back(prefix + std::to_string(i));
    return std::get<std::int64_t>(call(words).value);
  }

  ReplicaCluster cluster{3};
  std::uint64_t leader = cluster.wait_for_leader();
};

TEST_F(EvictionTest, NothingIsEvictedByDefault) {
  fill("k", 2000);
  configure("maxmemory", std::to_string(kQuota));
  const std::string error = std::get<kv::ErrorReply>(call({"SET", "more", "v"}).value).text;
  EXPECT_TRUE(error.starts_with("OOM command not allowed when used memory > 'maxmemory'."))
      << error;
  EXPECT_EQ(keyspace().key_count(), 2000U);
}

TEST_F(EvictionTest, LruKeepsTheNewestWritesAndAllNodesAgree) {
  evict_with("allkeys-lru");
  fill("k", 5000);
  EXPECT_LE(size(), kQuota);
  EXPECT_GT(size(), kQuota * 9 / 10);
  EXPECT_EQ(existing("k", 4500, 500), 500);
  EXPECT_EQ(existing("k", 0, 2000), 0);
  cluster.run_ms(200);
  cluster.expect_equal_states();
  for (std::uint64_t id = 1; id <= 3; ++id)
    EXPECT_EQ(cluster.state(id).counters().evicted, 5000 - keyspace().key_count());
}

TEST_F(EvictionTest, KeysInUseSurviveOnEveryNode) {
  const auto uses_of = [](const std::string& key) {
    return std::vector<Words>{{"GET", key + "0"},
                              {"TOUCH", key + "1"},
                              {"SETNX", key + "2", "v"},
                              {"EVAL", "return redis.call('GET', KEYS[1])", "1", key + "3"},
                              {"TTL", "inspected0"},
                              {"TYPE", "inspected0"},
                              {"OBJECT", "ENCODING", "inspected0"},
                              {"MEMORY", "USAGE", "inspected0"}};
  };
  for (const char* policy : {"allkeys-lru", "allkeys-lfu", "volatile-lru", "volatile-lfu"}) {
    call({"FLUSHALL"});
    evict_with(policy);
    for (const char* prefix : {"leader", "follower", "inspected"}) fill(prefix, 4, true);
    for (int step = 0; step < 30; ++step) {
      for (const Words& words : uses_of("leader")) call(words);
      for (const Words& words : uses_of("follower"))
        cluster.call(cluster.other_than(leader), words);
      fill(std::to_string(step) + "page", 100, true);
    }
    EXPECT_EQ(existing("leader", 0, 4), 4) << policy;
    EXPECT_EQ(existing("follower", 0, 4), 4) << policy;
    EXPECT_EQ(existing("inspected", 0, 4), 0) << policy;
  }
}

TEST_F(EvictionTest, OnlyLfuKeepsKeysThatWerePopularBeforeAScan) {
  for (const BytesView policy : {"allkeys-lru", "allkeys-lfu"}) {
    call({"FLUSHALL"});
    evict_with(policy);
    fill("popular", 1);
    for (int i = 0; i < 20; ++i) call({"GET", "popular0"});
    fill("page", 4000);
    EXPECT_EQ(existing("popular", 0, 1), policy.ends_with("lfu") ? 1 : 0) << policy;
  }
}

TEST_F(EvictionTest, SmallDatabaseLosesKeysInProportion) {
  evict_with("allkeys-random");
  for (int i = 0; i < 100; ++i) call_in(1, {"SET", std::to_string(i), std::string(200, 'v')});
  fill("page", 1900);  // evicts about a quarter of all keys
  EXPECT_GT(keyspace().counters().evicted, 300U);
  EXPECT_GT(keyspace().databases().keys[1], 60U);
}

// A restarted single node is in the same situation, because it leads while it replays its log.
TEST_F(EvictionTest, NewLeaderDoesNotEvictForAnOldState) {
  evict_with("allkeys-random");
  fill("k", 3000);
  submit_setting("maxmemory", std::to_string(kQuota / 2));
  cluster.iterate(leader);
  cluster.writes_must_wait = true;
  cluster.run_ms(100);
  const std::uint64_t successor = cluster.other_than(leader);
  ASSERT_EQ(cluster.state(successor).keyspace().max_data_bytes(), kQuota / 2);
  cluster.hold_apply(successor);
  cluster.writes_must_wait = false;
  cluster.run_ms(100);
  ASSERT_LE(size(), kQuota / 2);
  const std::uint64_t keys = keyspace().key_count();

  cluster.make_leader(successor);
  cluster.release_apply(successor);
  cluster.run_ms(200);
  EXPECT_EQ(keyspace().key_count(), keys);
}

TEST(KeyUsage, KeepsRanksWhenItGrowsAndWhenTheIndexExceeds32Bits) {
  constexpr auto kLru = kv::EvictionPolicy::Order::kLru;
  kv::KeyUsage usage;
  usage.update(kLru, Index(UINT32_MAX), 1);
  usage.on_read({}, "read");
  usage.update(kLru, Index(UINT32_MAX).plus(10), 1'000'000);
  EXPECT_EQ(usage.rank({}, "read", 5).first, UINT32_MAX);
  EXPECT_EQ(usage.rank({}, "other", 5).first, 5U);
}

TEST(KeyUsage, FormerPopularityFades) {
  kv::KeyUsage usage;
  usage.update(kv::EvictionPolicy::Order::kLfu, Index(1), 10'000);
  for (int i = 0; i < 1000; ++i) usage.on_read({}, "former");
  for (int i = 0; i < 1'000'000; ++i) usage.on_read({}, std::to_string(i % 10'000));
  EXPECT_LT(usage.rank({}, "former", 1), usage.rank({}, "1", 2));
}

TEST_F(EvictionTest, TtlPolicyEvictsWhatExpiresFirst) {
  fill("k", 1500, /*has_ttl=*/true);
  evict_with("volatile-ttl");
  EXPECT_LE(size(), kQuota);
  EXPECT_EQ(existing("k", 0, 500), 500);
}

TEST_F(EvictionTest, RandomPolicyEvictsKeysOfEveryAge) {
  fill("k", 3000);
  evict_with("allkeys-random");
  for (const int first : {0, 2500}) {
    EXPECT_GT(existing("k", first, 500), 150);
    EXPECT_LT(existing("k", first, 500), 400);
  }
}

TEST_F(EvictionTest, VolatilePolicyFindsRareKeysAndThenRefuses) {
  Words many = {"MSET"};
  for (int i = 0; i < 20'000; ++i) many.insert(many.end(), {"p" + std::to_string(i), ""});
  ASSERT_EQ(call(many), kv::Reply::ok());
  configure("maxmemory-policy", "volatile-lru");
  const std::uint64_t quota = size() + size() / 10;
  configure("maxmemory", std::to_string(quota));
  const std::string value(quota / 50, 'v');
  for (int i = 0; i < 20; ++i)
    ASSERT_EQ(call({"SET", "v" + std::to_string(i), value, "EX", "1000"}), kv::Reply::ok());
  int accepted = 0;
  while (accepted < 20 && !call({"SET", "q" + std::to_string(accepted), value}).is_error())
    ++accepted;
  EXPECT_LT(accepted, 20);
  EXPECT_EQ(existing("v", 0, 20), 0);
  EXPECT_EQ(existing("p", 0, 20'000), 20'000);
}

TEST_F(EvictionTest, OnlyChosenDatabasesLoseKeys) {
  configure("eviction-databases", "1,2");
  evict_with("allkeys-lru");
  fill("job", 500);
  for (int i = 0; i < 300; ++i)
    ASSERT_EQ(call_in(1 + i % 2, {"SET", std::to_string(i), std::string(5000, 'v')}),
              kv::Reply::ok());
  EXPECT_EQ(existing("job", 0, 500), 500);
  fill("job", 1600);  // the queue displaces the cache
  EXPECT_EQ(keyspace().databases().keys[0], 1600U);
  EXPECT_LE(size(), kQuota);
}

TEST_F(EvictionTest, LargeWriteWaitsForEvictionsUnlessItCanNeverFit) {
  evict_with("allkeys-lru");
  fill("k", 2000);
  const std::uint64_t keys = keyspace().key_count();
  EXPECT_TRUE(call({"SET", "large", std::string(kQuota, 'v')}).is_error());
  EXPECT_EQ(keyspace().key_count(), keys);
  EXPECT_EQ(call({"SET", "large", std::string(kQuota / 2, 'v')}), kv::Reply::ok());
  EXPECT_LE(size(), kQuota);
  EXPECT_GT(keyspace().key_count(), keys / 3);
}

TEST_F(EvictionTest, OneLargeCollectionIsEnoughToEvict) {
  Words push = {"RPUSH", "old"};
  push.resize(2000, std::string(100, 'v'));
  ASSERT_FALSE(call(push).is_error());
  evict_with("allkeys-lru");
  // Few enough keys that every sample contains the list.
  for (int i = 0; i < 120; ++i) call({"SET", "k" + std::to_string(i), std::string(2500, 'v')});
  EXPECT_EQ(keyspace().counters().evicted, 1U);
  EXPECT_EQ(existing("k", 0, 120), 120);
}

TEST_F(EvictionTest, WritesContinueWhileTheDataShrinksToALowerQuota) {
  Words many = {"MSET"};
  for (int i = 0; i < 20'000; ++i)
    many.insert(many.end(), {std::to_string(i), std::string(200, 'v')});
  ASSERT_EQ(call(many), kv::Reply::ok());
  configure("maxmemory-policy", "allkeys-lru");
  submit_setting("maxmemory", std::to_string(kQuota));
  cluster.submit(leader, {"EVAL", "return redis.call('SET', 'first', 1)", "0"});
  const kv::Reply keys =
      call({"EVAL", "redis.call('SET', 'k', 1) return redis.call('DBSIZE')", "0"});
  EXPECT_GT(std::get<std::int64_t>(keys.value), 10'000);
  cluster.run_ms(1000);
  EXPECT_LE(size(), kQuota);
}

TEST_F(EvictionTest, WriteMayUseHalfOfWhatEvictionHasFreed) {
  for (int i = 0; i < 100; ++i) call({"SET", std::to_string(i), std::string(kQuota / 10, 'v')});
  configure("maxmemory-policy", "allkeys-lru");
  submit_setting("maxmemory", std::to_string(kQuota));
  for (int i = 0; i < 10 && !keyspace().max_data_bytes(); ++i) cluster.run_hop({});
  // One eviction frees at most a fifth of the data, so the second write has to wait for another.
  const Words script = {"EVAL", "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('DBSIZE')",
                        "1"};
  std::uint64_t last = 0;
  for (const char* key : {"first", "second"}) {
    Words words = script;
    words.insert(words.end(), {key, std::string(kQuota * 3 / 4, 'v')});
    last = cluster.submit(leader, words);
  }
  const auto keys = std::get<std::int64_t>(cluster.finish(leader, last).reply.value);
  EXPECT_GT(keys, 50);
  EXPECT_LT(keys, 80);
}

TEST_F(EvictionTest, RefusalsAreNotReportedWhileTheLastKeyIsBeingFreed) {
  Words push = {"RPUSH", "list"};
  push.resize(1000, std::string(900, 'v'));
  call(push);
  configure("maxmemory", std::to_string(kQuota));
  EXPECT_TRUE(call({"SET", "k", "v"}).is_error());
  EXPECT_TRUE(cluster.at(leader).quota_error());
  submit_setting("maxmemory-policy", "allkeys-lru");
  for (int i = 0; i < 20 && keyspace().key_count() > 0; ++i) cluster.run_hop({});
  ASSERT_GT(size(), kQuota);
  EXPECT_FALSE(cluster.at(leader).quota_error());
}

TEST_F(EvictionTest, ImportSuspendsEviction) {
  ASSERT_EQ(call({"KV.IMPORT", "BEGIN", "", "0", "EMPTY"}), kv::Reply::ok());
  call({"SET", "imported", std::string(kQuota, 'v')});
  configure("maxmemory-policy", "allkeys-lru");
  submit_setting("maxmemory", std::to_string(kQuota));
  const Index setting = cluster.at(leader).core().last_index().next();
  for (int i = 0; i < 10; ++i) cluster.run_hop({});
  ASSERT_EQ(cluster.at(leader).core().last_index(), setting) << "an eviction was logged";
  EXPECT_EQ(cluster.call(leader, {"SET", "k", "v"}).outcome, Completion::Outcome::kRefused);
  EXPECT_EQ(keyspace().key_count(), 1U);
}

TEST_F(EvictionTest, EvictionThatIsLoggedAfterTheStartOfAnImportDoesNothing) {
  fill("k", 1);
  const kv::EvictionPolicy policy({.policy = "allkeys-lru"});
  const Bytes eviction = kv::EvictionSampler()
                             .next_request(keyspace(), cluster.state(leader).applied(), policy, 1)
                             .value();
  ASSERT_EQ(call({"KV.IMPORT", "BEGIN", "", "0", "MERGE"}), kv::Reply::ok());
  const auto request = cluster.submit_encoded(leader, eviction, RequestBatch::Mode::kWrite);
  EXPECT_EQ(cluster.finish(leader, request).reply, kv::Reply::ok());
  EXPECT_EQ(keyspace().key_count(), 1U);
}

// The cache takes 30 % of the quota, and a queue that cannot be evicted takes 50 %. The parameter
// is true if the cache is defined by its TTLs, and false if it is defined by its database.
class PartialCacheTest : public EvictionTest, public testing::WithParamInterface<bool> {
 protected:
  PartialCacheTest() {
    if (!GetParam()) configure("eviction-databases", "0");
    evict_with(GetParam() ? "volatile-lru" : "allkeys-lru");
    call_in(1, {"RPUSH", "queue", percent(50)});
    fill("k", 130, /*has_ttl=*/true);
    call({"SET", "text", percent(10), "EX", "1000"});
    Words push = {"RPUSH", "list"};
    push.resize(370, std::string(100, 'v'));
    call(push);
    call({"EXPIRE", "list", "1000"});
  }
  static std::string percent(std::size_t share) { return std::string(kQuota / 100 * share, 'v'); }
  void expect_refusal(std::uint64_t node, std::uint64_t request) {
    const kv::Reply reply = cluster.finish(node, request).reply;
    ASSERT_TRUE(reply.is_error());
    EXPECT_TRUE(std::get<kv::ErrorReply>(reply.value).text.starts_with("OOM"));
    EXPECT_EQ(keyspace().counters().evicted, 0U);
  }
};
INSTANTIATE_TEST_SUITE_P(ByTtl, PartialCacheTest, testing::Bool());

TEST_P(PartialCacheTest, WriteThatCannotFitEvictsNothing) {
  for (const Words& words : std::vector<Words>{
           {"SET", "new", percent(60)},
           {"SET", "new", percent(60), "EX", "1000"},
           {"SET", "text", percent(60), "KEEPTTL"},
           {"APPEND", "text", percent(50)},
           {"SETRANGE", "text", "1000", percent(60)},
           {"KV.ONCE", "client", "1", "RPUSH", "list", percent(50)},
           {"EVAL", "for i = 1, 6 do redis.call('SET', i, ARGV[1]) end", "0", percent(10)}}) {
    SCOPED_TRACE(words[0] + " " + words[1]);
    for (const std::uint64_t node : {leader, cluster.other_than(leader)})
      expect_refusal(node, cluster.submit(node, words));
  }
}

TEST_P(PartialCacheTest, TransactionThatCannotFitEvictsNothing) {
  const std::string value = percent(20);
  const BytesView push[] = {"RPUSH", "new", value};
  Bytes command;
  ASSERT_TRUE(kv::encode_request(push, {}, command));
  Bytes request;
  ASSERT_TRUE(kv::encode_transaction({}, std::vector(3, command), {}, request));
  expect_refusal(leader, cluster.submit_encoded(leader, request, RequestBatch::Mode::kWrite));
}

TEST_P(PartialCacheTest, WriteThatNeedsTheWholeCacheSucceeds) {
  EXPECT_EQ(call_in(1, {"RPUSH", "queue", percent(49)}), kv::Reply::integer(2));
  EXPECT_LE(size(), kQuota);
}

TEST_P(PartialCacheTest, WriteMayUseTheMarginOnceTheCacheIsEmpty) {
  EXPECT_EQ(call({"SET", "new", percent(51)}), kv::Reply::ok());
  EXPECT_EQ(existing("k", 0, 130), 0);
}

}  // namespace
}  // namespace kvcluster::replica
