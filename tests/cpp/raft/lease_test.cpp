// Lease reads (dissertation, 6.4.1). A lease is safe because a quorum of voters has promised not to
// elect another leader until it expires.
#include <gtest/gtest.h>

#include <algorithm>
#include <iterator>

#include "raft/cluster.hpp"

namespace kvcluster::raft::testing {
namespace {

constexpr Duration kLease = 135ms;  // minimum election timeout minus 10% for clock drift

Cluster::Options with_leases() {
  return {.configure = [](Config& config) { config.lease_reads = true; }};
}

bool has_lease(Cluster& cluster, unsigned node) {
  return cluster.core(node).status().lease_until > cluster.now();
}

// Returns true if the node confirms a read without sending any messages.
bool serves_lease_read(Cluster& cluster, unsigned node) {
  const std::size_t messages = cluster.network().size();
  const std::uint64_t id = cluster.read(node);
  return cluster.reads.contains(id) && cluster.reads.at(id) && cluster.network().size() == messages;
}

// Returns true if `voter` grants the request in `term` to a candidate with an up-to-date log.
bool grants(Cluster& cluster, unsigned voter, unsigned candidate, Term term, RequestVote request) {
  request.last_log = cluster.core(voter).status().last_log;
  const Effects effects =
      cluster.step(voter, Receive{{node_id(candidate), node_id(voter), term, request}});
  std::vector<Message> sent = effects.messages_now;
  if (effects.persist) std::ranges::copy(effects.persist->messages, std::back_inserter(sent));
  return std::ranges::any_of(sent, [](const Message& message) {
    const auto* reply = std::get_if<VoteReply>(&message.body);
    return reply != nullptr && reply->granted;
  });
}

bool grants_vote(Cluster& cluster, unsigned voter, unsigned candidate) {
  return grants(cluster, voter, candidate, cluster.core(voter).term().next(), {});
}

bool grants_pre_vote(Cluster& cluster, unsigned voter, unsigned candidate) {
  return grants(cluster, voter, candidate, cluster.core(voter).term().next(),
                {.last_log = {}, .pre_vote = true});
}

TEST(RaftLease, PreVoteOfTheLeaderItselfWaitsOnlyForItsLease) {
  for (const bool has_lease : {false, true}) {
    Cluster cluster = has_lease ? Cluster(with_leases()) : Cluster({});
    cluster.elect(1);
    cluster.write(1, "a");
    EXPECT_FALSE(grants_pre_vote(cluster, 2, 3));
    EXPECT_EQ(grants_pre_vote(cluster, 2, 1), !has_lease);
  }
}

TEST(RaftLease, ReadSendsNoMessages) {
  Cluster cluster(with_leases());
  cluster.elect(1);
  cluster.write(1, "a");
  EXPECT_TRUE(serves_lease_read(cluster, 1));
}

TEST(RaftLease, DisabledByDefault) {
  Cluster cluster({});
  cluster.elect(1);
  EXPECT_FALSE(has_lease(cluster, 1));
  EXPECT_FALSE(serves_lease_read(cluster, 1));
}

TEST(RaftLease, RenewedByHeartbeats) {
  Cluster cluster(with_leases());
  cluster.elect(1);
  for (int i = 0; i < 100; ++i) {
    cluster.advance(17ms);
    ASSERT_TRUE(serves_lease_read(cluster, 1)) << i;
  }
}

TEST(RaftLease, ExpiresBeforeVoterPromises) {
  Cluster cluster(with_leases());
  cluster.elect(1);
  cluster.isolate(1);
  cluster.advance_clock(kLease - 1us);
  EXPECT_TRUE(has_lease(cluster, 1));
  const std::uint64_t last = cluster.read(1);
  EXPECT_TRUE(cluster.reads.at(last));
  cluster.advance_clock(1us);
  EXPECT_FALSE(has_lease(cluster, 1));
  EXPECT_FALSE(serves_lease_read(cluster, 1));
}

TEST(RaftLease, ShortenedByClockDriftBound) {
  Cluster cluster({.configure = [](Config& config) {
    config.lease_reads = true;
    config.lease_drift_percent = 50;
  }});
  cluster.elect(1);
  EXPECT_EQ(cluster.core(1).status().lease_until, cluster.now() + 75ms);
}

// The leader does not know when the voter received the message, so it must use the send time.
TEST(RaftLease, StartsAtSendTime) {
  Cluster cluster(with_leases());
  cluster.elect(1);
  cluster.advance_clock(50ms);  // sends a heartbeat
  const Instant sent = cluster.now();
  cluster.advance_clock(50ms);
  ASSERT_TRUE(cluster.deliver_one(1, 2));
  ASSERT_TRUE(cluster.deliver_one(2, 1));
  EXPECT_EQ(cluster.core(1).status().lease_until, sent + kLease);
}

TEST(RaftLease, RequiresQuorum) {
  Cluster cluster(with_leases());
  cluster.elect(1);
  cluster.crash(3);
  cluster.advance(200ms);
  EXPECT_TRUE(serves_lease_read(cluster, 1));
  cluster.crash(2);
  cluster.advance(kLease);
  EXPECT_FALSE(serves_lease_read(cluster, 1));
}

TEST(RaftLease, LearnersDoNotCount) {
  Cluster::Options options = with_leases();
  options.learners = 2;
  Cluster cluster(options);
  cluster.elect(1);
  cluster.crash(2);
  cluster.crash(3);
  cluster.advance(kLease);
  EXPECT_FALSE(has_lease(cluster, 1));
}

// A voter with lease reads disabled makes no promise.
TEST(RaftLease, RequiresLeaseReadsOnVoters) {
  Cluster cluster(
      {.configure = [](Config& config) { config.lease_reads = config.self == node_id(1); }});
  cluster.elect(1);
  cluster.advance(200ms);
  EXPECT_FALSE(has_lease(cluster, 1));
  const std::uint64_t id = cluster.read(1);
  cluster.run_until_idle();
  EXPECT_TRUE(cluster.reads.at(id)) << "the read must fall back to ReadIndex";
}

TEST(RaftLease, LimitedByVoterElectionTimeout) {
  Cluster cluster({.configure = [](Config& config) {
    config.lease_reads = true;
    if (config.self != node_id(1)) config.election_timeout_min = 60ms;
  }});
  cluster.elect(1);
  EXPECT_EQ(cluster.core(1).status().lease_until, cluster.now() + 54ms);
}

// 6.4: a leader knows the true commit index only after it commits an entry in its own term.
TEST(RaftLease, NoReadBeforeNoopCommits) {
  Cluster cluster(with_leases());
  cluster.elect(1);
  cluster.write(1, "a");
  cluster.crash(1);
  cluster.hold_writes(3);
  cluster.time_out(2);
  while (cluster.core(2).role() != Role::kLeader) {
    cluster.persist_one(2);
    cluster.persist_one(3);
    cluster.deliver_one(2, 3);
    cluster.deliver_one(3, 2);
  }
  cluster.advance(50ms);  // node 3 acknowledges a heartbeat while its write is pending
  EXPECT_TRUE(has_lease(cluster, 2));
  EXPECT_FALSE(serves_lease_read(cluster, 2));
  cluster.release_writes(3);
  cluster.run_until_idle();
  EXPECT_TRUE(serves_lease_read(cluster, 2));
}

TEST(RaftLease, ReadWaitsForApply) {
  Cluster cluster({.configure = [](Config& config) {
    config.lease_reads = true;
    config.max_committed_per_step = 1;
  }});
  cluster.elect(1);
  cluster.at(1).hold_apply = true;
  const Propose::Item item{EntryKind::kCommand, Slice::copy_of("a")};
  cluster.step(1, Propose{std::vector(10, item)});
  // The followers commit all entries at once, but the leader emits only one per step.
  for (const unsigned follower : {2U, 3U}) {
    cluster.deliver_one(1, follower);
    cluster.persist_one(follower);
    cluster.deliver_one(follower, 1);
  }
  ASSERT_EQ(cluster.core(1).commit_index(), cluster.core(1).last_index());
  const std::uint64_t id = cluster.read(1);
  EXPECT_FALSE(cluster.reads.contains(id));
  cluster.isolate(1);
  for (int i = 0; i < 10; ++i) cluster.step(1, Tick{});
  EXPECT_TRUE(cluster.reads.at(id)) << "the lease was valid when the read arrived";
}

TEST(RaftLease, RevokedOnStepDown) {
  Cluster cluster(with_leases());
  cluster.elect(1);
  ASSERT_TRUE(has_lease(cluster, 1));
  const Term newer = cluster.core(1).term().next();
  static_cast<void>(cluster.step(1, Receive{{node_id(2), node_id(1), newer, VoteReply{}}}));
  EXPECT_FALSE(has_lease(cluster, 1));
}

TEST(RaftLease, NotCarriedIntoNewTerm) {
  Cluster cluster(with_leases());
  cluster.elect(1);
  cluster.elect(2);
  cluster.time_out(1);
  while (cluster.core(1).role() != Role::kLeader) {
    for (unsigned n = 1; n <= 3; ++n) cluster.persist_one(n);
    cluster.deliver_one(1, 3);
    cluster.deliver_one(3, 1);
  }
  EXPECT_FALSE(has_lease(cluster, 1));
}

// 3.10, 6.4.1: once asked to campaign, the target may win at any time.
TEST(RaftLease, RevokedWhenTransferStarts) {
  Cluster cluster(with_leases());
  cluster.elect(1);
  static_cast<void>(cluster.step(1, TransferLeadership{node_id(2)}));
  ASSERT_EQ(cluster.queued(1, 2), 1U);
  EXPECT_FALSE(has_lease(cluster, 1));
  EXPECT_FALSE(serves_lease_read(cluster, 1));
}

// The request to campaign may still be in flight when the transfer is aborted.
TEST(RaftLease, NotRestoredByAbortedTransfer) {
  Cluster cluster(with_leases());
  cluster.elect(1);
  static_cast<void>(cluster.step(1, TransferLeadership{node_id(2)}));
  cluster.drop(1, 2);
  cluster.advance(400ms);
  ASSERT_EQ(cluster.leader(), 1U);
  ASSERT_EQ(cluster.core(1).status().transfer_to, kNoNode);
  EXPECT_FALSE(has_lease(cluster, 1));
  const std::uint64_t id = cluster.read(1);
  EXPECT_FALSE(cluster.reads.contains(id));
  cluster.run_until_idle();
  EXPECT_TRUE(cluster.reads.at(id)) << "the read must fall back to ReadIndex";
}

TEST(RaftLease, TransferOverridesPromises) {
  Cluster cluster(with_leases());
  cluster.elect(1);
  static_cast<void>(cluster.step(1, TransferLeadership{node_id(2)}));
  cluster.run_until_idle();
  EXPECT_EQ(cluster.leader(), 2U);
  EXPECT_TRUE(serves_lease_read(cluster, 2)) << "the new leader must acquire its own lease";
}

// Promises are not persisted, so a restarted voter must assume that it made one.
TEST(RaftLease, RestartedVoterWaitsOneElectionTimeout) {
  Cluster cluster(with_leases());
  cluster.elect(1);
  cluster.isolate(1);
  cluster.restart(2);
  cluster.advance_clock(150ms - 1us);
  EXPECT_EQ(cluster.core(2).role(), Role::kFollower) << "a restarted voter must not campaign yet";
  EXPECT_FALSE(grants_pre_vote(cluster, 2, 3));
  EXPECT_FALSE(grants_vote(cluster, 2, 3));
  cluster.advance_clock(1us);
  EXPECT_TRUE(grants_pre_vote(cluster, 2, 3));
  EXPECT_TRUE(grants_vote(cluster, 2, 3));
}

// The leader may still be running and relying on the promise after the connection closes.
TEST(RaftLease, PromiseSurvivesDisconnect) {
  Cluster cluster(with_leases());
  cluster.elect(1);
  const Instant last_contact = cluster.now();
  cluster.disconnect(2, 1);
  EXPECT_EQ(cluster.core(2).leader(), kNoNode);
  EXPECT_GE(cluster.core(2).next_deadline(), last_contact + 150ms)
      << "the voter must not campaign either";
  EXPECT_FALSE(grants_pre_vote(cluster, 2, 3));
  EXPECT_FALSE(grants_vote(cluster, 2, 3));
  cluster.advance_clock(150ms);
  EXPECT_TRUE(grants_pre_vote(cluster, 2, 3));
}

TEST(RaftLease, DisconnectTriggersElectionWhenPromisesExpire) {
  Cluster cluster(with_leases());
  cluster.elect(1);
  const Instant last_contact = cluster.now();
  cluster.crash(1);
  cluster.disconnect(2, 1);
  cluster.disconnect(3, 1);
  EXPECT_LE(std::min(cluster.core(2).next_deadline(), cluster.core(3).next_deadline()),
            last_contact + 160ms);
  EXPECT_NE(cluster.wait_for_leader(1s), 0U);
}

// A promise covers elections in any term.
TEST(RaftLease, PromiseSurvivesHigherTerm) {
  Cluster cluster(with_leases());
  cluster.elect(1);
  const Term newer = cluster.core(2).term().next();
  static_cast<void>(cluster.step(2, Receive{{node_id(3), node_id(2), newer, VoteReply{}}}));
  ASSERT_EQ(cluster.core(2).term(), newer);
  EXPECT_FALSE(grants(cluster, 2, 3, newer, {}));
  cluster.advance_clock(150ms);
  EXPECT_TRUE(grants(cluster, 2, 3, cluster.core(2).term().next(), {}));
}

TEST(RaftLease, IsolatedLeaderStopsServingBeforeNewLeaderWrites) {
  Cluster cluster(with_leases());
  cluster.elect(1);
  cluster.isolate(1);
  cluster.disconnect(2, 1);
  cluster.disconnect(3, 1);
  cluster.restart(3);
  while (cluster.leader() == 1) {
    cluster.advance(1ms);
    static_cast<void>(cluster.read(1));  // the fixture checks for stale reads
  }
  EXPECT_FALSE(has_lease(cluster, 1));
  const unsigned next = cluster.wait_for_leader();
  cluster.write(next, "a");
  EXPECT_FALSE(serves_lease_read(cluster, 1));
}

TEST(RaftLease, SingleVoter) {
  Cluster::Options options = with_leases();
  options.voters = 1;
  Cluster cluster(options);
  cluster.elect(1);
  EXPECT_TRUE(serves_lease_read(cluster, 1));
}

}  // namespace
}  // namespace kvcluster::raft::testing
