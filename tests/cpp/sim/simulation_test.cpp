#include "sim/simulation.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <numeric>
#include <set>
#include <vector>

#include "sim/profile.hpp"
#include "sim/replay_line.hpp"

namespace kvcluster::sim {
namespace {

using std::chrono::seconds;

SimulationOptions run_of(std::uint64_t seed, Duration time = seconds(10)) {
  SimulationOptions options;
  options.seed = seed;
  options.time = time;
  return options;
}

TEST(Simulation, OfManySeedsFindsNothing) {
  Coverage coverage;
  std::uint64_t answered = 0;
  int undecided = 0;
  for (std::uint64_t seed = 1; seed <= 120; ++seed) {
    const SimulationResult result = simulate(run_of(seed));
    ASSERT_FALSE(result.violation.has_value())
        << "repeat it: kv_sim --replay \"" << replay_line(run_of(seed)) << "\" --verbose\n"
        << to_string(result.violation->check) << ": " << result.violation->text;
    coverage.add(result.coverage);
    answered += result.clients.answered;
    undecided += result.undecided ? 1 : 0;
  }
  EXPECT_LE(undecided, 1) << "a search that gives up checks nothing";
  EXPECT_GT(answered, 10'000U);
  for (const Path path :
       {Path::kSnapshotInstalled,  Path::kTornTail,          Path::kLogTruncated,
        Path::kSegmentTurned,      Path::kOnceAnsweredAgain, Path::kStreamTrimmed,
        Path::kRepairEnded,        Path::kCloneRefused,      Path::kCollectionInPages,
        Path::kScriptBySha,        Path::kScriptFailed,      Path::kScriptDrew,
        Path::kTimeExceeded,       Path::kMemoryExceeded,    Path::kSizeExceeded,
        Path::kTransactionAborted, Path::kWriteTransaction,  Path::kReadTransaction,
        Path::kDryRunCompared,     Path::kDryRunReplaced,    Path::kPopWoken,
        Path::kMessageDelivered}) {
    EXPECT_GT(coverage.count(path), 0U) << kPathNames[static_cast<std::size_t>(path)].name;
  }
}

// The last seeds: the checkpoint's file took the log's room (368, 8433), a follower with a full
// disk kept the leader's log (22040, 23271), or a large segment was never given back (998).
TEST(Simulation, ClustersWhoseDisksWereFullAndEmptiedTakeWritesAgain) {
  std::vector<std::uint64_t> seeds(150);
  std::iota(seeds.begin(), seeds.end(), 1);
  seeds.insert(seeds.end(), {368, 998, 8433, 22'040, 23'271});
  std::uint64_t filled = 0;
  for (const std::uint64_t seed : seeds) {
    SimulationOptions options = run_of(seed, seconds(3));
    options.fill_disks = true;
    const SimulationResult result = simulate(options);
    filled += result.coverage.count(Path::kDisksFilled);
    EXPECT_FALSE(result.violation) << "seed " << seed << ": " << result.violation->text;
  }
  EXPECT_GT(filled, 30U);
}

// Longer runs leave a state that is several times the reserve. A checkpoint took the last byte
// (818), also because the disk shrank under it (2841); the flat tree could not use its gaps (730,
// 972); a follower that needed a snapshot held up the others' deletes (5120), or was counted on for
// their writes (8714); the flat tree left out its largest gaps (10876); the disk was too small for
// the run's own data (12752); a follower filled its disk with the leader's whole log (14057); the
// lead went to a node whose entries waited for checkpoints (12575).
TEST(Simulation, ClustersWithMuchDataOnFullDisksTakeWritesAgain) {
  for (const std::uint64_t seed :
       {730U, 818U, 972U, 2841U, 5120U, 8714U, 10876U, 12752U, 14057U, 12575U}) {
    SimulationOptions options = run_of(seed, seconds(60));
    options.fill_disks = true;
    const SimulationResult result = simulate(options);
    EXPECT_EQ(result.coverage.count(Path::kDisksFilled), 1U) << "seed " << seed;
    EXPECT_FALSE(result.violation) << "seed " << seed << ": " << result.violation->text;
  }
}

// A follower had no room for a snapshot (473, 2134), nor for the note that gives its state up
// (18192), or for entries: beside a checkpoint that did not fit (19059), or beside what a repair
// had set aside (23271).
TEST(Simulation, FollowersThatFellBehindOnFullDisksCatchUp) {
  for (const std::uint64_t seed : {473U, 2134U, 18192U, 19059U, 23271U}) {
    SimulationOptions options = run_of(seed, seconds(3));
    options.fill_disks = true;
    const SimulationResult result = simulate(options);
    EXPECT_EQ(result.coverage.count(Path::kDisksFilled), 1U) << "seed " << seed;
    EXPECT_FALSE(result.violation) << "seed " << seed << ": " << result.violation->text;
  }
}

TEST(Simulation, OfOneSeedGoesTheSameWayTwice) {
  for (std::uint64_t seed = 1; seed <= 8; ++seed) {
    const SimulationResult first = simulate(run_of(seed, seconds(5)));
    const SimulationResult second = simulate(run_of(seed, seconds(5)));
    EXPECT_EQ(first.trace_hash, second.trace_hash) << "seed " << seed;
    EXPECT_EQ(first.events, second.events) << "seed " << seed;
  }
}

TEST(Simulation, GoesTheSameWayWhetherItIsWatchedOrNot) {
  SimulationOptions watched = run_of(5, seconds(5));
  watched.with_timeline = true;
  watched.with_history = true;
  const SimulationResult result = simulate(watched);
  EXPECT_EQ(result.trace_hash, simulate(run_of(5, seconds(5))).trace_hash);
  EXPECT_FALSE(result.timeline.empty());
  EXPECT_FALSE(result.history.empty());
}

TEST(Simulation, OfTwoSeedsGoesTwoWays) {
  EXPECT_NE(simulate(run_of(1, seconds(2))).trace_hash, simulate(run_of(2, seconds(2))).trace_hash);
}

TEST(Simulation, WithoutItsFaultsHasNone) {
  SimulationOptions options = run_of(3, seconds(20));
  const SimulationResult with = simulate(options);
  ASSERT_GT(with.faults_drawn, 0U);
  for (std::uint32_t number = 0; number < with.faults_drawn; ++number) {
    options.dropped.insert(number);
  }
  const SimulationResult without = simulate(options);
  EXPECT_FALSE(without.violation.has_value());
  EXPECT_EQ(std::ranges::count_if(without.faults, [](std::uint64_t count) { return count > 0; }),
            0);
}

TEST(Simulation, TimelineIsInTheOrderOfTime) {
  SimulationOptions options = run_of(4, seconds(5));
  options.with_timeline = true;
  const SimulationResult result = simulate(options);
  EXPECT_TRUE(std::ranges::is_sorted(result.timeline, {}, &TimelineItem::at));
  EXPECT_TRUE(std::ranges::any_of(result.timeline,
                                  [](const TimelineItem& item) { return item.kind == "raft"; }));
}

TEST(Profile, OfManySeedsHasEveryKindOfFaultAndEverySize) {
  std::set<std::size_t> kinds;
  std::set<unsigned> sizes;
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    const Profile profile = draw_profile(seed);
    sizes.insert(profile.founders);
    for (const Fault& fault : draw_faults(profile, seed, seconds(60))) {
      kinds.insert(static_cast<std::size_t>(fault.kind));
      EXPECT_GE(fault.node, 1);
      EXPECT_LE(fault.node, profile.nodes);
    }
  }
  EXPECT_EQ(kinds.size(), kFaultKinds);
  EXPECT_EQ(sizes, (std::set<unsigned>{1, 3, 5}));
}

TEST(Profile, FaultsOfAShorterTimeAreTheFirstOfALongerOne) {
  const Profile profile = draw_profile(12);
  const auto all = draw_faults(profile, 12, seconds(60));
  const auto some = draw_faults(profile, 12, seconds(20));
  ASSERT_LT(some.size(), all.size());
  EXPECT_TRUE(std::equal(some.begin(), some.end(), all.begin()));
}

}  // namespace
}  // namespace kvcluster::sim
