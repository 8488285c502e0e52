#include <gtest/gtest.h>

#include <cstdint>
#include <set>
#include <string>
#include <utility>

#include "kv/commands/generic/config_command.hpp"
#include "kv/state/keyspace.hpp"
#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

constexpr std::uint64_t kSmall = 100'000;
constexpr std::uint64_t kLarge = 300'000;

// The leader has a small quota, and may evict any key.
class AgreedQuotaTest : public testing::Test {
 protected:
  AgreedQuotaTest() {
    cluster.configure = [this](Options& options) {
      options.max_data_bytes = own.max_data_bytes;
      options.eviction = own.eviction;
      options.is_bound = [this](BytesView name) { return bound.contains(name); };
    };
    restart();
  }
  void restart() {
    for (std::uint64_t id = 1; id <= 3; ++id) {
      cluster.crash(id);
      cluster.start(id);
    }
    leader = cluster.wait_for_leader();
  }

  // Writes 500 kB, and returns the number of writes that were refused.
  int fill(const kv::QuotaSettings& first, const kv::QuotaSettings& second) {
    cluster.quotas[leader % 3 + 1] = first;
    cluster.quotas[(leader + 1) % 3 + 1] = second;
    cluster.run_ms(200);
    int refused = 0;
    for (int i = 0; i < 500; ++i) {
      const auto result = cluster.call(leader, {"SET", std::to_string(i), std::string(1000, 'v')});
      refused += result.reply.is_error() ? 1 : 0;
    }
    return refused;
  }
  // Gives all members `settings`, and stores a value that evicts more.
  int fill_with_bound(const kv::QuotaSettings& settings, BytesView name, BytesView stored) {
    own = settings;
    bound = {name};
    restart();
    const Bytes request = kv::encode_settings(std::array{name, stored}).value();
    cluster.submit_encoded(leader, request, RequestBatch::Mode::kWrite);
    return fill(own, own);
  }
  std::uint64_t size() { return cluster.state(leader).keyspace().sizes().total(); }
  std::uint64_t evicted() { return cluster.state(leader).counters().evicted; }

  kv::QuotaSettings own{kSmall, {"allkeys-lru"}};
  std::set<BytesView> bound;
  ReplicaCluster cluster{3};
  std::uint64_t leader = 0;
};

TEST_F(AgreedQuotaTest, MajorityWithoutQuotaKeepsAllKeys) {
  EXPECT_EQ(fill({}, {}), 0);
  EXPECT_EQ(evicted(), 0U);
}

TEST_F(AgreedQuotaTest, LargerQuotaOfTheMajorityApplies) {
  EXPECT_EQ(fill({kLarge, {"allkeys-lru"}}, {2 * kLarge, {"allkeys-lru"}}), 0);
  EXPECT_LE(size(), kLarge);
  EXPECT_GT(size(), kLarge * 9 / 10);
}

TEST_F(AgreedQuotaTest, OneMemberThatAgreesIsEnough) {
  EXPECT_EQ(fill({}, {kSmall, {"allkeys-lfu"}}), 0);
  EXPECT_LE(size(), kSmall);
}

TEST_F(AgreedQuotaTest, QuotaAndPolicyComeFromTheSameMembers) {
  EXPECT_EQ(fill({kSmall, {"noeviction"}}, {kLarge, {"allkeys-lru"}}), 0);
  EXPECT_GT(size(), kLarge * 9 / 10);
}

TEST_F(AgreedQuotaTest, KeysThatTheMajorityExcludesAreKept) {
  EXPECT_GT(fill({kSmall, {"volatile-lru"}}, {kSmall, {"allkeys-lru", "1"}}), 0);
  EXPECT_EQ(evicted(), 0U);
}

TEST_F(AgreedQuotaTest, ArgumentBoundsTheStoredQuota) {
  EXPECT_EQ(fill_with_bound({kLarge, {"allkeys-lru"}}, "max-data-bytes", "100000"), 0);
  EXPECT_LE(size(), kLarge);
  EXPECT_GT(size(), kLarge * 9 / 10);
}

TEST_F(AgreedQuotaTest, ArgumentBoundsTheStoredPolicyAndKeepsTheQuota) {
  EXPECT_GT(fill_with_bound({kSmall, {"volatile-lru"}}, "maxmemory-policy", "allkeys-lru"), 0);
  EXPECT_EQ(evicted(), 0U);
}

TEST_F(AgreedQuotaTest, ArgumentBoundsTheStoredDatabases) {
  EXPECT_GT(fill_with_bound({kSmall, {"allkeys-lru", "1,2"}}, "eviction-databases", "0,1"), 0);
  EXPECT_EQ(evicted(), 0U);
}

TEST_F(AgreedQuotaTest, NewLeaderKnowsTheSettingsAtOnce) {
  const std::uint64_t next = leader % 3 + 1;
  cluster.run_ms(200);
  const auto quotas = std::exchange(cluster.quotas, {});
  cluster.at(next).set_disk_space({});  // reads the settings before any member has reported
  cluster.quotas = quotas;
  cluster.at(leader).transfer_leadership(cluster.now(), NodeId(next));
  cluster.iterate(leader);
  cluster.run_ms(2);
  ASSERT_EQ(cluster.wait_for_leader(), next);
  EXPECT_TRUE(cluster.call(next, {"SET", "k", std::string(kLarge, 'v')}).reply.is_error());
}

}  // namespace
}  // namespace kvcluster::replica
