// Elections (dissertation, 3.4, 3.6.1, 3.8, 4.2.3, 9.6).
#include <gtest/gtest.h>

#include <algorithm>

#include "raft/cluster.hpp"

namespace kvcluster::raft::testing {
namespace {

bool has_trace(Cluster& cluster, unsigned node, Trace::Kind kind) {
  return std::ranges::find(cluster.at(node).trace, kind, &Trace::kind) !=
         cluster.at(node).trace.end();
}

TEST(RaftElection, ElectsOneLeaderWithinASecond) {
  Cluster cluster({});
  const unsigned leader = cluster.wait_for_leader(1s);
  ASSERT_NE(leader, 0U);
  for (unsigned n = 1; n <= 3; ++n) EXPECT_EQ(cluster.core(n).leader(), node_id(leader));
}

TEST(RaftElection, SingleVoterElectsItself) {
  Cluster cluster({.voters = 1});
  cluster.elect(1);
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader);
  EXPECT_TRUE(cluster.core(1).ready());
  EXPECT_TRUE(cluster.is_live());
}

TEST(RaftElection, OnlySoleVoterCampaignsAtStartup) {
  for (const unsigned voters : {1U, 2U}) {
    Cluster cluster({.voters = voters, .learners = 1});
    cluster.advance(1ms);
    EXPECT_EQ(cluster.leader(), voters == 1 ? 1U : 0U);
    EXPECT_FALSE(has_trace(cluster, 1, Trace::Kind::kElectionTimeout));
  }
}

TEST(RaftElection, PrimaryWinsFirstElection) {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    Cluster cluster({.seed = seed, .configure = [](Config& config) {
                       config.primary = config.self == NodeId(2);
                     }});
    EXPECT_EQ(cluster.wait_for_leader(1s), 2U) << "seed " << seed;
  }
}

// The primary's shorter timeout applies only to the pre-vote. The real vote must wait for disks.
TEST(RaftElection, PrimaryWinsWithSlowDisks) {
  Cluster cluster({.configure = [](Config& config) { config.primary = config.self == NodeId(2); }});
  for (unsigned node = 1; node <= 3; ++node) cluster.hold_writes(node);
  for (int i = 0; i < 50 && cluster.leader() == 0; ++i) {
    cluster.advance(40ms);
    for (unsigned node = 1; node <= 3; ++node) {
      while (cluster.persist_one(node)) {
      }
    }
  }
  EXPECT_EQ(cluster.leader(), 2U);
  EXPECT_LE(cluster.core(2).term(), Term(3));
}

// Each election needs two syncs in a row, which together exceed the longest timeout.
TEST(RaftElection, TimeoutOfACandidateRunsFromItsDurableVote) {
  Cluster cluster({});
  for (unsigned node = 1; node <= 3; ++node) cluster.hold_writes(node);
  cluster.elect(1);
  ASSERT_EQ(cluster.core(1).role(), Role::kCandidate);
  const Duration timeout = cluster.core(1).next_deadline() - cluster.now();
  cluster.advance_clock(timeout - 1ms);
  ASSERT_TRUE(cluster.persist_one(1));
  EXPECT_EQ(cluster.core(1).next_deadline(), cluster.now() + timeout);
}

TEST(RaftElection, PrimaryWithoutQuorumCampaignsAtNormalRate) {
  Cluster cluster({.configure = [](Config& config) { config.primary = config.self == NodeId(2); }});
  cluster.crash(1);
  cluster.crash(3);
  cluster.advance(3s);
  const auto campaigns =
      std::ranges::count(cluster.at(2).trace, Trace::Kind::kPreCandidate, &Trace::kind);
  EXPECT_LE(campaigns, 3000 / 150 + 1);
}

TEST(RaftElection, RestartedPrimaryDoesNotDisruptLeader) {
  Cluster cluster({.configure = [](Config& config) { config.primary = config.self == NodeId(2); }});
  ASSERT_EQ(cluster.wait_for_leader(1s), 2U);
  cluster.crash(2);
  const unsigned next = cluster.wait_for_leader(2s);
  ASSERT_NE(next, 2U);
  const Term term = cluster.core(next).term();
  cluster.restart(2);
  cluster.advance(5s);
  EXPECT_EQ(cluster.leader(), next);
  EXPECT_EQ(cluster.core(next).term(), term);
}

// 3.6.1: the election restriction.
TEST(RaftElection, RejectsCandidateWithStaleLog) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.isolate(3);
  cluster.write(1, "a");
  cluster.heal_all();
  cluster.crash(1);
  cluster.elect(3);
  EXPECT_NE(cluster.core(3).role(), Role::kLeader);
  cluster.elect(2);
  EXPECT_EQ(cluster.core(2).role(), Role::kLeader);
}

// 3.8: the term and vote must be durable before the reply is sent.
TEST(RaftElection, PersistsVoteBeforeReplying) {
  Cluster cluster({});
  cluster.hold_writes(2);
  cluster.crash(3);
  cluster.elect(1);
  EXPECT_EQ(cluster.core(1).role(), Role::kCandidate);
  EXPECT_EQ(cluster.core(2).term(), Term(2));
  cluster.release_writes(2);
  cluster.run_until_idle();
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader);
}

// 3.8: a granted vote survives a crash.
TEST(RaftElection, VotesOncePerTermAcrossRestart) {
  Cluster cluster({.configure = [](Config& config) { config.pre_vote = false; }});
  cluster.time_out(1);
  while (cluster.persist_one(1)) {
  }
  ASSERT_TRUE(cluster.deliver_one(1, 2));
  ASSERT_TRUE(cluster.persist_one(2));  // node 2's vote for node 1 in term 2
  cluster.drop(2, 1);
  cluster.restart(2);
  cluster.time_out(3);  // also campaigns in term 2
  while (cluster.persist_one(3)) {
  }
  ASSERT_TRUE(cluster.deliver_one(3, 2));
  EXPECT_EQ(cluster.core(2).status().voted_for, node_id(1));
  cluster.run_until_idle();
  EXPECT_NE(cluster.core(3).role(), Role::kLeader);
}

// 3.8: a vote lost in a crash was never sent, so the node can safely vote again.
TEST(RaftElection, UnpersistedVoteIsNeverSent) {
  Cluster cluster({});
  cluster.hold_writes(2);
  cluster.crash(3);
  cluster.elect(1);
  EXPECT_EQ(cluster.queued(2, 1), 0U);
  cluster.crash(2);
  EXPECT_EQ(cluster.at(2).disk.hard_state.voted_for, kNoNode);
  EXPECT_EQ(cluster.core(1).role(), Role::kCandidate);
}

// 3.8, 10.2.1: a candidate's own vote counts only once it is durable.
TEST(RaftElection, CandidatePersistsOwnVoteFirst) {
  Cluster cluster({});
  cluster.hold_writes(1);
  cluster.elect(1);
  ASSERT_EQ(cluster.core(1).role(), Role::kCandidate);
  EXPECT_EQ(cluster.core(2).term(), Term(1));
  cluster.release_writes(1);
  cluster.run_until_idle();
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader);
}

// 9.6: a node that rejoins after a partition must not disrupt a healthy leader.
TEST(RaftElection, PreVotePreventsDisruptionOnRejoin) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.isolate(3);
  cluster.advance(5s);
  const Term before = cluster.core(1).term();
  EXPECT_EQ(cluster.core(3).term(), before) << "the isolated node increased its term";
  cluster.heal_all();
  cluster.advance(2s);
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader);
  EXPECT_EQ(cluster.core(1).term(), before);
  EXPECT_EQ(cluster.core(3).leader(), node_id(1));
}

// 9.6, 4.2.3: nodes 1 and 3 cannot reach each other, but both can reach node 2.
TEST(RaftElection, BrokenLinkDoesNotIncreaseTerm) {
  Cluster cluster({});
  cluster.elect(1);
  const Term before = cluster.core(1).term();
  cluster.cut(1, 3);
  cluster.disconnect(3, 1);
  cluster.disconnect(1, 3);
  for (int i = 0; i < 50; ++i) {
    cluster.advance(100ms);
    ASSERT_EQ(cluster.core(1).role(), Role::kLeader);
  }
  for (unsigned n = 1; n <= 3; ++n) EXPECT_EQ(cluster.core(n).term(), before);
  cluster.heal_all();
  EXPECT_TRUE(cluster.is_live());
}

// 9.6: node 3 restarts with a higher term just as the leader crashes. Node 2 learns that term from
// the rejected pre-vote and then wins.
TEST(RaftElection, NodeWithHigherTermDoesNotBlockPreVote) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.write(1, "a");
  cluster.crash(3);
  cluster.write(1, "b");
  cluster.at(3).disk.hard_state.current_term = Term(9);
  cluster.crash(1);
  cluster.restart(3);
  const unsigned leader = cluster.wait_for_leader();
  EXPECT_EQ(leader, 2U) << "only node 2 has all committed entries";
  EXPECT_GE(cluster.core(2).term(), Term(10));
}

// 4.2.3: a voter with an active leader rejects candidates regardless of their term.
TEST(RaftElection, IgnoresVoteRequestWhileLeaderIsActive) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.advance(100ms);
  const Term before = cluster.core(2).term();
  cluster.send({node_id(3), node_id(2), Term(99),
                RequestVote{.last_log = {Term(99), Index(99)}, .pre_vote = false}});
  cluster.run_until_idle();
  EXPECT_EQ(cluster.core(2).term(), before);
  EXPECT_EQ(cluster.core(2).leader(), node_id(1));
}

TEST(RaftElection, DisconnectTriggersFastElection) {
  for (std::uint64_t seed = 1; seed <= 50; ++seed) {
    Cluster cluster({.seed = seed});
    cluster.elect(1);
    cluster.advance(200ms);
    cluster.crash(1);
    cluster.disconnect(2, 1);
    cluster.disconnect(3, 1);
    const Instant before = cluster.now();
    while (cluster.leader() == 0 && cluster.now() - before < 1s) cluster.advance(1ms);
    EXPECT_LE(cluster.now() - before, 35ms) << "seed " << seed;
  }
}

TEST(RaftElection, RetriesVoterThatDetectsDisconnectLate) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.advance(100ms);
  cluster.crash(1);
  cluster.disconnect(2, 1);
  cluster.advance(10ms);  // node 3 still follows node 1 and rejects the pre-vote
  EXPECT_TRUE(has_trace(cluster, 3, Trace::Kind::kVoteRefused));
  EXPECT_EQ(cluster.leader(), 0U);
  cluster.disconnect(3, 1);
  cluster.advance(35ms);
  EXPECT_NE(cluster.leader(), 0U);
}

TEST(RaftElection, ElectsNewLeaderAfterTimeout) {
  Cluster cluster({});
  cluster.elect(1);
  cluster.advance(200ms);
  cluster.crash(1);
  const unsigned leader = cluster.wait_for_leader(2s);
  EXPECT_NE(leader, 0U);
  EXPECT_NE(leader, 1U);
}

// On a slow link, heartbeats and their replies queue up behind entries.
TEST(RaftElection, NoElectionWhileLargeMessagesAreInFlight) {
  Cluster cluster({});
  cluster.elect(1);
  const Term term = cluster.core(1).term();
  for (const unsigned id : {1U, 2U, 3U}) cluster.isolate(id);
  for (int i = 0; i < 100; ++i) {
    for (const unsigned id : {2U, 3U}) {
      static_cast<void>(cluster.step(1, PeerAlive{node_id(id)}));
      static_cast<void>(cluster.step(id, PeerAlive{node_id(1)}));
    }
    cluster.advance(50ms);
  }
  EXPECT_EQ(cluster.core(1).role(), Role::kLeader);
  EXPECT_EQ(cluster.core(2).term(), term);
  cluster.advance(2s);
  EXPECT_NE(cluster.core(1).role(), Role::kLeader);
}

// 4.2.2: the learner may already be a voter in the candidate's newer configuration.
TEST(RaftElection, LearnersVoteButDoNotCampaign) {
  Cluster cluster({.voters = 1, .learners = 2});
  cluster.crash(1);
  cluster.advance(5s);
  EXPECT_EQ(cluster.core(2).term(), Term(1));
  EXPECT_EQ(cluster.core(3).term(), Term(1));
  cluster.send({node_id(1), node_id(2), Term(2),
                RequestVote{.last_log = {Term(9), Index(9)}, .transfer = true}});
  cluster.run_until_idle();
  EXPECT_EQ(cluster.core(2).status().voted_for, node_id(1));
  cluster.restart(1);
  EXPECT_TRUE(cluster.is_live());
}

// A node that lost acknowledged entries to corruption must not campaign, and may vote only for a
// candidate that has those entries.
TEST(RaftElection, VoteRespectsRepairFloor) {
  Config config;
  config.self = node_id(1);
  Restored restored;
  restored.hard_state = {Term(3), kNoNode, Index(1)};
  restored.entries = {{Term(1), Index(1), EntryKind::kGenesis, Slice()}};
  restored.repair_floor = EntryId{Term(3), Index(5)};
  for (unsigned n = 1; n <= 3; ++n) {
    Member member;
    member.id = node_id(n);
    restored.configuration.members.push_back(member);
  }
  Core core(config, std::move(restored), 1, Instant{});
  const Instant later = Instant{} + 10s;
  EXPECT_TRUE(core.step(later, Tick{}).messages_now.empty())
      << "a node under repair must not campaign";
  const auto request_vote = [&](EntryId last, std::uint64_t term) {
    return core.step(later,
                     Receive{{node_id(2), node_id(1), Term(term), RequestVote{.last_log = last}}});
  };
  static_cast<void>(request_vote({Term(3), Index(4)}, 4));
  EXPECT_EQ(core.status().voted_for, kNoNode);
  static_cast<void>(request_vote({Term(3), Index(5)}, 5));
  EXPECT_EQ(core.status().voted_for, node_id(2));
}

TEST(RaftElection, IgnoresInvalidSenderRecipientOrTerm) {
  Cluster cluster({});
  cluster.elect(1);
  const Term before = cluster.core(2).term();
  for (const auto& [from, to] : {std::pair{2U, 2U}, std::pair{1U, 3U}, std::pair{0U, 2U}}) {
    static_cast<void>(
        cluster.step(2, Receive{{node_id(from), node_id(to), Term(50), AppendEntries{}}}));
  }
  static_cast<void>(
      cluster.step(2, Receive{{node_id(1), node_id(2), Term(UINT64_MAX), AppendEntries{}}}));
  EXPECT_EQ(cluster.core(2).term(), before);
}

TEST(RaftElection, DeterministicForSameSeed) {
  const auto run = [](std::uint64_t seed) {
    Cluster cluster({.voters = 5, .seed = seed});
    cluster.wait_for_leader();
    return std::pair(cluster.leader(), cluster.now());
  };
  EXPECT_EQ(run(7), run(7));
}

}  // namespace
}  // namespace kvcluster::raft::testing
