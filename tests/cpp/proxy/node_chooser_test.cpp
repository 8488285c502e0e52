#include "proxy/node_chooser.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <chrono>

namespace kvcluster::proxy {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

struct Behavior {
  Outcome readiness;
  Outcome client_port;
};
constexpr Behavior kReady{Outcome::kPassed, Outcome::kPassed};
constexpr Behavior kLeaderless{Outcome::kNotReady, Outcome::kPassed};
constexpr Behavior kKilled{Outcome::kRefused, Outcome::kRefused};
constexpr Behavior kDeadHost{Outcome::kUnreachable, Outcome::kUnreachable};
constexpr Behavior kFrozen{Outcome::kUnanswered, Outcome::kPassed};
constexpr Behavior kBlockedHttp{Outcome::kUnreachable, Outcome::kPassed};
constexpr Behavior kBlockedClients{Outcome::kPassed, Outcome::kUnreachable};

// Checks three nodes as the program does. A check that gets no answer ends after its timeout.
class NodeChooserTest : public ::testing::Test {
 protected:
  void run(std::array<Behavior, 3> nodes, Duration length) {
    for (const Instant end = now + length; now < end;) {
      now += kCheckInterval;
      for (NodeIndex node = 0; node < nodes.size(); ++node) {
        if (const auto result = check(pending[node][0], nodes[node].client_port))
          record(chooser.on_client_port(node, *result, now));
        if (const auto result = check(pending[node][1], nodes[node].readiness))
          record(chooser.on_readiness(node, *result, now));
      }
    }
  }

  std::optional<CheckResult> check(std::optional<CheckResult>& running, Outcome outcome) const {
    const bool hangs = outcome == Outcome::kUnreachable || outcome == Outcome::kUnanswered;
    CheckResult next{outcome, reason, now};
    if (!running && !hangs) return next;
    if (!running) running = next;
    if (now - running->started_at < kCheckTimeout) return std::nullopt;
    return std::exchange(running, hangs ? std::optional(next) : std::nullopt);
  }

  void record(const LogLines& lines) { log.insert(log.end(), lines.begin(), lines.end()); }

  void start_on_first_node() {
    run({kReady, kReady, kReady}, seconds(2));
    ASSERT_EQ(chooser.node_in_use(), 0);
    log.clear();
  }

  Instant now{seconds(100)};
  NodeChooser chooser{{{{"a", 1}, 101}, {{"b", 1}, 101}, {{"c", 1}, 101}}, now};
  std::array<std::array<std::optional<CheckResult>, 2>, 3> pending;
  std::string reason = "reason";
  std::vector<std::string> log;
};

TEST_F(NodeChooserTest, WaitsBrieflyForThePreferredNode) {
  for (const NodeIndex node : {NodeIndex{2}, NodeIndex{0}}) {
    EXPECT_FALSE(chooser.has_started());
    record(chooser.on_client_port(node, {}, now));
    record(chooser.on_readiness(node, {}, now));
  }
  EXPECT_THAT(log, ElementsAre("node c:1 is ready", "node a:1 is ready", "using node a:1"));
}

TEST_F(NodeChooserTest, DeadHostDoesNotDelayTheStart) {
  run({kDeadHost, kReady, kReady}, kCheckInterval);
  EXPECT_EQ(chooser.node_in_use(), 1);
}

TEST_F(NodeChooserTest, StartsWithoutANodeIfAllAreDown) {
  run({kKilled, kKilled, kKilled}, kCheckInterval);
  EXPECT_TRUE(chooser.has_started());
  EXPECT_FALSE(chooser.node_in_use());
  run({kKilled, kKilled, kReady}, kCheckInterval);
  EXPECT_EQ(chooser.node_in_use(), 2);
}

TEST_F(NodeChooserTest, UsesABlockedNodeAtTheStartAndStays) {
  run({kBlockedHttp, kBlockedHttp, kBlockedHttp}, kCheckInterval + kCheckTimeout);
  EXPECT_EQ(chooser.node_in_use(), 0);
  EXPECT_THAT(log, Contains(HasSubstr("warning: the HTTP port a:101 does not answer")));
  run({kBlockedHttp, kBlockedHttp, kBlockedHttp}, seconds(30));
  EXPECT_EQ(chooser.moves(), 0);
}

TEST_F(NodeChooserTest, ElectionMovesNothing) {
  start_on_first_node();
  run({kLeaderless, kReady, kDeadHost}, milliseconds(750));
  run({kLeaderless, kLeaderless, kDeadHost}, seconds(30));
  run({kLeaderless, kReady, kDeadHost}, milliseconds(750));
  run({kReady, kReady, kDeadHost}, seconds(5));
  EXPECT_EQ(chooser.moves(), 0);
}

TEST_F(NodeChooserTest, LeavesANodeThatIsNotReadyForASecondAndDoesNotReturn) {
  start_on_first_node();
  run({kLeaderless, kReady, kReady}, milliseconds(1250));
  EXPECT_EQ(chooser.node_in_use(), 1);
  EXPECT_THAT(log, Contains(HasSubstr("using node b:1 instead of a:1")));
  run({kReady, kReady, kReady}, seconds(30));
  EXPECT_EQ(chooser.node_in_use(), 1);
}

TEST_F(NodeChooserTest, LeavesARefusingNodeAtOnce) {
  start_on_first_node();
  run({kKilled, kReady, kReady}, kCheckInterval);
  EXPECT_EQ(chooser.node_in_use(), 1);
  EXPECT_TRUE(chooser.is_refusing(0));
}

TEST_F(NodeChooserTest, PrefersTheNodeThatWasReadyLastDuringAnElection) {
  start_on_first_node();
  run({kReady, kLeaderless, kReady}, seconds(2));
  run({kLeaderless, kLeaderless, kLeaderless}, kCheckInterval);
  run({kKilled, kLeaderless, kLeaderless}, kCheckInterval);
  EXPECT_EQ(chooser.node_in_use(), 2);
}

TEST_F(NodeChooserTest, LeavesADeadLeaderAsSoonAsTheElectionEnds) {
  start_on_first_node();
  run({kDeadHost, kReady, kReady}, seconds(1));
  run({kDeadHost, kLeaderless, kLeaderless}, seconds(1));
  run({kDeadHost, kReady, kReady}, kCheckInterval);
  EXPECT_EQ(chooser.node_in_use(), 1);
}

TEST_F(NodeChooserTest, OneSlowCheckClosesNothing) {
  start_on_first_node();
  run({kDeadHost, kReady, kReady}, kCheckInterval);
  run({kReady, kReady, kReady}, seconds(5));
  EXPECT_EQ(chooser.moves(), 0);
}

TEST_F(NodeChooserTest, FailureOfTheProxysOwnNetworkClosesNothing) {
  start_on_first_node();
  run({kDeadHost, kDeadHost, kDeadHost}, seconds(5));
  run({kDeadHost, kReady, kReady}, milliseconds(750));
  run({kReady, kReady, kReady}, seconds(5));
  EXPECT_EQ(chooser.moves(), 0);
}

TEST_F(NodeChooserTest, LeavesAReadyNodeWhoseClientPortIsBlocked) {
  start_on_first_node();
  run({kBlockedClients, kReady, kReady}, milliseconds(1250));
  EXPECT_EQ(chooser.node_in_use(), 0);
  run({kBlockedClients, kReady, kReady}, seconds(1));
  EXPECT_EQ(chooser.node_in_use(), 1);
}

TEST_F(NodeChooserTest, LongOutageAllowsABlockedNodeButNoFrozenOne) {
  start_on_first_node();
  run({kReady, kFrozen, kBlockedHttp}, seconds(5));
  run({kLeaderless, kFrozen, kBlockedHttp}, seconds(9));
  EXPECT_EQ(chooser.node_in_use(), 0);
  run({kLeaderless, kFrozen, kBlockedHttp}, seconds(2));
  EXPECT_EQ(chooser.node_in_use(), 2);
  run({kReady, kFrozen, kBlockedHttp}, seconds(2));
  EXPECT_EQ(chooser.node_in_use(), 0);
}

TEST_F(NodeChooserTest, LeavesOnRequestOnlyForAUsableNode) {
  start_on_first_node();
  run({kReady, kReady, kLeaderless}, kCheckInterval);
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
