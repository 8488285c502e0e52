// Tests the election safety and leader completeness checks with real Raft cores.
#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <utility>
#include <vector>

#include "kv/table/map_table.hpp"
#include "testing/sim/checks/invariants.hpp"

namespace kvcluster::sim {
namespace {

raft::Entry noop(std::uint64_t term, std::uint64_t index) {
  return {Term(term), Index(index), raft::EntryKind::kNoop, Slice()};
}

raft::Restored leader_log(std::vector<raft::Entry> entries, std::uint64_t term,
                          std::uint64_t commit) {
  raft::Restored result;
  result.hard_state = {Term(term), kNoNode, Index(commit)};
  result.entries = std::move(entries);
  result.configuration.members = {{NodeId(1), raft::MemberRole::kVoter, {1}, "node1"}};
  return result;
}

raft::Config config() {
  raft::Config result;
  result.self = NodeId(1);
  return result;
}

// Returns a single-voter core that has been elected leader of `term` + 1.
raft::Core leader(std::vector<raft::Entry> entries, std::uint64_t term) {
  raft::Core core(config(), leader_log(std::move(entries), term, 0), 1, Instant{});
  const Instant later(std::chrono::seconds(5));
  const raft::Effects effects = core.step(later, raft::Tick{});
  static_cast<void>(core.step(later, raft::Persisted{effects.persist->sequence}));
  EXPECT_EQ(core.role(), raft::Role::kLeader);
  return core;
}

TEST(LeaderInvariants, DetectsTwoLeadersInOneTerm) {
  Invariants invariants(2);
  const raft::Core core = leader({}, 3);
  invariants.on_elected(1, Term(4), core);
  EXPECT_FALSE(invariants.violation().has_value());
  invariants.on_elected(2, Term(4), core);
  ASSERT_TRUE(invariants.violation().has_value());
  EXPECT_EQ(invariants.violation()->check, Check::kElectionSafety);
}

raft::Message vote(std::uint64_t from, std::uint64_t to, bool pre_vote = false) {
  return {NodeId(from), NodeId(to), Term(4),
          raft::VoteReply{.pre_vote = pre_vote, .granted = true, .for_term = Term(4)}};
}

void sync_vote(Invariants& invariants, NodeId candidate) {
  raft::PersistBatch batch;
  batch.hard_state = {Term(4), candidate, Index{}};
  invariants.on_batch_synced(1, batch);
}

TEST(LeaderInvariants, DetectsAVoteThatIsNotSynced) {
  for (const bool has_synced_term : {false, true}) {
    Invariants invariants(3);
    if (has_synced_term) sync_vote(invariants, kNoNode);
    invariants.on_send(1, vote(1, 2));
    ASSERT_TRUE(invariants.violation().has_value());
    EXPECT_EQ(invariants.violation()->check, Check::kDurability);
  }
}

TEST(LeaderInvariants, DetectsTwoVotesInOneTerm) {
  Invariants invariants(3);
  sync_vote(invariants, NodeId(2));
  invariants.on_send(1, vote(1, 2));
  invariants.on_send(1, vote(1, 2));        // duplicate of the same vote
  invariants.on_send(1, vote(1, 3, true));  // a pre-vote is not binding
  EXPECT_FALSE(invariants.violation().has_value());
  invariants.on_send(1, vote(1, 3));
  ASSERT_TRUE(invariants.violation().has_value());
  EXPECT_EQ(invariants.violation()->check, Check::kElectionSafety);
}

TEST(LeaderInvariants, DetectsCandidateVotingForOtherNode) {
  Invariants invariants(3);
  sync_vote(invariants, NodeId(1));
  invariants.on_send(1, {NodeId(1), NodeId(2), Term(4), raft::RequestVote{}});
  EXPECT_FALSE(invariants.violation().has_value());
  invariants.on_send(1, vote(1, 3));
  ASSERT_TRUE(invariants.violation().has_value());
  EXPECT_EQ(invariants.violation()->check, Check::kElectionSafety);
}

TEST(LeaderInvariants, DetectsLeaderMissingCommittedEntry) {
  Invariants invariants(2);
  const raft::Core follower(config(), leader_log({noop(1, 1), noop(1, 2)}, 1, 2), 1, Instant{});
  kv::MapTable table;
  const kv::StateMachine state(table);
  invariants.observe(1, follower, state);
  ASSERT_EQ(invariants.committed(), Index(2));
  invariants.on_elected(2, Term(2), leader({noop(1, 1)}, 1));
  ASSERT_TRUE(invariants.violation().has_value());
  EXPECT_EQ(invariants.violation()->check, Check::kLeaderCompleteness);
}

TEST(LeaderInvariants, AcceptsLeaderWithAllCommittedEntries) {
  Invariants invariants(2);
  const raft::Core follower(config(), leader_log({noop(1, 1), noop(1, 2)}, 1, 2), 1, Instant{});
  kv::MapTable table;
  const kv::StateMachine state(table);
  invariants.observe(1, follower, state);
  invariants.on_elected(2, Term(2), leader({noop(1, 1), noop(1, 2)}, 1));
  EXPECT_FALSE(invariants.violation().has_value());
}

}  // namespace
}  // namespace kvcluster::sim
