// A follower lets all else come before applying, for a short time and only while nobody waits.
#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

using namespace std::chrono_literals;

class Leisure : public testing::Test {
 protected:
  Leisure() {
    cluster.run_ms(100);
    cluster.table(follower).is_full = true;  // it applies nothing meanwhile
    for (int i = 0; i < 300; ++i) cluster.submit(leader, {"INCR", "n"});
    cluster.turn(leader);
    cluster.run_ms(2);
  }
  std::uint64_t applied_at(Instant now) {
    cluster.table(follower).is_full = false;
    const Index before = cluster.state(follower).applied();
    EXPECT_TRUE(cluster.at(follower).apply(now));
    return cluster.state(follower).applied().value() - before.value();
  }

  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  const std::uint64_t follower = cluster.other_than(leader);
};

TEST_F(Leisure, AFollowerAppliesSmallPartsUntilItsTimeIsOver) {
  EXPECT_TRUE(cluster.at(follower).is_at_leisure(cluster.now() + 20ms));
  EXPECT_EQ(applied_at(cluster.now() + 20ms), 64U);
  EXPECT_FALSE(cluster.at(follower).is_at_leisure(cluster.now() + 25ms));
  EXPECT_EQ(applied_at(cluster.now() + 25ms), 300U - 64U);
}

TEST_F(Leisure, EndsWhenAReadWaitsForItsState) {
  cluster.submit(follower, {"GET", "n"}, 1, RequestBatch::Mode::kLocalRead,
                 cluster.state(leader).applied());
  cluster.turn(follower);
  EXPECT_EQ(applied_at(cluster.now()), 300U);
}

TEST_F(Leisure, EndsWhenAWriteOfItsClientsIsUnderWay) {
  cluster.submit(follower, {"INCR", "n"});
  cluster.turn(follower);
  EXPECT_EQ(applied_at(cluster.now()), 300U);
}

}  // namespace
}  // namespace kvcluster::replica
