#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "kv/commands/generic/config_command.hpp"
#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

// The parameter is true if the clients use the leader.
class RehearserTest : public testing::TestWithParam<bool> {
 protected:
  static constexpr int kKeys = 300;
  static std::string key(int number) { return "k" + std::to_string(number); }

  RehearserTest() {
    for (int i = 0; i < kKeys; ++i) cluster.call(leader, {"SET", key(i), "1"});
    cluster.run_ms(100);
  }
  void evict(std::uint64_t id) {
    cluster.table(id).evict();
    cluster.page_faults[id] = 1;
    cluster.run_ms(100);
  }
  void run() {
    cluster.iterate(node);
    cluster.run_ms(10);
  }
  std::size_t complete_reads(std::uint64_t id) {
    const std::size_t reads = cluster.table(id).complete_reads();
    run();
    return reads;
  }
  [[nodiscard]] bool is_done(std::uint64_t id) const { return cluster.completions.contains(id); }
  [[nodiscard]] kv::Reply reply(std::uint64_t id) const { return cluster.completions.at(id).reply; }

  ReplicaCluster cluster{3};
  std::uint64_t leader = cluster.wait_for_leader();
  std::uint64_t node = GetParam() ? leader : cluster.other_than(leader);
};

TEST_P(RehearserTest, ColdReadDelaysOnlyItsConnection) {
  evict(node);
  const auto cold = cluster.submit(node, {"GET", key(0)});
  cluster.submit(node, {"GET", key(1)});
  const auto behind = cluster.submit(node, {"INCR", "new"});
  const auto other = cluster.submit(node, {"INCR", "new"}, 2);
  run();
  EXPECT_FALSE(is_done(cold));
  EXPECT_EQ(reply(other), kv::Reply::integer(1));
  EXPECT_EQ(complete_reads(node), 2U);
  EXPECT_EQ(reply(cold), bulk("1"));
  EXPECT_EQ(reply(behind), kv::Reply::integer(2));
  EXPECT_EQ(cluster.table(node).blocking_reads, 0U);
  EXPECT_EQ(cluster.at(node).cold_reads().waits, 2U);
  EXPECT_GE(cluster.at(node).cold_reads().wait_time, std::chrono::milliseconds(20));
}

TEST_P(RehearserTest, ColdWriteWaitsOutsideTheLog) {
  evict(leader);
  const auto cold = cluster.submit(node, {"INCR", key(0)});
  const auto behind = cluster.submit(node, {"INCR", "new"});
  cluster.submit(node, {"INCR", key(1)});
  const auto other = cluster.submit(node, {"INCR", "new"}, 2);
  run();
  EXPECT_FALSE(is_done(cold));
  EXPECT_EQ(reply(other), kv::Reply::integer(1));
  EXPECT_EQ(complete_reads(leader), 2U);
  EXPECT_EQ(reply(cold), kv::Reply::integer(2));
  EXPECT_EQ(reply(behind), kv::Reply::integer(2));
  EXPECT_EQ(cluster.table(leader).blocking_reads, 0U);
}

TEST_P(RehearserTest, ColdWriteRunsOnceAfterALeaderChange) {
  evict(leader);
  const auto cold = cluster.submit(node, {"INCR", key(0)});
  run();
  cluster.make_leader(cluster.other_than(leader));
  EXPECT_EQ(cluster.finish(node, cold).reply, kv::Reply::integer(2));
  EXPECT_EQ(cluster.call(node, {"GET", key(0)}).reply, bulk("2"));
}

TEST_P(RehearserTest, FollowerRequestsTheRecordsOfManyEntries) {
  const std::uint64_t follower = cluster.other_than(leader);
  evict(follower);
  for (int i = 0; i < kKeys; ++i) cluster.submit(node, {"INCR", key(i)});
  run();
  for (int i = 0; i < 4; ++i) complete_reads(follower);
  EXPECT_EQ(cluster.table(follower).blocking_reads, 0U);
  cluster.expect_equal_states();
}

TEST_P(RehearserTest, ExpiryRequestsManyKeys) {
  for (int i = 0; i < kKeys; ++i) cluster.submit(leader, {"PEXPIRE", key(i), "500"});
  cluster.call(leader, {"DBSIZE"});
  evict(node);
  cluster.run_ms(500);
  for (int i = 0; i < 4; ++i) complete_reads(node);
  EXPECT_EQ(cluster.state(node).key_count(), 0U);
  EXPECT_LE(cluster.table(node).blocking_reads, 1U) << "the leader looks up the next expiry time";
}

TEST_P(RehearserTest, EvictionDoesNotBlock) {
  evict(node);
  const BytesView settings[] = {"maxmemory-policy", "allkeys-lru", "maxmemory", "5000"};
  cluster.submit_encoded(node, kv::encode_settings(settings).value(), RequestBatch::Mode::kWrite);
  const auto write = cluster.submit(node, {"SET", "new", "1"});
  for (int i = 0; i < 100; ++i) complete_reads(node);
  EXPECT_EQ(reply(write), kv::Reply::ok());
  EXPECT_GT(cluster.state(node).counters().evicted, 100U);
  EXPECT_EQ(cluster.table(node).blocking_reads, 0U);
}

TEST_P(RehearserTest, RequestRunsIfItsRecordNeverArrives) {
  evict(node);
  EXPECT_EQ(cluster.call(node, {"GET", key(0)}).reply, bulk("1"));
  EXPECT_EQ(cluster.table(node).blocking_reads, 1U);
  EXPECT_EQ(cluster.call(node, {"INCR", key(1)}).reply, kv::Reply::integer(2));
}

TEST_P(RehearserTest, RehearsalsStopWhileNothingIsCold) {
  evict(node);
  cluster.call(node, {"SET", "large", std::string(1U << 20U, 'v')});
  for (int i = 0; i < 300; ++i) {
    cluster.call(node, {"BITCOUNT", "large"});
  }
  EXPECT_EQ(cluster.call(node, {"GET", key(0)}).reply, bulk("1"));
  EXPECT_EQ(complete_reads(node), 0U);
}

TEST_P(RehearserTest, RehearsalDoesNotChangeTheVariablesOfALibrary) {
  evict(leader);
  cluster.call(node, {"FUNCTION", "LOAD",
                      "#!lua name=l\nlocal n = 0 "
                      "redis.register_function('f', function() n = n + 1 return n end)"});
  EXPECT_EQ(cluster.call(node, {"FCALL", "f", "0"}).reply, kv::Reply::integer(1));
  EXPECT_EQ(cluster.call(node, {"FCALL", "f", "0"}).reply, kv::Reply::integer(2));
}

INSTANTIATE_TEST_SUITE_P(LeaderAndFollower, RehearserTest, testing::Bool());

}  // namespace
}  // namespace kvcluster::replica
