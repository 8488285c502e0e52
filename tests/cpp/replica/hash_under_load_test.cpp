// Checksums are also compared under a load that changes many pages.
#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

using namespace std::chrono_literals;

// Generates load by writing to a hash in which each field fills a page.
class HashUnderLoadTest : public testing::Test {
 protected:
  static constexpr std::size_t kFields = 6000;
  static constexpr std::size_t kFieldsPerWrite = 300;

  // Writes every 10 ms.
  void write_for(Duration duration) {
    for (const Instant end = cluster.now() + duration; cluster.now() < end;) {
      std::vector<std::string> args = {"HSET", "h"};
      for (std::size_t i = 0; i < kFieldsPerWrite; ++i, ++written_) {
        args.push_back(std::to_string(written_ % kFields));
        args.push_back(std::to_string(written_) + std::string(600, 'v'));
      }
      last = cluster.call(leader, args).index;
    }
  }
  std::uint64_t comparisons() { return cluster.at(follower).state_hash_status().comparisons; }

  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  const std::uint64_t follower = cluster.other_than(leader);
  Index last;

 private:
  std::size_t written_ = 0;
};

TEST_F(HashUnderLoadTest, ComparesSeveralTimesPerSecond) {
  write_for(200ms);
  const std::uint64_t before = comparisons();
  write_for(2s);
  EXPECT_GE(comparisons() - before, 10U);
  EXPECT_EQ(cluster.at(leader).state_hash_status().mismatches, 0U);
}

TEST_F(HashUnderLoadTest, ComparesEveryHeartbeatAfterLoadEnds) {
  write_for(300ms);
  cluster.run_ms(1100);
  for (const std::uint64_t id : {1U, 2U, 3U})
    EXPECT_GE(cluster.at(id).state_hash_status().verified, last);
  const Index small = cluster.call(leader, {"SET", "k", "v"}).index;
  cluster.run_ms(100);
  EXPECT_GE(cluster.at(leader).state_hash_status().verified, small);
  cluster.expect_equal_states();
}

TEST_F(HashUnderLoadTest, DetectsDivergence) {
  cluster.call(leader, {"SET", "n", "1"});
  cluster.run_ms(100);
  write_for(200ms);
  cluster.table(follower).erase(kv::Space::kData, kv::TableKey({}, "n").view());
  cluster.call(leader, {"INCR", "n"});
  write_for(1s + 100ms);
  EXPECT_TRUE(cluster.diverged(follower));
  EXPECT_FALSE(cluster.diverged(leader));
}

}  // namespace
}  // namespace kvcluster::replica
