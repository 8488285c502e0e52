#include "testing/sim/resp/outages.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <initializer_list>

namespace kvcluster::sim {
namespace {

using std::chrono::milliseconds;

Instant at_ms(int ms) { return Instant(milliseconds(ms)); }

class OutagesTest : public ::testing::Test {
 protected:
  OutagesTest() {
    profile_.replica.raft.heartbeat_interval = milliseconds(50);
    profile_.replica.raft.election_timeout_max = milliseconds(300);
    for (std::uint8_t id = 1; id <= 5; ++id)
      members_.members.push_back({NodeId(id), raft::MemberRole::kVoter, {}, {}});
  }

  // Node 1 leads, and hears from `followers` at every heartbeat until `end_ms`.
  void run_until(int end_ms, std::initializer_list<std::uint8_t> followers) {
    for (; now_ms_ < end_ms; now_ms_ += 50) {
      for (const std::uint8_t id : followers) outages_.on_message(1, members_, id, at_ms(now_ms_));
    }
  }
  [[nodiscard]] bool had_outage(std::uint8_t node, int begin_ms) const {
    return outages_.had_outage(node, at_ms(begin_ms), at_ms(now_ms_));
  }
  [[nodiscard]] bool had_long_absence(std::uint8_t node) const {
    return outages_.had_long_absence(node, at_ms(0), at_ms(now_ms_));
  }

  Profile profile_;
  raft::Configuration members_;
  Outages outages_{profile_};
  int now_ms_ = 0;
};

TEST_F(OutagesTest, OnlyTheSilentMemberHasAnOutage) {
  run_until(1000, {2, 3, 4, 5});
  run_until(4000, {2, 3, 4});
  run_until(8000, {2, 3, 4, 5});
  EXPECT_TRUE(had_outage(5, 0));
  EXPECT_TRUE(had_long_absence(5));
  EXPECT_FALSE(had_outage(1, 0));
  EXPECT_FALSE(had_outage(2, 0));
}

TEST_F(OutagesTest, AnOldOutageExcusesNothing) {
  run_until(3000, {2, 3, 4});
  run_until(8000, {2, 3, 4, 5});
  EXPECT_FALSE(had_outage(5, 5000));
}

TEST_F(OutagesTest, MajorityThatWaitsForASnapshotIsAnOutageButNoAbsence) {
  for (; now_ms_ < 4000; now_ms_ += 50) {
    outages_.on_message(1, members_, 2, at_ms(now_ms_));
    outages_.on_message(1, members_, 3, at_ms(now_ms_), /*needs_snapshot=*/true);
  }
  EXPECT_TRUE(had_outage(1, 0));
  EXPECT_FALSE(had_long_absence(1));
}

TEST_F(OutagesTest, HungDiskIsAnOutageButNoAbsence) {
  outages_.on_disk_hung(5, at_ms(0));
  run_until(300, {2, 3, 4, 5});
  EXPECT_FALSE(had_outage(5, 0));
  run_until(3000, {2, 3, 4, 5});
  EXPECT_TRUE(had_outage(5, 2900));
  EXPECT_FALSE(had_long_absence(5));
  outages_.on_disk_resumed(5, at_ms(now_ms_));
  run_until(8000, {2, 3, 4, 5});
  EXPECT_FALSE(had_outage(5, 5000));
}

TEST_F(OutagesTest, LossOfTheMajorityIsAnOutageButNoAbsence) {
  run_until(1000, {2, 3, 4, 5});
  run_until(9000, {2});
  run_until(10'000, {2, 3, 4, 5});
  for (std::uint8_t node = 1; node <= 5; ++node) {
    EXPECT_TRUE(had_outage(node, 0)) << int{node};
    EXPECT_FALSE(had_long_absence(node)) << int{node};
  }
}

TEST_F(OutagesTest, PausedNodeRunsAgainAtTheEndOfItsPause) {
  outages_.set_paused(2, true, at_ms(100));
  outages_.set_paused(2, false, at_ms(900));
  outages_.set_paused(2, false, at_ms(2000));  // a later crash
  EXPECT_EQ(outages_.next_running(2, at_ms(50)), at_ms(50));
  EXPECT_EQ(outages_.next_running(2, at_ms(500)), at_ms(900));
  EXPECT_EQ(outages_.next_running(2, at_ms(1000)), at_ms(1000));
  EXPECT_EQ(outages_.next_running(3, at_ms(500)), at_ms(500));
}

TEST_F(OutagesTest, PausedSoleVoterHasNoOutage) {
  outages_.on_iteration(1, /*leads_alone=*/true, at_ms(0));
  now_ms_ = 3000;
  outages_.on_iteration(1, /*leads_alone=*/true, at_ms(now_ms_));
  EXPECT_FALSE(had_outage(1, 0));
}

}  // namespace
}  // namespace kvcluster::sim
