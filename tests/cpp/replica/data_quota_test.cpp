#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

constexpr DiskSpace kFullDisk{.state = {.full = true}, .limit_bytes = 0, .hard_limit_bytes = 0};

class DataQuotaTest : public testing::Test {
 protected:
  using Words = std::vector<std::string>;

  [[nodiscard]] std::uint64_t size() {
    return cluster.at(leader).state().keyspace().sizes().total();
  }
  bool accepts(const Words& words) {
    const Completion completion = cluster.call(leader, words);
    EXPECT_EQ(completion.reply.is_error(), completion.outcome == Completion::Outcome::kRefused)
        << words[0];
    return completion.outcome == Completion::Outcome::kReplied;
  }
  void limit_to(std::uint64_t bytes, std::uint64_t hard_bytes) {
    cluster.at(leader).set_disk_space({.limit_bytes = bytes, .hard_limit_bytes = hard_bytes});
  }

  ReplicaCluster cluster{1};
  std::uint64_t leader = cluster.wait_for_leader();
  const std::string kilobyte = std::string(1000, 'v');
};

TEST_F(DataQuotaTest, WriteThatDoesNotFitIsRefusedWhateverItsOwnSize) {
  ASSERT_TRUE(accepts({"SET", "a", std::string(60'000, 'v')}));
  limit_to(100'000, 110'000);
  EXPECT_FALSE(accepts({"COPY", "a", "b"}));
  EXPECT_TRUE(accepts({"SETBIT", "bits", "250000", "1"}));
  EXPECT_FALSE(accepts({"SETBIT", "more", "250000", "1"}));
  EXPECT_EQ(cluster.call(leader, {"DBSIZE"}).reply, kv::Reply::integer(2));
}

TEST_F(DataQuotaTest, BurstCannotExceedLimit) {
  limit_to(300'000, 330'000);
  for (int i = 0; i < 100; ++i) {
    cluster.submit(leader, {"SETBIT", std::to_string(i), "250000", "1"});
    if (i % 10 == 9) cluster.submit(leader, {"COPY", "0", "copy" + std::to_string(i)});
  }
  cluster.run_ms(1000);
  EXPECT_LE(size(), 300'000U);
  EXPECT_GT(size(), 260'000U);
}

TEST_F(DataQuotaTest, MarginAcceptsWhatRedisAccepts) {
  ASSERT_TRUE(accepts({"RPUSH", "q", "1", "2", "3"}));
  limit_to(size(), size() + 10'000);
  EXPECT_FALSE(accepts({"SET", "k", "v"}));
  EXPECT_FALSE(
      accepts({"EVAL", "redis.call('set', 'k', ARGV[1]) redis.call('lpop', 'q')", "0", kilobyte}));
  EXPECT_TRUE(
      accepts({"EVAL", "redis.call('lpop', 'q') redis.call('set', 'k', ARGV[1])", "0", kilobyte}));
  EXPECT_TRUE(accepts({"EVAL", "#!lua flags=allow-oom\nredis.call('set', 'l', 1)", "0"}));
  EXPECT_TRUE(accepts({"RPOPLPUSH", "q", "active"}));
  EXPECT_TRUE(accepts({"RENAME", "k", kilobyte}));
  EXPECT_FALSE(accepts({"RENAME", "l", std::string(10'000, 'k')}));
}

TEST_F(DataQuotaTest, BeyondMarginOnlyWritesThatAddNothingPass) {
  ASSERT_TRUE(accepts({"MSET", "a", "v", "b", "v", "c", "v"}));
  ASSERT_TRUE(accepts({"SET", "due", "v", "PX", "300"}));
  Words push(2000, "element");
  push[0] = "RPUSH";
  ASSERT_TRUE(accepts(push));
  cluster.at(leader).set_disk_space(kFullDisk);
  EXPECT_FALSE(accepts({"APPEND", "a", "v"}));
  EXPECT_FALSE(accepts({"EXPIRE", "a", "100"}));
  EXPECT_TRUE(accepts({"SET", "a", "w"}));
  EXPECT_TRUE(accepts({"PUBLISH", "news", kilobyte}));
  EXPECT_TRUE(accepts({"KV.ONCE", "new", "1", "GETDEL", "b"}));
  EXPECT_TRUE(accepts({"EVAL", "return redis.call('del', 'c')", "0"}));
  EXPECT_TRUE(accepts(
      {"EVAL", "redis.call('del', 'element') redis.call('set', 'a', ARGV[1])", "0", kilobyte}))
      << "garbage counts as freed";
  cluster.run_ms(500);
  EXPECT_EQ(cluster.call(leader, {"DBSIZE"}).reply, kv::Reply::integer(1))
      << "keys must still expire";
}

TEST_F(DataQuotaTest, SessionsAndScriptsAreBoundedOnFullDisk) {
  ASSERT_TRUE(accepts({"SET", "a", "v"}));
  cluster.at(leader).set_disk_space(kFullDisk);
  for (int i = 0; i < 1000; ++i) {
    const std::string id = std::to_string(i);
    cluster.submit(leader, {"KV.ONCE", "abort" + id, "1", "ABORT"});
    cluster.submit(leader, {"KV.ONCE", "limit" + id, "1", "EVAL", "return ('x'):rep(1e9)", "0"});
    cluster.submit(leader, {"SCRIPT", "LOAD", "return " + id});
  }
  cluster.run_ms(3000);
  EXPECT_LT(size(), 40'000U);
  EXPECT_TRUE(accepts({"KV.ONCE", "operator", "1", "DEL", "a"}));
}

TEST_F(DataQuotaTest, PendingPopsAreBoundedOnFullDisk) {
  const std::string key(100'000, 'k');
  Words push(100, "element");
  push[0] = "RPUSH";
  push[1] = key;
  ASSERT_TRUE(accepts(push));
  cluster.at(leader).set_disk_space(kFullDisk);
  Bytes pop;
  ASSERT_TRUE(kv::encode_blocking_request(std::vector<BytesView>{"BLPOP", key, "0"}, {}, pop,
                                          {.node = NodeId(leader)}));
  for (int i = 0; i < 50; ++i)
    cluster.finish(leader, cluster.submit_encoded(leader, pop, RequestBatch::Mode::kWrite));
  EXPECT_GT(size(), 1'000'000U);
  EXPECT_LT(size(), 1'200'000U);
}

TEST_F(DataQuotaTest, EntryMustFitInLog) {
  cluster.at(leader).set_disk_space({.limit_bytes = 0, .max_entry_bytes = 500});
  EXPECT_FALSE(accepts({"PUBLISH", "news", kilobyte}));
  EXPECT_TRUE(accepts({"PUBLISH", "news", "short"}));
}

TEST(DataQuota, AcceptsWritesWhileQuorumHasDiskSpace) {
  ReplicaCluster cluster;
  const auto first = cluster.wait_for_leader();
  cluster.at(first).set_disk_space(kFullDisk);
  cluster.run_ms(5'000);
  const auto second = cluster.wait_for_leader();
  ASSERT_NE(second, first);
  EXPECT_EQ(cluster.call(first, {"SET", "k", "v"}).reply, kv::Reply::ok())
      << "a node with a full disk must still forward";

  for (const std::uint64_t id : {1U, 2U, 3U}) {
    if (id != second) cluster.at(id).set_disk_space(kFullDisk);
  }
  cluster.run_ms(1'000);
  const Completion rejected = cluster.call(second, {"SET", "new", "w"});
  EXPECT_EQ(rejected.outcome, Completion::Outcome::kRefused) << "no quorum has disk space";
  EXPECT_EQ(cluster.call(second, {"DEL", "other"}).outcome, Completion::Outcome::kReplied);
  EXPECT_EQ(cluster.call(second, {"GET", "k"}).reply, kv::Reply::bulk("v"));
}

}  // namespace
}  // namespace kvcluster::replica
