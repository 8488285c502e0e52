#include "base/delay_comparison.hpp"

#include <gtest/gtest.h>

#include <chrono>

namespace kvcluster {
namespace {

using namespace std::chrono_literals;

class DelayComparisonTest : public ::testing::Test {
 protected:
  // Adds rounds in which node 1 has `sample`, and nodes 2 and 3 have `others`.
  void add(int rounds, DelayComparison::Sample sample, Duration others = 1ms) {
    for (int i = 0; i < rounds; ++i) delays_.add({{1, sample}, {2, {others}}, {3, {others}}});
  }

  DelayComparison delays_;
};

TEST_F(DelayComparisonTest, NodeIsLateBeyondTwiceTheShortestDelayPlusAMargin) {
  add(1, {45ms}, 10ms);
  EXPECT_FALSE(delays_.is_late(1));
  add(1, {46ms}, 10ms);
  EXPECT_TRUE(delays_.is_late(1));
  EXPECT_FALSE(delays_.is_late(2));
}

TEST_F(DelayComparisonTest, NobodyIsSickWhenAllAreSlow) {
  add(40, {3s}, 2s);
  EXPECT_FALSE(delays_.is_stalled(1));
  EXPECT_FALSE(delays_.is_slow(1));
}

TEST_F(DelayComparisonTest, StallNeedsALongDelayAndThreeLateRounds) {
  add(2, {5s});
  EXPECT_FALSE(delays_.is_stalled(1));
  add(1, {5s});
  EXPECT_TRUE(delays_.is_stalled(1));
  add(1, {kStallDelay});
  EXPECT_FALSE(delays_.is_stalled(1));
}

TEST_F(DelayComparisonTest, WorkingNodeIsNotStalled) {
  add(3, {.delay = 5s, .is_working = true});
  EXPECT_FALSE(delays_.is_stalled(1));
}

TEST_F(DelayComparisonTest, NodeIsSlowAfterEightLateRoundsUntilTheyAreOld) {
  add(7, {50ms});
  EXPECT_FALSE(delays_.is_slow(1));
  add(1, {50ms});
  add(25, {1ms});
  EXPECT_TRUE(delays_.is_slow(1));
  EXPECT_EQ(delays_.late_rounds(1), 8U);
  add(1, {1ms});
  EXPECT_FALSE(delays_.is_slow(1));
}

TEST_F(DelayComparisonTest, SinglePauseIsNotSlowness) {
  for (int round = 1; round <= 30; ++round) add(1, {round * kProbeInterval});
  EXPECT_FALSE(delays_.is_slow(1));
}

TEST_F(DelayComparisonTest, LoadedNodeIsNotSlow) {
  add(30, {.delay = 50ms, .is_loaded = true});
  EXPECT_FALSE(delays_.is_slow(1));
}

TEST_F(DelayComparisonTest, NodesThatAreLateInTurnAreNotSlow) {
  for (int i = 0; i < 20; ++i) {
    add(1, {50ms}, 1ms);
    add(1, {1ms}, 50ms);
  }
  EXPECT_FALSE(delays_.is_slow(1));
  EXPECT_FALSE(delays_.is_slow(2));
}

TEST_F(DelayComparisonTest, AbsentNodeIsForgotten) {
  add(10, {5s});
  delays_.add({{2, {1ms}}});
  add(1, {5s});
  EXPECT_FALSE(delays_.is_stalled(1));
  EXPECT_FALSE(delays_.is_slow(1));
}

TEST(FollowingLoad, SlownessSoonAfterAMoveStopsMovesForTenMinutes) {
  FollowingLoad load;
  EXPECT_TRUE(load.on_slow(Instant{0s}));
  load.on_left(Instant{0s});
  EXPECT_FALSE(load.on_slow(Instant{59s}));
  EXPECT_FALSE(load.on_slow(Instant{58s + 10min}));
  EXPECT_TRUE(load.on_slow(Instant{59s + 10min}));
}

TEST(FollowingLoad, LaterSlownessIsANewFault) {
  FollowingLoad load;
  load.on_left(Instant{0s});
  EXPECT_TRUE(load.on_slow(Instant{1min}));
}

}  // namespace
}  // namespace kvcluster
