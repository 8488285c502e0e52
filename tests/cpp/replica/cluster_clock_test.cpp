#include "replica/cluster_clock.hpp"

#include <gtest/gtest.h>

#include <chrono>

#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

using std::chrono::hours;
using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr Duration kLately = seconds(3);
constexpr WallMillis kHour = 3'600'000;

Instant when(int second) { return Instant(seconds(second)); }

ClockReport runs(WallMillis time) { return {.runs = true, .time = time, .wall = time}; }
ClockReport guesses(WallMillis time) { return {.runs = false, .time = time, .wall = time}; }

TEST(ClusterClock, GoesOnFromWhatTheLeaderSaid) {
  ClusterClock clock(kLately);
  EXPECT_EQ(clock.time(when(5)), 0);
  clock.follow(when(5), runs(1'000'000));
  EXPECT_EQ(clock.time(when(65)), 1'060'000);
  clock.follow(when(65), runs(1'059'000));
  EXPECT_EQ(clock.time(when(66)), 1'060'000) << "the leader's counts, not its own";
}

TEST(ClusterClock, ANewLeaderGoesOnFromTheFurthestThatHasCounted) {
  ClusterClock clock(kLately);
  clock.follow(when(1), runs(1'000'000));
  clock.heard(when(10), NodeId(2), runs(1'009'500));
  clock.heard(when(10), NodeId(3), guesses(9'000'000));
  clock.lead(when(11), clock.report(when(11), 5'000'000, 0), 2);
  EXPECT_EQ(clock.time(when(11)), 1'010'500);
}

TEST(ClusterClock, WhatAVoterSaidLongAgoCountsForNothing) {
  ClusterClock clock(kLately);
  clock.follow(when(1), runs(1'000'000));
  clock.heard(when(1), NodeId(2), runs(2'000'000));
  clock.lead(when(11), clock.report(when(11), 0, 0), 2);
  EXPECT_EQ(clock.time(when(11)), 1'010'000);
}

TEST(ClusterClock, WithoutAnybodyWhoHasCountedTheWallClocksOfAQuorumTell) {
  for (const bool own_is_ahead : {true, false}) {
    ClusterClock clock(kLately);
    clock.heard(when(1), NodeId(2), guesses(own_is_ahead ? 1'000'000 : 1'000'000 + kHour));
    const WallMillis own = own_is_ahead ? 1'000'000 + kHour : 1'000'000;
    clock.lead(when(1), clock.report(when(1), own, 0), 2);
    EXPECT_EQ(clock.time(when(1)), 1'000'000);
  }
}

// A clock that was set back to 1970, say, beside one that is right.
TEST(ClusterClock, ANewClusterBeginsWithTheLatestClock) {
  for (const bool own_is_ahead : {true, false}) {
    ClusterClock clock(kLately);
    clock.heard(when(1), NodeId(2), guesses(own_is_ahead ? 1'000 : 1'000'000));
    const WallMillis own = own_is_ahead ? 1'000'000 : 1'000;
    clock.lead(when(1), clock.report(when(1), own, 0), 2, true);
    EXPECT_EQ(clock.time(when(1)), 1'000'000);
  }
}

TEST(ClusterClock, IsNotBehindTheLog) {
  ClusterClock clock(kLately);
  clock.lead(when(1), guesses(1'000), 1);
  clock.catch_up(when(2), 500'000);
  EXPECT_EQ(clock.time(when(3)), 501'000);
  clock.catch_up(when(3), 400'000);
  EXPECT_EQ(clock.time(when(3)), 501'000);
}

TEST(ClusterClock, TheWallClocksMoveWithAQuorumOnly) {
  ClusterClock clock(kLately);
  const Instant now = when(1);
  clock.lead(now, guesses(1'000'000), 2);
  const auto own = [&](WallMillis wall) { return clock.report(now, wall, 0); };
  const auto hears = [&](std::uint64_t id, WallMillis wall) {
    clock.heard(now, NodeId(id), {.runs = true, .time = 1'000'000, .wall = wall});
  };
  EXPECT_EQ(clock.agreed_wall_ahead(now, own(1'900'000), 0, 2), 0) << "one alone";
  hears(2, 1'000'010);
  EXPECT_EQ(clock.agreed_wall_ahead(now, own(1'900'000), 0, 2), 10);
  EXPECT_EQ(clock.agreed_wall_ahead(now, own(1'900'000), 500, 2), 500) << "between the two";
  hears(3, 1'000'020);
  EXPECT_EQ(clock.agreed_wall_ahead(now, own(1'900'000), 500, 2), 20);
  hears(2, 1'800'000);
  hears(3, 1'800'000);
  EXPECT_EQ(clock.agreed_wall_ahead(now, own(1'000'000), 0, 2), 800'000);
}

// From four voters to three: the quorum shrinks, and what the fourth said is still fresh.
TEST(ClusterClock, WhoIsNoVoterAnyMoreCountsForNothing) {
  ClusterClock clock(kLately);
  const Instant now = when(1);
  clock.lead(now, guesses(1'000'000), 1);
  raft::Configuration left;
  for (const std::uint64_t id : {1U, 2U}) {
    left.members.push_back({NodeId(id), raft::MemberRole::kVoter, {}, {}});
  }
  for (const std::uint64_t id : {2U, 3U, 4U}) {
    clock.heard(now, NodeId(id), {.runs = true, .time = 1'000'000, .wall = 1'000'000 + id});
  }
  const ClockReport own = clock.report(now, 1'000'000, 0);
  // As many as never are, but for a leader that leaves: between the two in the middle.
  EXPECT_EQ(clock.agreed_wall_ahead(now, own, 1'000, 2), 3);
  clock.keep_voters(left);
  EXPECT_EQ(clock.agreed_wall_ahead(now, own, 1'000, 2), 2);
}

// --- in a cluster ---

std::int64_t left_ms(ReplicaCluster& cluster, std::uint64_t node, const std::string& key) {
  return std::get<std::int64_t>(cluster.call(node, {"PTTL", key}).reply.value);
}

TEST(ClusterTime, ALockLastsAsLongWhateverTheClockOfTheNextLeaderSays) {
  for (const milliseconds wrong : {milliseconds(hours(24)), -milliseconds(hours(24))}) {
    ReplicaCluster cluster;
    const std::uint64_t first = cluster.wait_for_leader();
    for (std::uint64_t id = 1; id <= 3; ++id) {
      if (id != first) cluster.set_clock_wrong_by(id, wrong);
    }
    cluster.run_ms(3000);
    cluster.call(first, {"SET", "lock", "a", "PX", "20000"});
    cluster.crash(first);
    const std::uint64_t second = cluster.wait_for_leader();
    cluster.call(second, {"SET", "other", "b"});
    const std::int64_t left = left_ms(cluster, second, "lock");
    EXPECT_GT(left, 10'000);
    EXPECT_LE(left, 20'000);
    cluster.run_ms(static_cast<int>(left) + 100);
    EXPECT_EQ(cluster.call(second, {"GET", "lock"}).reply, kv::Reply::nil());
  }
}

// The first leader begins the time by its own clock, and is cut off before it has logged any.
TEST(ClusterTime, ABeginningThatWasNeverLoggedCountsForNothing) {
  ReplicaCluster cluster;
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.set_clock_wrong_by(id, hours(24));
  const std::uint64_t first = cluster.wait_for_leader();
  ASSERT_EQ(cluster.state(first).cluster_time(), 0);
  cluster.cut(first);
  for (std::uint64_t id = 1; id <= 3; ++id) {
    if (id == first) continue;
    cluster.crash(id);
    cluster.set_clock_wrong_by(id, milliseconds(0));
    cluster.start(id);
  }
  const std::uint64_t second = cluster.wait_for_leader();
  cluster.call(second, {"SET", "lock", "a", "PX", "60000"});
  cluster.crash(second);
  cluster.heal(first);
  const std::uint64_t third = cluster.wait_for_leader();
  cluster.call(third, {"SET", "other", "b"});
  EXPECT_GT(left_ms(cluster, third, "lock"), 50'000);
}

TEST(ClusterTime, ALeadersClockThatIsSetChangesNothing) {
  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  cluster.call(leader, {"SET", "session", "a", "EX", "3600"});
  cluster.set_clock_wrong_by(leader, hours(24));
  cluster.run_ms(3000);
  cluster.call(leader, {"SET", "b", "1"});
  cluster.set_clock_wrong_by(leader, milliseconds(0));
  EXPECT_GT(left_ms(cluster, leader, "session"), 3'590'000);
  cluster.call(leader, {"SET", "lock", "a", "PX", "2000"});
  cluster.run_ms(2100);
  EXPECT_EQ(cluster.call(leader, {"GET", "lock"}).reply, kv::Reply::nil());
}

TEST(ClusterTime, GoesOnWhereAllNodesWereDownAndOneClockIsWrong) {
  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  cluster.call(leader, {"SET", "lock", "a", "PX", "20000"});
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.crash(id);
  cluster.run_ms(10'000);
  cluster.set_clock_wrong_by(1, hours(24));
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.start(id);
  const std::uint64_t next = cluster.wait_for_leader();
  const std::int64_t left = left_ms(cluster, next, "lock");
  EXPECT_GT(left, 5'000);
  EXPECT_LE(left, 10'100);
}

// That the entry is committed, no log says: it is the last one.
TEST(ClusterTime, ClocksThatWereSetJustBeforeAllWentDownEndNoLock) {
  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  cluster.call(leader, {"SET", "lock", "a", "PX", "60000"});
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.set_clock_wrong_by(id, hours(1));
  cluster.run_ms(3000);
  ASSERT_GT(cluster.state(leader).wall_ahead(), 0);
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.crash(id);
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.start(id);
  EXPECT_GT(left_ms(cluster, cluster.wait_for_leader(), "lock"), 50'000);
}

TEST(ClusterTime, ATimeThatAClientNamesIsAQuorumsWallClocks) {
  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.set_clock_wrong_by(id, hours(1));
  cluster.run_ms(3000);
  EXPECT_NEAR(static_cast<double>(cluster.state(leader).wall_ahead()), kHour, 10);
  const auto due = static_cast<std::int64_t>(cluster.wall() + kHour) + 5000;
  cluster.call(leader, {"SET", "k", "v", "PXAT", std::to_string(due)});
  EXPECT_EQ(cluster.call(leader, {"PEXPIRETIME", "k"}).reply, kv::Reply::integer(due));
  EXPECT_NEAR(static_cast<double>(left_ms(cluster, leader, "k")), 5000, 200);
  cluster.call(leader, {"SET", "past", "v", "PXAT", "1"});
  EXPECT_EQ(cluster.call(leader, {"GET", "past"}).reply, kv::Reply::nil());
}

}  // namespace
}  // namespace kvcluster::replica
