#include "proxy/node_chooser.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <chrono>

namespace kvcluster::proxy {
namespace {

using std::chrono::microseconds;
using std::chrono::milliseconds;
using std::chrono::minutes;
using std::chrono::seconds;
using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

struct Behavior {
  Outcome outcome;
  Duration delay{};
  bool do_reads_hang = false;
  bool is_loaded = false;
  bool is_probed = true;
};
constexpr Behavior kReady{Outcome::kPassed};
constexpr Behavior kLeaderless{.outcome = Outcome::kNotReady, .do_reads_hang = true};
constexpr Behavior kLagging{Outcome::kNotReady};
constexpr Behavior kHungDisk{.outcome = Outcome::kPassed, .do_reads_hang = true};
constexpr Behavior kSlow{Outcome::kPassed, milliseconds(60)};
constexpr Behavior kLoaded{
    .outcome = Outcome::kPassed, .delay = milliseconds(60), .is_loaded = true};
constexpr Behavior kFrozen{Outcome::kUnanswered};
constexpr Behavior kKilled{.outcome = Outcome::kRefused, .is_probed = false};
constexpr Behavior kOld{.outcome = Outcome::kPassed, .is_probed = false};
constexpr Behavior kOldWithoutHttp{.outcome = Outcome::kRejected, .is_probed = false};

// Reports on three nodes as the Prober does.
class NodeChooserTest : public ::testing::Test {
 protected:
  void run(std::array<Behavior, 3> nodes, Duration length = kProbeInterval) {
    for (const Instant end = now + length; now < end;) {
      now += kProbeInterval;
      Measurements round;
      for (NodeIndex index = 0; index < nodes.size(); ++index) {
        const Behavior& node = nodes[index];
        const bool is_silent = node.outcome == Outcome::kUnanswered;
        Duration& wait = waits[index];
        wait = is_silent || node.do_reads_hang ? wait + kProbeInterval : Duration{};
        CheckResult result{node.outcome, reason, now};
        if (node.outcome == Outcome::kRefused) ++run_ids[index];
        if (result.has_answer() && node.is_probed && distances) {
          result.offer = {"cluster", run_ids[index], {}};
          result.round_trip = (*distances)[index];
        }
        if (!is_silent || wait > kStallDelay) record(chooser.on_result(index, result, now));
        if (!node.is_probed) continue;
        round[index] = {{node.delay + wait, node.is_loaded, wait <= kStallDelay},
                        is_silent ? wait : Duration{}};
      }
      record(chooser.on_round(round, is_pinned, now));
      if (!is_pinned) record(chooser.return_to_nearer_node(now));
    }
  }

  void record(const LogLines& lines) { log.insert(log.end(), lines.begin(), lines.end()); }

  void start_on_first_node() {
    run({kReady, kReady, kReady}, seconds(10));
    ASSERT_EQ(chooser.node_in_use(), 0);
    log.clear();
  }

  Instant now{seconds(100)};
  NodeChooser chooser{{{"a", 1}, {"b", 1}, {"c", 1}}, now};
  std::array<Duration, 3> waits{};
  std::optional<std::array<Duration, 3>> distances;
  std::array<std::uint64_t, 3> run_ids{1, 1, 1};
  bool is_pinned = false;
  std::string reason = "reason";
  std::vector<std::string> log;
};

TEST_F(NodeChooserTest, WaitsBrieflyForThePreferredNode) {
  for (const NodeIndex node : {NodeIndex{2}, NodeIndex{0}}) {
    EXPECT_FALSE(chooser.has_started());
    record(chooser.on_result(node, {}, now));
  }
  EXPECT_THAT(log, ElementsAre("node c:1 is ready", "node a:1 is ready", "using node a:1"));
}

TEST_F(NodeChooserTest, FrozenNodeDoesNotDelayTheStart) {
  run({kFrozen, kReady, kReady}, milliseconds(250));
  EXPECT_EQ(chooser.node_in_use(), 1);
}

TEST_F(NodeChooserTest, StartsWithoutANodeIfAllAreDown) {
  run({kKilled, kKilled, kKilled});
  EXPECT_TRUE(chooser.has_started());
  EXPECT_FALSE(chooser.node_in_use());
  EXPECT_THAT(log, Contains(HasSubstr("warning: the client port a:1 does not answer")));
  run({kKilled, kKilled, kReady});
  EXPECT_EQ(chooser.node_in_use(), 2);
}

TEST_F(NodeChooserTest, DoesNotPreferAnUpgradedNode) {
  run({kOld, kReady, kReady}, seconds(30));
  EXPECT_EQ(chooser.node_in_use(), 0);
}

TEST_F(NodeChooserTest, UsesANodeThatCannotBeCheckedAsTheLastResort) {
  run({kOldWithoutHttp, kOldWithoutHttp, kOldWithoutHttp}, seconds(30));
  EXPECT_EQ(chooser.node_in_use(), 0);
  EXPECT_FALSE(chooser.reaches_no_node(now));
  run({kFrozen, kOldWithoutHttp, kOldWithoutHttp}, seconds(2));
  EXPECT_EQ(chooser.node_in_use(), 1);
  run({kReady, kOldWithoutHttp, kOldWithoutHttp}, seconds(2));
  EXPECT_EQ(chooser.node_in_use(), 0);
}

TEST_F(NodeChooserTest, StartsOnTheNearestNodeAndFailsOverToTheNextNearest) {
  distances = {{milliseconds(30), microseconds(700), microseconds(150)}};
  run({kReady, kReady, kReady}, seconds(1));
  EXPECT_EQ(chooser.node_in_use(), 2);
  EXPECT_EQ(chooser.moves(), 0);
  run({kReady, kReady, kKilled});
  EXPECT_EQ(chooser.node_in_use(), 1);
}

TEST_F(NodeChooserTest, KeepsItsOrderAmongAboutEquallyNearNodes) {
  distances = {{microseconds(350), microseconds(80), microseconds(100)}};
  run({kReady, kReady, kReady}, minutes(3));
  EXPECT_EQ(chooser.node_in_use(), 0);
  EXPECT_EQ(chooser.moves(), 0);
}

TEST_F(NodeChooserTest, ReturnsAfterAMinuteOfHealthOnceAllConnectionsCanMove) {
  distances = {{microseconds(150), milliseconds(1), milliseconds(1)}};
  start_on_first_node();
  run({kKilled, kReady, kReady});
  run({kReady, kReady, kReady}, seconds(50));
  run({kLagging, kReady, kReady});
  run({kReady, kReady, kReady}, seconds(59));
  is_pinned = true;
  run({kReady, kReady, kReady}, minutes(2));
  EXPECT_EQ(chooser.node_in_use(), 1);
  is_pinned = false;
  run({kReady, kReady, kReady});
  EXPECT_EQ(log.back(), "using node a:1 instead of b:1, which is farther away");
}

TEST_F(NodeChooserTest, ReturnsToASickNodeOnlyAfterItsRestart) {
  distances = {{microseconds(150), milliseconds(1), milliseconds(1)}};
  for (const Behavior& sickness : {kSlow, kFrozen, kHungDisk}) {
    start_on_first_node();
    run({sickness, kReady, kReady}, seconds(2));
    run({kReady, kReady, kReady}, minutes(15));
    EXPECT_EQ(chooser.node_in_use(), 1);
    run({kKilled, kReady, kReady});
    run({kReady, kReady, kReady}, seconds(61));
    EXPECT_EQ(chooser.node_in_use(), 0);
  }
}

TEST_F(NodeChooserTest, ReturnsOnlyAMinuteAfterLeavingOnRequest) {
  distances = {{microseconds(150), milliseconds(1), milliseconds(1)}};
  run({kReady, kReady, kReady}, minutes(2));
  record(chooser.leave({}, "asks", now));
  run({kReady, kReady, kReady}, seconds(59));
  EXPECT_EQ(chooser.node_in_use(), 1);
  run({kReady, kReady, kReady}, seconds(2));
  EXPECT_EQ(chooser.node_in_use(), 0);
}

TEST_F(NodeChooserTest, ReturnsAfterAFailureOfItsOwnNetwork) {
  distances = {{microseconds(150), milliseconds(1), milliseconds(1)}};
  start_on_first_node();
  run({kFrozen, kFrozen, kFrozen}, seconds(2));
  run({kFrozen, kReady, kReady}, seconds(1));
  EXPECT_EQ(chooser.node_in_use(), 1);
  run({kReady, kReady, kReady}, seconds(65));
  EXPECT_EQ(chooser.node_in_use(), 0);
}

TEST_F(NodeChooserTest, DoesNotTakeLoadForDistance) {
  constexpr Behavior kSaturated{.outcome = Outcome::kPassed, .is_loaded = true};
  distances = {{milliseconds(2), microseconds(100), microseconds(100)}};
  run({kSaturated, kKilled, kKilled}, seconds(1));
  run({kSaturated, kReady, kReady}, minutes(3));
  EXPECT_EQ(chooser.moves(), 0);
}

TEST_F(NodeChooserTest, ElectionMovesNothing) {
  start_on_first_node();
  run({kLeaderless, kHungDisk, kKilled}, milliseconds(750));
  run({kLeaderless, kLeaderless, kKilled}, seconds(30));
  run({kLeaderless, kReady, kKilled}, 2 * kProbeInterval);
  run({kReady, kReady, kKilled}, seconds(5));
  EXPECT_EQ(chooser.moves(), 0);
}

TEST_F(NodeChooserTest, LeavesANodeThatIsNotReadyForASecondAndDoesNotReturn) {
  start_on_first_node();
  run({kLagging, kReady, kReady}, milliseconds(990));
  EXPECT_EQ(chooser.node_in_use(), 0);
  run({kLagging, kReady, kReady}, milliseconds(180));
  EXPECT_THAT(log, Contains(HasSubstr("using node b:1 instead of a:1")));
  run({kReady, kReady, kReady}, seconds(30));
  EXPECT_EQ(chooser.node_in_use(), 1);
}

TEST_F(NodeChooserTest, LeavesARefusingOrStoppingNodeAtOnce) {
  start_on_first_node();
  run({kKilled, kReady, kReady});
  EXPECT_EQ(chooser.node_in_use(), 1);
  record(chooser.on_result(1, {.detail = "", .is_stopping = true}, now));
  EXPECT_EQ(log.back(), "using node c:1 instead of b:1, which is not usable: it is stopping");
}

TEST_F(NodeChooserTest, PrefersTheNodeThatWasReadyLastDuringAnElection) {
  start_on_first_node();
  run({kReady, kLeaderless, kReady}, seconds(2));
  run({kLeaderless, kLeaderless, kLeaderless});
  run({kKilled, kLeaderless, kLeaderless});
  EXPECT_EQ(chooser.node_in_use(), 2);
}

TEST_F(NodeChooserTest, LeavesAFrozenLeaderAsSoonAsTheElectionEnds) {
  start_on_first_node();
  run({kFrozen, kLeaderless, kLeaderless}, seconds(1));
  EXPECT_EQ(chooser.node_in_use(), 0);
  record(chooser.on_result(1, {}, now));
  EXPECT_EQ(chooser.node_in_use(), 1);
}

TEST_F(NodeChooserTest, LeavesANodeWhoseReadsHang) {
  start_on_first_node();
  run({kHungDisk, kReady, kReady}, milliseconds(720));
  EXPECT_THAT(log.back(), HasSubstr("of a:1, which is not usable: its reads have waited for 720"));
}

TEST_F(NodeChooserTest, ShortPauseMovesNothing) {
  start_on_first_node();
  run({kFrozen, kReady, kReady}, milliseconds(630));
  run({kReady, kReady, kReady}, seconds(5));
  EXPECT_EQ(chooser.moves(), 0);
}

TEST_F(NodeChooserTest, FailureOfTheProxysOwnNetworkMovesNothing) {
  start_on_first_node();
  run({kFrozen, kFrozen, kFrozen}, seconds(5));
  run({kFrozen, kReady, kReady}, 2 * kProbeInterval);
  run({kReady, kReady, kReady}, seconds(5));
  EXPECT_EQ(chooser.moves(), 0);
}

TEST_F(NodeChooserTest, LeavesASlowNodeForOneThatIsNotLate) {
  start_on_first_node();
  run({kSlow, kLoaded, kReady}, seconds(1));
  EXPECT_THAT(log, Contains("using node c:1 instead of a:1, which is slow: it is often late, last "
                            "by 60 ms"));
}

TEST_F(NodeChooserTest, DoesNotLeaveASlowNodeForOneThatHasJustTimedOut) {
  start_on_first_node();
  run({kLoaded, kFrozen, kKilled}, seconds(2));
  run({kSlow, kReady, kKilled}, seconds(2));
  EXPECT_EQ(chooser.moves(), 0);
  run({kSlow, kReady, kKilled}, seconds(2));
  EXPECT_EQ(chooser.node_in_use(), 1);
}

TEST_F(NodeChooserTest, DoesNotLeaveASlowNodeForOneWithAWorseLink) {
  start_on_first_node();
  run({kReady, kFrozen, kReady}, 2 * kProbeInterval);
  run({kSlow, kReady, kReady}, seconds(1));
  EXPECT_EQ(chooser.node_in_use(), 2);
}

TEST_F(NodeChooserTest, StaysWithALoadedNodeAndInASlowCluster) {
  start_on_first_node();
  run({kLoaded, kReady, kReady}, seconds(30));
  run({kSlow, kSlow, kSlow}, seconds(30));
  EXPECT_THAT(log, IsEmpty());
}

TEST_F(NodeChooserTest, StaysForTenMinutesIfTheLoadFollows) {
  start_on_first_node();
  run({kSlow, kReady, kReady}, seconds(5));
  run({kReady, kSlow, kReady}, minutes(10));
  EXPECT_EQ(chooser.moves(), 1);
  EXPECT_THAT(log,
              Contains("stayed with slow node b:1, because the load has followed an earlier move")
                  .Times(1));
  run({kReady, kSlow, kReady}, seconds(2));
  EXPECT_EQ(chooser.moves(), 2);
}

TEST_F(NodeChooserTest, ConnectionThatCannotMoveKeepsASlowNodeAndDelaysAStalledOne) {
  start_on_first_node();
  is_pinned = true;
  run({kSlow, kReady, kReady}, seconds(30));
  EXPECT_THAT(log, Contains("stayed with slow node a:1, because a move would close connections"));
  run({kHungDisk, kReady, kReady}, milliseconds(1980));
  EXPECT_EQ(chooser.moves(), 0);
  run({kHungDisk, kReady, kReady});
  EXPECT_EQ(chooser.moves(), 1);
}

TEST_F(NodeChooserTest, LeavesOnRequestOnlyForAUsableNode) {
  start_on_first_node();
  run({kReady, kReady, kLeaderless});
  EXPECT_THAT(chooser.leave({1}, "asks", now), IsEmpty());
  EXPECT_THAT(chooser.leave({}, "asks", now),
              ElementsAre("using node b:1 instead of a:1, which asks"));
}

TEST_F(NodeChooserTest, ChangingNumberInAReasonIsNotLoggedAgain) {
  start_on_first_node();
  for (int second = 0; second < 30; ++second) {
    reason = "no leader for " + std::to_string(second) + " s";
    run({kReady, kLeaderless, kReady}, seconds(1));
  }
  EXPECT_THAT(log, ElementsAre("node b:1 is not usable: it is not ready (no leader for 0 s)"));
}

}  // namespace
}  // namespace kvcluster::proxy
