#include "replica/clock/purge_schedule.hpp"

#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

using namespace std::chrono_literals;

class PurgeScheduleTest : public testing::Test {
 protected:
  PurgeScheduleTest() { schedule.on_proposed(start, 1); }

  const Instant start{100s};
  PurgeSchedule schedule;
};

TEST_F(PurgeScheduleTest, OnePurgeInFlightWithoutBacklog) {
  EXPECT_EQ(schedule.next(), Instant::max());
  schedule.on_applied(2ms, false);
  EXPECT_EQ(schedule.allowed(start + 1s), 1U);
}

TEST_F(PurgeScheduleTest, SteadyExpiriesShareAPurge) {
  schedule.on_applied(0ms, false);
  EXPECT_EQ(schedule.allowed(start + 9ms), 0U);
  EXPECT_EQ(schedule.allowed(start + 10ms), 1U);
}

TEST_F(PurgeScheduleTest, BacklogUsesOneThirdOfTime) {
  schedule.on_applied(2ms, true);
  EXPECT_EQ(schedule.allowed(start + 5ms), 0U);
  EXPECT_EQ(schedule.allowed(start + 6ms), 1U);
  EXPECT_EQ(schedule.allowed(start + 60ms), 10U);
  schedule.on_proposed(start + 60ms, 10);
  EXPECT_EQ(schedule.allowed(start + 1s), PurgeSchedule::kMaxInFlight - 10);
}

TEST_F(PurgeScheduleTest, SlowPurgeDoesNotSuspendExpiry) {
  schedule.on_applied(1min, true);
  EXPECT_GT(schedule.allowed(start + 1min), 0U);
}

TEST_F(PurgeScheduleTest, ElectionResetsInFlightCount) {
  schedule.on_elected();
  EXPECT_EQ(schedule.allowed(start + 1s), 1U);
}

TEST(Purges, IdleClusterDrainsBacklogThenStops) {
  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  for (int i = 0; i < 5000; ++i) {
    cluster.submit(leader, {"SET", std::to_string(i), "v", "PX", "100"});
  }
  cluster.iterate(leader);
  cluster.run_ms(300);
  EXPECT_EQ(cluster.state(leader).counters().expired, 5000U);
  const Index last = cluster.state(leader).applied();
  cluster.run_ms(2000);
  EXPECT_EQ(cluster.state(leader).applied(), last);
  cluster.expect_equal_states();
}

}  // namespace
}  // namespace kvcluster::replica
