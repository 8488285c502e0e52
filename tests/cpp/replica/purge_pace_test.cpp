// Who writes while much is purged does not wait for all of it, and the purge keeps up.
#include "replica/purge_pace.hpp"

#include "kv/command_entry.hpp"
#include "kv/keyspace.hpp"
#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

using namespace std::chrono_literals;

constexpr WallMillis kNow = 1'700'000'000'000;
constexpr WallMillis kLongAgo = 1;

int purges_of(PurgePace& pace, int entries) {
  int purges = 0;
  for (int i = 0; i < entries; ++i) purges += pace.next_purges() ? 1 : 0;
  return purges;
}

// One in so many entries of a batch purges.
int stride(PurgePace& pace, WallMillis time, std::optional<WallMillis> due, std::uint64_t mib) {
  pace.look(time, due, mib << 20U);
  pace.begin_batch(false, false);
  return 640 / purges_of(pace, 640);
}

int purges_of_small_batches(PurgePace& pace, bool is_freeing) {
  int purges = 0;
  for (int batch = 0; batch < 64; ++batch) {
    pace.begin_batch(true, is_freeing);
    purges += purges_of(pace, 3);
  }
  return purges;
}

TEST(PurgePace, ClientsDoTheirShareOnlyWhileKeysHaveExpired) {
  PurgePace pace;
  pace.look(kNow, kNow + 1, 0);
  EXPECT_EQ(purges_of_small_batches(pace, false), 0);
  pace.look(kNow, kNow, 0);
  EXPECT_EQ(purges_of_small_batches(pace, false), 3);
}

TEST(PurgePace, PagesAreLeftToTheClockUntilALoadOutrunsIt) {
  PurgePace pace;
  pace.look(kNow, kLongAgo, 0);
  pace.clock_proposed(Instant());
  pace.client_asks(Instant());
  pace.clock_is_idle(Instant() + 1ms);
  EXPECT_EQ(pace.rest_ends(), Instant() + 4ms);
  EXPECT_EQ(purges_of_small_batches(pace, true), 0);
  EXPECT_EQ(pace.rest_ends(), Instant::min()) << "their share";
  pace.look(kNow + PurgePace::kPatienceMs, kLongAgo, PurgePace::kPatienceBytes);
  EXPECT_EQ(purges_of_small_batches(pace, true), 6);
}

TEST(PurgePace, WithoutAClockEachBatchPurges) {
  PurgePace pace;
  pace.look(kNow, kLongAgo, 0);
  for (int batch = 0; batch < 3; ++batch) {
    pace.begin_batch(false, true);
    EXPECT_EQ(purges_of(pace, 3), 1);
  }
}

TEST(PurgePace, QuickensWhileSomethingWaitsAndCalmsDownWhenItIsGone) {
  PurgePace pace;
  EXPECT_EQ(stride(pace, kNow, kLongAgo, 1000), 64) << "a new leader does not know since when";
  EXPECT_EQ(stride(pace, kNow + 5'000, kLongAgo, 1100), 32);
  EXPECT_EQ(stride(pace, kNow + 30'000, kLongAgo, 1100), 8) << "little was written";
  EXPECT_EQ(stride(pace, kNow + 30'000, kLongAgo, 1200), 1);
  EXPECT_EQ(stride(pace, kNow + 3'600'000, kLongAgo, 90'000), 1);
  EXPECT_EQ(stride(pace, kNow + 3'600'001, std::nullopt, 90'000), 64);
  EXPECT_EQ(stride(pace, kNow + 3'600'002, kLongAgo, 90'000), 64);
}

TEST(PurgePace, GoesByTheOldestKeyThatIsDue) {
  PurgePace pace;
  EXPECT_EQ(stride(pace, kNow, kNow + 90'000, 0), 64);
  EXPECT_EQ(stride(pace, kNow + 100'000, kNow + 99'000, 1000), 64);
  EXPECT_EQ(stride(pace, kNow + 200'000, kNow + 190'000, 2000), 16);
  EXPECT_EQ(stride(pace, kNow + 200'000, kLongAgo, 3000), 16);
}

TEST(PurgePace, TheClockRestsOnlyWhileMuchIsDueAndClientsAsk) {
  constexpr Instant kProposed = Instant() + 1s;
  const auto rest = [&](WallMillis due, std::optional<Instant> asked, Duration took) {
    PurgePace pace;
    pace.look(kNow, due, 0);
    pace.clock_proposed(kProposed);
    if (asked) pace.client_asks(*asked);
    const Instant applied = kProposed + took;
    pace.clock_is_idle(applied);
    return std::max(pace.rest_ends(), applied) - applied;
  };
  EXPECT_EQ(rest(kLongAgo, kProposed + 1ms, 5ms), 15ms);
  EXPECT_EQ(rest(kLongAgo, kProposed + 1ms, 5s), PurgePace::kLongestRest);
  EXPECT_EQ(rest(kLongAgo, kProposed - 1ms, 100us), 300us) << "between two requests";
  EXPECT_EQ(rest(kLongAgo, kProposed - 11ms, 5ms), 0ms);
  EXPECT_EQ(rest(kLongAgo, std::nullopt, 5ms), 0ms);
  EXPECT_EQ(rest(kNow, kProposed + 1ms, 5ms), 0ms);
}

// Many keys expire at once, an entry of the clock is on its way, and 256 writes arrive together.
// Gives how many purges the last of them has waited for.
std::uint64_t purges_before_a_batch_ends() {
  ReplicaCluster cluster(3);
  const std::uint64_t leader = cluster.wait_for_leader();
  for (int i = 0; i < 20'000; ++i) {
    cluster.submit(leader, {"SET", std::to_string(i), "v", "PX", "100"});
  }
  cluster.turn(leader);
  cluster.run_ms(50);
  FillingTable& table = cluster.table(leader);
  table.is_full = true;  // it applies nothing meanwhile
  cluster.run_ms(100);
  for (int i = 0; i < 255; ++i) cluster.submit(leader, {"SET", "k", "v"});
  const std::uint64_t last = cluster.submit(leader, {"SET", "k", "last"});
  cluster.turn(leader);
  table.filled_by = "last";
  table.is_full = false;
  cluster.finish(leader, last);
  const std::uint64_t expired = cluster.state(leader).counters().expired;

  table.is_full = false;
  cluster.run_ms(5000);
  EXPECT_EQ(cluster.state(leader).key_count(), 1U);
  cluster.expect_equal_states();
  return expired / kv::Keyspace::kMaxPurge;
}

TEST(PurgePace, FewEntriesOfABatchPurge) { EXPECT_EQ(purges_before_a_batch_ends(), 1U + 4U); }

TEST(PurgePace, ALeaderRestsAfterASlowPurgeThatAClientHasWaitedFor) {
  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  for (int i = 0; i < 1000; ++i)
    cluster.submit(leader, {"SET", std::to_string(i), "v", "PX", "100"});
  cluster.turn(leader);
  cluster.run_ms(50);
  cluster.table(leader).is_full = true;  // the first entry of the clock waits for 90 ms
  cluster.run_ms(140);
  cluster.table(leader).is_full = false;
  EXPECT_TRUE(cluster.at(leader).apply(cluster.now()));
  cluster.stand_still_ms(40);  // which takes so long
  cluster.submit(leader, {"SET", "k", "v"});
  cluster.turn(leader);
  cluster.run_ms(90);
  EXPECT_EQ(cluster.state(leader).counters().expired, kv::Keyspace::kMaxPurge);
  cluster.run_ms(20);
  EXPECT_EQ(cluster.state(leader).counters().expired, 1000U) << "nobody has asked since";
}

class PurgeFromDisk : public testing::Test {
 protected:
  PurgeFromDisk() {
    std::vector<std::string> words = {"RPUSH", "list"};
    words.resize(1000, std::string(600, 'v'));
    cluster.call(leader, words);
  }
  bool is_freeing(std::uint64_t id) { return cluster.state(id).keyspace().is_freeing(); }
  // Within the same instant.
  bool is_answered(std::uint64_t id, const std::vector<std::string>& words) {
    const std::uint64_t request = cluster.submit(id, words);
    cluster.turn(id);
    cluster.run_ms(0);
    return cluster.completions.contains(request);
  }

  ReplicaCluster cluster;
  std::uint64_t leader = cluster.wait_for_leader();
};

TEST_F(PurgeFromDisk, ALeaderServesItsClientsUntilThePagesHaveCome) {
  cluster.table(leader).disk_hangs = true;
  cluster.call(leader, {"DEL", "list"});
  const std::uint64_t freed = cluster.state(leader).keyspace().freed_bytes();
  for (int i = 0; i < 100; ++i) {
    ASSERT_TRUE(is_answered(leader, {"SET", "k", "v"}));
    ASSERT_TRUE(is_answered(leader, {"GET", "k"}));
    cluster.run_ms(1);
  }
  EXPECT_EQ(cluster.state(leader).keyspace().freed_bytes(), freed);
  cluster.run_ms(50);
  cluster.table(leader).disk_hangs = false;
  cluster.run_ms(2);
  EXPECT_FALSE(is_freeing(leader));
}

TEST_F(PurgeFromDisk, FollowersAnswerTheLeaderUntilTheirPagesHaveCome) {
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.table(id).disk_hangs = id != leader;
  const std::uint64_t follower = cluster.other_than(leader);
  cluster.call(leader, {"DEL", "list"});
  cluster.run_ms(100);
  EXPECT_FALSE(is_freeing(leader));
  EXPECT_TRUE(is_freeing(follower));
  EXPECT_TRUE(is_answered(leader, {"SET", "k", "v"}));
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.table(id).disk_hangs = false;
  cluster.run_ms(2);
  EXPECT_FALSE(is_freeing(follower));
  cluster.run_ms(100);
  cluster.expect_equal_states();
}

TEST_F(PurgeFromDisk, AFollowerThatIsFarBehindWaitsNoMore) {
  const std::uint64_t follower = cluster.other_than(leader);
  cluster.table(follower).disk_hangs = true;
  cluster.call(leader, {"DEL", "list"});
  cluster.run_ms(10);
  for (int i = 0; i < 5000; ++i) cluster.submit(leader, {"SET", "k", "v"});
  cluster.turn(leader);
  cluster.run_ms(100);
  EXPECT_EQ(cluster.state(follower).applied(), cluster.state(leader).applied());
}

TEST_F(PurgeFromDisk, WhereNothingIsEverFetchedOnlyTheFirstPurgeWaits) {
  for (std::uint64_t id = 1; id <= 3; ++id) cluster.table(id).disk_hangs = true;
  cluster.call(leader, {"DEL", "list"});
  cluster.run_ms(2 * PurgePace::kLongestFetch / 1ms + 100);  // to propose it, and to follow
  for (std::uint64_t id = 1; id <= 3; ++id) EXPECT_FALSE(is_freeing(id));
  cluster.expect_equal_states();
}

TEST(PurgePace, ArrivalsAreLookedAtAfterAFewPurges) {
  ReplicaCluster cluster(3);
  const std::uint64_t leader = cluster.wait_for_leader();
  for (int i = 0; i < 1000; ++i)
    cluster.submit(leader, {"SET", std::to_string(i), "v", "PX", "100"});
  cluster.turn(leader);
  cluster.run_ms(50);
  cluster.table(leader).is_full = true;
  cluster.run_ms(100);
  for (int i = 0; i < 1000; ++i) cluster.submit(leader, {"SET", "k", "v"});
  cluster.turn(leader);
  cluster.run_ms(5);
  cluster.table(leader).is_full = false;
  EXPECT_TRUE(cluster.at(leader).apply(cluster.now()));
  EXPECT_EQ(cluster.state(leader).counters().expired, 4 * kv::Keyspace::kMaxPurge);
}

}  // namespace
}  // namespace kvcluster::replica
