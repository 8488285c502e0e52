#include "replica/clock/cluster_clock.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <optional>

#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

using std::chrono::hours;
using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr Duration kMaxReportAge = seconds(3);
constexpr WallMillis kHour = 3'600'000;

Instant at_second(int second) { return Instant(seconds(second)); }

// In these tests, the log ends in kOld, and this node is elected in kNew.
constexpr Term kOld(5);
constexpr Term kNew(7);
constexpr LoggedTime kLog{.term = kOld, .time = 1'000};

ClockReport reading(Term term, WallMillis time, WallMillis wall = 0) {
  return {.term = term, .time = time, .synchronized = time, .wall = wall};
}

WallMillis elect(ClusterClock& clock, Instant now, WallMillis wall = 0,
                 const LoggedTime& logged = kLog) {
  clock.on_elected(now, kNew, wall, logged, 2);
  return clock.time(now, kNew);
}

TEST(ClusterClock, FollowsLeaderTime) {
  ClusterClock clock(kMaxReportAge);
  EXPECT_EQ(clock.time(at_second(5), kOld), 0);
  clock.follow(at_second(5), reading(kOld, 1'000'000));
  EXPECT_EQ(clock.time(at_second(65), kOld), 1'060'000);
  clock.follow(at_second(65), reading(kOld, 1'061'000));
  EXPECT_EQ(clock.time(at_second(66), kOld), 1'062'000);
}

TEST(ClusterClock, LateReportCostsOnlyPossibleDrift) {
  ClusterClock clock(kMaxReportAge);
  clock.follow(at_second(1), reading(kOld, 1'000'000));
  clock.follow(at_second(5), reading(kOld, 1'001'000));
  EXPECT_EQ(clock.time(at_second(5), kOld), 1'003'600);
}

TEST(ClusterClock, FastFollowerDoesNotGainOnLeader) {
  ClusterClock clock(kMaxReportAge);
  for (int second = 0; second <= 1000; ++second) {
    clock.follow(at_second(second), reading(kOld, 990 * static_cast<WallMillis>(second)));
  }
  EXPECT_EQ(clock.time(at_second(1000), kOld), 990'000);
}

TEST(ClusterClock, DeposedLeaderKeepsClockOfItsTerm) {
  ClusterClock clock(kMaxReportAge);
  const WallMillis start = elect(clock, at_second(1));
  clock.follow(at_second(1), reading(kNew.next(), 9'000'000));
  EXPECT_EQ(clock.time(at_second(1), kNew), start);
}

TEST(ClusterClock, NewLeaderUsesBestEstimateForTermOfLastEntry) {
  ClusterClock clock(kMaxReportAge);
  clock.follow(at_second(1), reading(kOld, 1'000'000));
  clock.record_report(at_second(10), NodeId(2), reading(kOld, 1'009'500));
  clock.record_report(at_second(10), NodeId(3), {.wall = 9'000'000});
  EXPECT_EQ(elect(clock, at_second(11), 5'000'000), 1'010'500);
}

TEST(ClusterClock, NewLeaderIgnoresClocksOfOtherTerms) {
  for (const Term other : {Term(4), Term(6)}) {
    ClusterClock clock(kMaxReportAge);
    clock.follow(at_second(1), reading(kOld, 1'000'000));
    clock.follow(at_second(1), reading(other, 2'000'000));
    clock.record_report(at_second(1), NodeId(2), reading(other, 2'000'000));
    EXPECT_EQ(elect(clock, at_second(1)), 1'000'000);
  }
}

TEST(ClusterClock, DiscountsDriftOfVoterThatMissedEntries) {
  ClusterClock voter(kMaxReportAge);
  voter.follow(at_second(0), reading(kOld, 1'000'000));
  ClusterClock clock(kMaxReportAge);
  clock.record_report(at_second(1), NodeId(2), voter.report(at_second(200), kOld, 0));
  EXPECT_EQ(elect(clock, at_second(1), 0, {.term = kOld, .time = 1'101'000}), 1'190'000);
}

TEST(ClusterClock, IgnoresStaleReports) {
  ClusterClock clock(kMaxReportAge);
  clock.follow(at_second(1), reading(kOld, 1'000'000));
  clock.record_report(at_second(1), NodeId(2), reading(kOld, 2'000'000));
  EXPECT_EQ(elect(clock, at_second(11)), 1'010'000);
}

TEST(ClusterClock, FallsBackToQuorumWallClock) {
  for (const bool local_is_ahead : {true, false}) {
    ClusterClock clock(kMaxReportAge);
    clock.record_report(at_second(1), NodeId(2),
                        {.wall = local_is_ahead ? 1'000'000 : 1'000'000 + kHour});
    const WallMillis local = local_is_ahead ? 1'000'000 + kHour : 1'000'000;
    EXPECT_EQ(elect(clock, at_second(1), local, {kOld, 1'000, 300}), 999'700);
  }
}

// For example, one clock is correct and the other was reset to 1970.
TEST(ClusterClock, NewClusterUsesLatestWallClock) {
  for (const bool local_is_ahead : {true, false}) {
    ClusterClock clock(kMaxReportAge);
    clock.record_report(at_second(1), NodeId(2), {.wall = local_is_ahead ? 1'000U : 1'000'000U});
    EXPECT_EQ(elect(clock, at_second(1), local_is_ahead ? 1'000'000 : 1'000, {kOld}), 1'000'000);
  }
}

TEST(ClusterClock, NeverBehindLog) {
  ClusterClock clock(kMaxReportAge);
  clock.follow(at_second(1), reading(kOld, 400'000));
  EXPECT_EQ(elect(clock, at_second(1), 0, {kOld, 500'000}), 500'000);
}

class WallOffset : public testing::Test {
 protected:
  WallOffset() { elect(clock_, now_, 0, {kOld, 1'000'000}); }
  void receive_report(std::uint64_t id, WallMillis wall) {
    clock_.record_report(now_, NodeId(id), reading(kNew, 1'000'000, wall));
  }
  std::optional<std::int64_t> agreed(WallMillis own_wall, std::int64_t current) const {
    return clock_.agreed_wall_offset(now_, clock_.report(now_, kNew, own_wall), current, 2);
  }

  ClusterClock clock_{kMaxReportAge};
  Instant now_ = at_second(1);
};

TEST_F(WallOffset, ChangeRequiresQuorum) {
  EXPECT_EQ(agreed(1'900'000, 0), std::nullopt) << "one clock is not a quorum";
  receive_report(2, 1'000'010);
  EXPECT_EQ(agreed(1'900'000, 0), 10);
  EXPECT_EQ(agreed(1'900'000, 500), 500) << "an offset between the two clocks must not change";
  receive_report(3, 1'000'020);
  EXPECT_EQ(agreed(1'900'000, 500), 20);
  receive_report(2, 1'800'000);
  receive_report(3, 1'800'000);
  EXPECT_EQ(agreed(1'000'000, 0), 800'000);
}

// The leader's report took 2 s to reach the voters, and their replies took 1 s.
TEST_F(WallOffset, MessageDelayIsNotMistakenForOffset) {
  now_ += seconds(3);
  receive_report(2, 1'002'000);
  receive_report(3, 1'002'000);
  EXPECT_EQ(agreed(1'003'000, 0), 0);
}

// When a voter is removed, the quorum shrinks while that voter's last report is still recent.
TEST_F(WallOffset, IgnoresRemovedVoters) {
  raft::Configuration remaining;
  for (const std::uint64_t id : {1U, 2U}) {
    remaining.members.push_back({NodeId(id), raft::MemberRole::kVoter, {}, {}});
  }
  for (const std::uint64_t id : {2U, 3U, 4U}) receive_report(id, 1'000'000 + id);
  // Four reports with a quorum of two occur only while the leader is being removed. The offset is
  // clamped between the two middle values.
  EXPECT_EQ(agreed(1'000'000, 1'000), 3);
  clock_.drop_non_voters(remaining);
  EXPECT_EQ(agreed(1'000'000, 1'000), 2);
}

// --- Cluster tests ---

std::int64_t ttl_ms(ReplicaCluster& cluster, std::uint64_t node, const std::string& key) {
  return std::get<std::int64_t>(cluster.call(node, {"PTTL", key}).reply.value);
}

// Isolates the leader `first`, and returns a new leader whose clock is at least 3 s behind.
std::uint64_t elect_slow_leader(ReplicaCluster& cluster, std::uint64_t first) {
  cluster.call(first, {"SET", "k", "v"});
  std::optional<ClockReport> delayed;
  cluster.should_drop = [&](const PeerMessage& message) {
    const auto* const report = std::get_if<ClockReport>(&message);
    if (report != nullptr && report->is_leader && !delayed) delayed = *report;
    return report != nullptr;
  };
  cluster.run_ms(4100);
  for (std::uint64_t id = 1; id <= 3; ++id) {
    if (id == first) continue;
    cluster.crash(id);
    cluster.start(id);
    EXPECT_TRUE(cluster.at(id).receive(cluster.now(), NodeId(first), delayed.value()));
  }
  cluster.isolate(first);
  cluster.should_drop = [](const PeerMessage&) { return false; };
  return cluster.wait_for_leader();
}

void expect_lock_lasts(ReplicaCluster& cluster, Instant locked_at, milliseconds ttl) {
  const std::uint64_t leader = cluster.wait_for_leader();
  const Instant asked_at = cluster.now();
  const milliseconds remaining(ttl_ms(cluster, leader, "lock"));
  EXPECT_GE(cluster.now() + remaining, locked_at + ttl - milliseconds(2));
  EXPECT_LE(asked_at + remaining, locked_at + ttl + milliseconds(20));
}

TEST(ClusterTime, ReturningLeaderDoesNotAdvanceTime) {
  ReplicaCluster cluster;
  const std::uint64_t first = cluster.wait_for_leader();
  const std::uint64_t second = elect_slow_leader(cluster, first);
  const Instant locked_at = cluster.now();
  cluster.call(second, {"SET", "lock", "a", "PX", "3000"});
  cluster.isolate(second);
  cluster.heal(first);
  expect_lock_lasts(cluster, locked_at, seconds(3));
}

TEST(ClusterTime, FullRestartAfterSlowLeaderDoesNotAdvanceTime) {
  ReplicaCluster cluster;
  const std::uint64_t second = elect_slow_leader(cluster, cluster.wait_for_leader());
  const Instant locked_at = cluster.now();
  cluster.call(second, {"SET", "lock", "a", "PX", "3000"});
  EXPECT_GE(cluster.state(second).wall_offset(), 3000);
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.crash(id);
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.start(id);
  expect_lock_lasts(cluster, locked_at, seconds(3));
}

TEST(ClusterTime, WritesWaitForWallOffsetOfNewTerm) {
  ReplicaCluster cluster;
  const std::uint64_t first = cluster.wait_for_leader();
  cluster.call(first, {"SET", "k", "v"});
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.set_clock_skew(id, hours(1));
  cluster.should_drop = [](const PeerMessage& message) {
    return std::holds_alternative<ClockReport>(message) &&
           !std::get<ClockReport>(message).is_leader;
  };
  cluster.crash(first);
  const std::uint64_t second = cluster.wait_for_leader();
  const std::uint64_t write = cluster.submit(second, {"SET", "k", "w"});
  cluster.run_ms(200);
  EXPECT_FALSE(cluster.completions.contains(write));
  cluster.should_drop = [](const PeerMessage&) { return false; };
  EXPECT_EQ(cluster.finish(second, write).reply, kv::Reply::ok());
  EXPECT_NEAR(static_cast<double>(cluster.state(second).wall_offset()), kHour, 10);
}

TEST(ClusterTime, OrdinaryFailoverKeepsTtl) {
  ReplicaCluster cluster;
  const std::uint64_t first = cluster.wait_for_leader();
  const Instant locked_at = cluster.now();
  cluster.call(first, {"SET", "lock", "a", "PX", "20000"});
  cluster.run_ms(2500);
  cluster.isolate(first);
  expect_lock_lasts(cluster, locked_at, seconds(20));
}

TEST(ClusterTime, TtlUnaffectedByNewLeaderClockSkew) {
  for (const milliseconds skew : {milliseconds(hours(24)), -milliseconds(hours(24))}) {
    ReplicaCluster cluster;
    const std::uint64_t first = cluster.wait_for_leader();
    for (std::uint64_t id = 1; id <= 3; ++id) {
      if (id != first) cluster.set_clock_skew(id, skew);
    }
    cluster.run_ms(3000);
    cluster.call(first, {"SET", "lock", "a", "PX", "20000"});
    cluster.crash(first);
    const std::uint64_t second = cluster.wait_for_leader();
    cluster.call(second, {"SET", "other", "b"});
    const std::int64_t remaining = ttl_ms(cluster, second, "lock");
    EXPECT_GT(remaining, 10'000);
    EXPECT_LE(remaining, 20'000);
    cluster.run_ms(static_cast<int>(remaining) + 100);
    EXPECT_EQ(cluster.call(second, {"GET", "lock"}).reply, kv::Reply::nil());
  }
}

// The first leader initializes cluster time from its wall clock, but is partitioned before it logs
// a timestamp.
TEST(ClusterTime, IgnoresUnloggedInitialTime) {
  ReplicaCluster cluster;
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.set_clock_skew(id, hours(24));
  const std::uint64_t first = cluster.wait_for_leader();
  ASSERT_EQ(cluster.state(first).cluster_time(), 0);
  cluster.isolate(first);
  for (std::uint64_t id = 1; id <= 3; ++id) {
    if (id == first) continue;
    cluster.crash(id);
    cluster.set_clock_skew(id, milliseconds(0));
    cluster.start(id);
  }
  const std::uint64_t second = cluster.wait_for_leader();
  cluster.call(second, {"SET", "lock", "a", "PX", "60000"});
  cluster.crash(second);
  cluster.heal(first);
  const std::uint64_t third = cluster.wait_for_leader();
  cluster.call(third, {"SET", "other", "b"});
  EXPECT_GT(ttl_ms(cluster, third, "lock"), 50'000);
}

TEST(ClusterTime, TtlUnaffectedByLeaderClockJump) {
  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  cluster.call(leader, {"SET", "session", "a", "EX", "3600"});
  cluster.set_clock_skew(leader, hours(24));
  cluster.run_ms(3000);
  cluster.call(leader, {"SET", "b", "1"});
  cluster.set_clock_skew(leader, milliseconds(0));
  EXPECT_GT(ttl_ms(cluster, leader, "session"), 3'590'000);
  cluster.call(leader, {"SET", "lock", "a", "PX", "2000"});
  cluster.run_ms(2100);
  EXPECT_EQ(cluster.call(leader, {"GET", "lock"}).reply, kv::Reply::nil());
}

TEST(ClusterTime, AdvancesDuringOutageWithOneSkewedClock) {
  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  cluster.call(leader, {"SET", "lock", "a", "PX", "20000"});
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.crash(id);
  cluster.run_ms(10'000);
  cluster.set_clock_skew(1, hours(24));
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.start(id);
  const std::uint64_t next = cluster.wait_for_leader();
  const std::int64_t remaining = ttl_ms(cluster, next, "lock");
  EXPECT_GT(remaining, 5'000);
  EXPECT_LE(remaining, 10'100);
}

// The entry that records the new wall offset is last in the log, so after the restart no node knows
// that it was committed.
TEST(ClusterTime, ClockJumpBeforeOutageDoesNotExpireKeys) {
  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  cluster.call(leader, {"SET", "lock", "a", "PX", "60000"});
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.set_clock_skew(id, hours(1));
  cluster.run_ms(3000);
  ASSERT_GT(cluster.state(leader).wall_offset(), 0);
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.crash(id);
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.start(id);
  EXPECT_GT(ttl_ms(cluster, cluster.wait_for_leader(), "lock"), 50'000);
}

TEST(ClusterTime, AbsoluteExpiryUsesQuorumWallClock) {
  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.set_clock_skew(id, hours(1));
  cluster.run_ms(3000);
  EXPECT_NEAR(static_cast<double>(cluster.state(leader).wall_offset()), kHour, 10);
  const auto expires_at = static_cast<std::int64_t>(cluster.wall() + kHour) + 5000;
  cluster.call(leader, {"SET", "k", "v", "PXAT", std::to_string(expires_at)});
  EXPECT_EQ(cluster.call(leader, {"PEXPIRETIME", "k"}).reply, kv::Reply::integer(expires_at));
  EXPECT_NEAR(static_cast<double>(ttl_ms(cluster, leader, "k")), 5000, 200);
  cluster.call(leader, {"SET", "past", "v", "PXAT", "1"});
  EXPECT_EQ(cluster.call(leader, {"GET", "past"}).reply, kv::Reply::nil());
}

TEST(ClusterTime, TimeOfScriptsFollowsClockThatIsSetBack) {
  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  const auto time_ms = [&] {
    const auto done = cluster.call(leader, {"EVAL", "return redis.call('TIME')[1] * 1000", "0"});
    return static_cast<double>(std::get<std::int64_t>(done.reply.value));
  };
  const double before = time_ms();
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.set_clock_skew(id, hours(-1));
  cluster.run_ms(3000);
  EXPECT_NEAR(before - time_ms(), kHour, 5000);
}

TEST(ClusterClock, WallClocksBeforeTheLoggedOffsetDoNotAdvanceTime) {
  ClusterClock clock(kMaxReportAge);
  clock.record_report(at_second(1), NodeId(2), {.wall = 5});
  EXPECT_EQ(elect(clock, at_second(1), 5, {.term = kOld, .time = 1'000, .wall_offset = 60'000}),
            1'000);
}

TEST(ClusterTime, TimeDoesNotStandStillForFormerLeaderThatWasFarAhead) {
  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  Replica& replica = cluster.at(leader);
  const std::uint64_t now_us = replica.next_time_us(cluster.now());
  ASSERT_TRUE(replica.receive(cluster.now(), NodeId(cluster.other_than(leader)),
                              TimeUsed{now_us + 1000 * kHour}));
  EXPECT_EQ(replica.next_time_us(cluster.now()), now_us);
}

}  // namespace
}  // namespace kvcluster::replica
