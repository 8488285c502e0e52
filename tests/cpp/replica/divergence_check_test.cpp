#include "replica/apply/divergence_check.hpp"

#include <gtest/gtest.h>

#include "kv/machine/state_machine.hpp"
#include "kv/table/map_table.hpp"

namespace kvcluster::replica {
namespace {

Digest digest(std::uint8_t number) {
  Digest value;
  value.bytes.fill(number);
  return value;
}

kv::Digests digests(std::uint64_t index, std::uint8_t number) {
  return {Index(index), digest(number), digest(number), 0};
}

ChecksumReport report(std::uint64_t index, std::uint8_t number) {
  return {Index(index), digest(number), digest(number)};
}

// Nodes 1 to 3 are voters. Nodes 4 and 5 are learners.
raft::Configuration three_voters() {
  raft::Configuration members;
  for (std::uint64_t id = 1; id <= 5; ++id) {
    const auto role = id <= 3 ? raft::MemberRole::kVoter : raft::MemberRole::kLearner;
    members.members.push_back({NodeId(id), role, {}, {}, {}});
  }
  return members;
}

// A learner must be checked too, or it could be promoted with a diverged state.
TEST(DivergenceCheck, LearnersReceiveVerdictsButDoNotCount) {
  DivergenceCheck check(NodeId(1));
  ASSERT_FALSE(check.compare(digests(10, 5), three_voters()).empty());
  EXPECT_TRUE(check.on_follower_report(NodeId(4), report(10, 6), three_voters()).empty());
  EXPECT_TRUE(check.on_follower_report(NodeId(5), report(10, 6), three_voters()).empty());
  EXPECT_EQ(check.on_follower_report(NodeId(2), report(10, 5), three_voters()).size(), 2U);
  EXPECT_FALSE(check.status().diverged);
}

TEST(DivergenceCheck, MatchingQuorumVerifiesIndex) {
  DivergenceCheck check(NodeId(1));
  ASSERT_FALSE(check.compare(digests(10, 5), three_voters()).empty());
  EXPECT_EQ(check.status().verified, Index(0));
  EXPECT_TRUE(check.on_follower_report(NodeId(2), report(10, 5), three_voters()).empty());
  EXPECT_EQ(check.status().verified, Index(10));
}

TEST(DivergenceCheck, MinorityReceivesMajorityRoot) {
  DivergenceCheck check(NodeId(1));
  ASSERT_FALSE(check.compare(digests(10, 5), three_voters()).empty());
  EXPECT_TRUE(check.on_follower_report(NodeId(3), report(10, 6), three_voters()).empty());
  const auto verdicts = check.on_follower_report(NodeId(2), report(10, 5), three_voters());
  ASSERT_EQ(verdicts.size(), 1U);
  EXPECT_EQ(verdicts[0].to, NodeId(3));
  EXPECT_EQ(std::get<ChecksumVerdict>(verdicts[0].message).state, digest(5));
  EXPECT_FALSE(check.status().diverged);
  EXPECT_EQ(check.status().mismatches, 1U);
}

TEST(DivergenceCheck, OutvotedLeaderIsDiverged) {
  DivergenceCheck check(NodeId(1));
  ASSERT_FALSE(check.compare(digests(10, 5), three_voters()).empty());
  EXPECT_TRUE(check.on_follower_report(NodeId(2), report(10, 6), three_voters()).empty());
  EXPECT_TRUE(check.on_follower_report(NodeId(3), report(10, 6), three_voters()).empty());
  EXPECT_TRUE(check.status().diverged);
}

TEST(DivergenceCheck, DistinguishesHistoryFromStateDivergence) {
  for (const bool history_differs : {false, true}) {
    DivergenceCheck check(NodeId(1));
    ASSERT_FALSE(check.compare(digests(10, 5), three_voters()).empty());
    ChecksumReport follower_report = report(10, 6);
    if (!history_differs) follower_report.history = digest(5);
    EXPECT_TRUE(check.on_follower_report(NodeId(2), follower_report, three_voters()).empty());
    EXPECT_TRUE(check.on_follower_report(NodeId(3), follower_report, three_voters()).empty());
    EXPECT_TRUE(check.status().diverged);
    EXPECT_EQ(check.status().history_diverged, history_differs);
  }
}

TEST(DivergenceCheck, TieIsInconclusive) {
  DivergenceCheck check(NodeId(1));
  ASSERT_FALSE(check.compare(digests(10, 5), three_voters()).empty());
  EXPECT_TRUE(check.on_follower_report(NodeId(2), report(10, 6), three_voters()).empty());
  EXPECT_EQ(check.status().verified, Index(0));
  EXPECT_FALSE(check.status().diverged);
  EXPECT_EQ(check.status().mismatches, 1U);
}

TEST(DivergenceCheck, IgnoresReportForDifferentIndex) {
  DivergenceCheck check(NodeId(1));
  ASSERT_FALSE(check.compare(digests(10, 5), three_voters()).empty());
  EXPECT_TRUE(check.on_follower_report(NodeId(2), report(9, 6), three_voters()).empty());
  EXPECT_EQ(check.status().comparisons, 0U);
}

TEST(DivergenceCheck, IgnoresDuplicateReport) {
  DivergenceCheck check(NodeId(1));
  ASSERT_FALSE(check.compare(digests(10, 5), three_voters()).empty());
  EXPECT_TRUE(check.on_follower_report(NodeId(2), report(10, 6), three_voters()).empty());
  EXPECT_TRUE(check.on_follower_report(NodeId(2), report(10, 6), three_voters()).empty());
  EXPECT_FALSE(check.status().diverged);
}

TEST(DivergenceCheck, AsksEachMemberUntilItRepliesAtThatIndex) {
  DivergenceCheck check(NodeId(1));
  EXPECT_EQ(check.compare(digests(10, 5), three_voters()).size(), 4U);
  for (const std::uint64_t id : {2U, 4U, 5U})
    EXPECT_TRUE(check.on_follower_report(NodeId(id), report(10, 5), three_voters()).empty());
  const auto repeated = check.compare(digests(10, 5), three_voters());
  ASSERT_EQ(repeated.size(), 1U);
  EXPECT_EQ(repeated[0].to, NodeId(3));
  EXPECT_EQ(check.compare(digests(11, 5), three_voters()).size(), 4U);
}

TEST(DivergenceCheck, MemberThatReconnectsIsComparedAgainAtOnce) {
  DivergenceCheck check(NodeId(1));
  ASSERT_TRUE(check.begin_round(Instant(), std::chrono::seconds(1)));
  ASSERT_FALSE(check.compare(digests(10, 5), three_voters()).empty());
  for (const std::uint64_t id : {2U, 3U, 4U, 5U})
    EXPECT_TRUE(check.on_follower_report(NodeId(id), report(10, 5), three_voters()).empty());
  EXPECT_FALSE(check.is_due(Instant()));
  check.on_connected(NodeId(3));
  EXPECT_TRUE(check.is_due(Instant()));
  EXPECT_EQ(check.compare(digests(10, 5), three_voters()).size(), 1U);
  const auto verdicts = check.on_follower_report(NodeId(3), report(10, 6), three_voters());
  ASSERT_EQ(verdicts.size(), 1U);
  EXPECT_EQ(verdicts[0].to, NodeId(3));
}

class FollowerRootCheck : public testing::Test {
 protected:
  void apply_one() { state.apply_empty({state.applied().next(), Term(1)}, "", false); }
  kv::MapTable table;
  kv::StateMachine state{table};
  DivergenceCheck check{NodeId(2)};
};

TEST_F(FollowerRootCheck, RepliesWhenIndexIsApplied) {
  EXPECT_FALSE(check.on_leader_report(NodeId(1), report(2, 5), state));
  apply_one();
  EXPECT_FALSE(check.on_applied(state));
  apply_one();
  const auto reply = check.on_applied(state);
  ASSERT_TRUE(reply);
  EXPECT_EQ(reply->to, NodeId(1));
  EXPECT_EQ(std::get<ChecksumReport>(reply->message).index, Index(2));
  EXPECT_FALSE(check.on_applied(state));
}

TEST_F(FollowerRootCheck, DoesNotVerifyPastIndex) {
  apply_one();
  apply_one();
  EXPECT_FALSE(check.on_leader_report(NodeId(1), report(1, 5), state));
  EXPECT_EQ(check.status().comparisons, 0U);
  EXPECT_EQ(check.status().verified, Index(0));
}

TEST_F(FollowerRootCheck, MismatchingVerdictMarksDiverged) {
  apply_one();
  ASSERT_TRUE(check.on_leader_report(NodeId(1), report(1, 5), state));
  EXPECT_TRUE(check.status().differs_from_leader);
  EXPECT_FALSE(check.status().diverged);
  check.on_verdict({Index(1), digest(5), digest(5)});
  EXPECT_TRUE(check.status().diverged);
}

TEST_F(FollowerRootCheck, IgnoresVerdictForDifferentIndex) {
  apply_one();
  ASSERT_TRUE(check.on_leader_report(NodeId(1), report(1, 5), state));
  check.on_verdict({Index(9), digest(5), digest(5)});
  EXPECT_FALSE(check.status().diverged);
}

}  // namespace
}  // namespace kvcluster::replica
