#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <array>
#include <chrono>

#include "proxy/node_chooser.hpp"

namespace kvcluster::proxy {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;

constexpr const char* kOriginal = "aaaaaaaaaaaaaaaa1111111111111111";
constexpr const char* kRecovered = "bbbbbbbb7ec07e011111111111111111";
constexpr const char* kSibling = "cccccccc7ec07e011111111111111111";
constexpr const char* kRecoveredTwice = "dddddddd7ec07e021111111111111111";
constexpr const char* kOther = "eeeeeeeeeeeeeeee2222222222222222";
constexpr const char* kNoId = "";
constexpr const char* kDown = nullptr;

class ClusterChoiceTest : public ::testing::Test {
 protected:
  void check(NodeIndex node, const char* cluster) {
    CheckResult result{cluster == kDown ? Outcome::kRefused : Outcome::kPassed, "reason", now};
    if (cluster != kDown && *cluster != 0) result.offer = wire::StreamOffer{cluster, 1, Index(1)};
    for (const std::string& line : chooser.on_result(node, result, now)) log.push_back(line);
  }
  // Returns the node in use after a long time. The nodes without an argument are down.
  std::optional<NodeIndex> run(const std::array<const char*, 5>& clusters) {
    for (const Instant end = now + 2 * kLongOutage; now < end; now += kProbeInterval) {
      for (NodeIndex node = 0; node < clusters.size(); ++node) check(node, clusters[node]);
    }
    return chooser.node_in_use();
  }

  Instant now{std::chrono::seconds(100)};
  NodeChooser chooser{{{"a", 1}, {"b", 1}, {"c", 1}, {"d", 1}, {"e", 1}}, now};
  LogLines log;
};

TEST_F(ClusterChoiceTest, FirstChoiceWaitsForEveryNode) {
  for (NodeIndex node = 0; node < 4; ++node) check(node, kOriginal);
  now += kConnectTimeout;
  check(0, kOriginal);
  EXPECT_FALSE(chooser.has_started());
  EXPECT_TRUE(log.empty());
  check(4, kRecovered);
  EXPECT_EQ(chooser.node_in_use(), 4);
}

TEST_F(ClusterChoiceTest, NewProxyPrefersTheClusterWithMostNodes) {
  EXPECT_EQ(run({kOther, kOriginal, kOriginal}), 1);
  EXPECT_EQ(chooser.usable_nodes(), 2);
  EXPECT_THAT(chooser.state(0), HasSubstr("but the proxy serves aaaa"));
}

TEST_F(ClusterChoiceTest, NewProxyPrefersARecoveredClusterAndStaysWithIt) {
  EXPECT_EQ(run({kOther, kOther, kRecovered}), 2);
  EXPECT_EQ(run({kOther, kOther, kDown}), 2);
}

TEST_F(ClusterChoiceTest, TieServesNobodyUntilItEnds) {
  EXPECT_EQ(run({kOther, kOriginal}), std::nullopt);
  EXPECT_TRUE(chooser.has_started());
  EXPECT_THAT(log, Contains(HasSubstr("tied between different clusters")));
  EXPECT_EQ(run({kDown, kOriginal}), 1);
}

TEST_F(ClusterChoiceTest, TwoRecoveriesOfOneClusterAreATie) {
  EXPECT_EQ(run({kOriginal, kSibling, kRecovered}), std::nullopt);
}

TEST_F(ClusterChoiceTest, NodeThatTakesOverAnAddressIsNeverUsed) {
  EXPECT_EQ(run({kOriginal, kOriginal, kOriginal}), 0);
  EXPECT_EQ(run({kDown, kOther, kOriginal}), 2);
  EXPECT_EQ(run({kDown, kOther, kDown}), 2);
  EXPECT_EQ(run({kDown, kDown, kOther}), std::nullopt) << "its earlier address has no vote";
  EXPECT_EQ(run({kOriginal, kDown, kOther}), 0);
}

TEST_F(ClusterChoiceTest, MajorityOfTheNodesThatHaveAnsweredChangesTheCluster) {
  EXPECT_EQ(run({kOriginal, kOriginal, kOriginal}), 0);
  EXPECT_EQ(run({kOriginal, kOther, kOther}), 1);
  EXPECT_THAT(log, Contains(HasSubstr("changed from cluster aaaa")));
}

TEST_F(ClusterChoiceTest, RecoveredClusterIsFollowedAndNeverLeftForItsPredecessor) {
  EXPECT_EQ(run({kOriginal, kOriginal, kOriginal}), 0);
  EXPECT_EQ(run({kDown, kDown, kRecovered}), 2);
  EXPECT_EQ(run({kOriginal, kOriginal, kDown}), 2);
  EXPECT_THAT(chooser.state(0), HasSubstr("'kvcluster recover' has replaced its cluster"));
  EXPECT_EQ(run({kOriginal, kOriginal, kOriginal}), std::nullopt);
  EXPECT_EQ(run({kRecovered, kRecoveredTwice, kRecovered}), 1);
}

TEST_F(ClusterChoiceTest, NodeWithoutAnIdMayBeUsed) {
  EXPECT_EQ(run({kOriginal, kOriginal, kNoId}), 0);
  EXPECT_EQ(run({kDown, kDown, kNoId}), 2);
}

}  // namespace
}  // namespace kvcluster::proxy
