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
  pace.begin_batch(false);
  return 640 / purges_of(pace, 640);
}

TEST(PurgePace, SmallBatchesLeaveMuchToTheClockButDoTheirShare) {
  PurgePace pace;
  pace.look(kNow, kLongAgo, 0);
  int purges = 0;
  for (int batch = 0; batch < 64; ++batch) {
    pace.begin_batch(true);
    purges += purges_of(pace, 3);
  }
  EXPECT_EQ(purges, 3);
  pace.begin_batch(false);
  EXPECT_TRUE(pace.next_purges());
  pace.look(kNow, kNow - 1, 0);
  pace.begin_batch(true);
  EXPECT_TRUE(pace.next_purges());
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
std::uint64_t purges_before_a_batch_ends(FeatureLevel level) {
  ReplicaCluster cluster(3, true, 0, Options{}.max_reply_bytes, level);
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

TEST(PurgePace, FewEntriesOfABatchPurge) {
  EXPECT_EQ(purges_before_a_batch_ends(kv::kPurgePaceLevel), 1U + 4U);
}

TEST(PurgePace, AllDoWhileAnOlderProgramMayTakePart) {
  EXPECT_EQ(purges_before_a_batch_ends(kv::kPurgePaceLevel - 1), 1U + 256U);
}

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

TEST(PurgePace, EntriesNameTheLevelOnlyWhenAllProgramsKnowOfThat) {
  for (const FeatureLevel level : {FeatureLevel{kv::kStampedLevel - 1}, kv::kStampedLevel}) {
    ReplicaCluster cluster(3, true, 0, Options{}.max_reply_bytes, level);
    const std::uint64_t leader = cluster.wait_for_leader();
    cluster.call(leader, {"SET", "k", "v", "PX", "10"});
    cluster.call(cluster.other_than(leader), {"SET", "forwarded", "v"});
    cluster.run_ms(1000);
    const raft::Core& core = cluster.at(leader).core();
    int commands = 0;
    for (Index at(2); at <= core.last_index(); at = at.next()) {
      const raft::Entry entry = core.entry(at).value();
      if (entry.kind != raft::EntryKind::kCommand) continue;
      ++commands;
      EXPECT_EQ(kv::decode_command_entry(entry.payload.view()).value().level,
                level == kv::kStampedLevel ? level : 0);
    }
    EXPECT_GE(commands, 3) << "one of the clock, too";
  }
}

TEST(PurgePace, ArrivalsAreLookedAtAfterAFewPurges) {
  ReplicaCluster cluster(3, true, 0, Options{}.max_reply_bytes, kv::kPurgePaceLevel - 1);
  const std::uint64_t leader = cluster.wait_for_leader();
  std::vector<std::string> words = {"RPUSH", "list"};
  words.resize(2000, std::string(600, 'v'));
  for (int i = 0; i < 3; ++i) cluster.call(leader, words);
  cluster.table(leader).is_full = true;
  cluster.submit(leader, {"DEL", "list"});
  for (int i = 0; i < 100; ++i) cluster.submit(leader, {"SET", "k", "v"});
  cluster.turn(leader);
  cluster.run_ms(5);
  cluster.table(leader).is_full = false;
  const Index before = cluster.state(leader).applied();
  EXPECT_TRUE(cluster.at(leader).apply(cluster.now()));
  EXPECT_LT(cluster.state(leader).applied(), before.plus(10));
}

}  // namespace
}  // namespace kvcluster::replica
