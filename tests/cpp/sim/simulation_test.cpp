#include "testing/sim/simulation.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>
#include <numeric>
#include <set>
#include <vector>

#include "effort.hpp"
#include "testing/sim/profile.hpp"
#include "testing/sim/replay_line.hpp"

namespace kvcluster::sim {
namespace {

using std::chrono::seconds;

SimulationOptions options_for(std::uint64_t seed, Duration time = seconds(10)) {
  SimulationOptions options;
  options.seed = seed;
  options.time = time;
  return options;
}

// Each instance runs up to kSeedsPerTest seeds, starting at its parameter.
class SimulationSeeds : public ::testing::TestWithParam<std::uint64_t> {};
class DiskFullSeeds : public SimulationSeeds {};
constexpr std::uint64_t kSeedsPerTest = 30;
constexpr std::uint64_t kLastSeed = 300;

TEST_P(SimulationSeeds, NoViolations) {
  const std::uint64_t seeds = sized(6, kSeedsPerTest);
  std::uint64_t answered = 0;
  for (std::uint64_t seed = GetParam(); seed < GetParam() + seeds; ++seed) {
    const SimulationResult result = simulate(options_for(seed));
    ASSERT_FALSE(result.violation.has_value())
        << "to reproduce: kv_sim --replay \"" << replay_line(options_for(seed)) << "\" --verbose\n"
        << to_string(result.violation->check) << ": " << result.violation->text;
    EXPECT_FALSE(result.undecided) << "seed " << seed << ": an undecided search verifies nothing";
    answered += result.clients.succeeded;
  }
  EXPECT_GT(answered, 1'000 * seeds / kSeedsPerTest);
}

INSTANTIATE_TEST_SUITE_P(All, SimulationSeeds,
                         ::testing::Range<std::uint64_t>(1, kLastSeed, kSeedsPerTest));

TEST(Simulation, CheckedSeedsReachRarePaths) {
  Coverage coverage;
  std::uint64_t seed = 0;
  for (const Path path :
       {Path::kSnapshotInstalled,  Path::kTornTail,          Path::kLogTruncated,
        Path::kSegmentRotated,     Path::kOnceDeduplicated,  Path::kStreamTrimmed,
        Path::kRepairCompleted,    Path::kCloneRejected,     Path::kMultiPageRead,
        Path::kScriptBySha,        Path::kScriptFailed,      Path::kScriptUsedRandom,
        Path::kTimeExceeded,       Path::kMemoryExceeded,    Path::kSizeExceeded,
        Path::kTransactionAborted, Path::kWriteTransaction,  Path::kReadTransaction,
        Path::kDryRunCompared,     Path::kDryRunReplaced,    Path::kPopWoken,
        Path::kMessageDelivered,   Path::kSnapshotContinued, Path::kStreamResumed,
        Path::kStreamEnded,        Path::kListenerMoved}) {
    while (coverage.count(path) == 0 && seed < kLastSeed) {
      coverage.add(simulate(options_for(++seed)).coverage);
    }
    EXPECT_GT(coverage.count(path), 0U) << kPathNames[static_cast<std::size_t>(path)].name;
  }
}

TEST_P(DiskFullSeeds, WritesResume) {
  const std::uint64_t seeds = sized(4, kSeedsPerTest);
  std::uint64_t filled = 0;
  for (std::uint64_t seed = GetParam(); seed < GetParam() + seeds; ++seed) {
    SimulationOptions options = options_for(seed, seconds(seed % 10 == 0 ? 60 : 3));  // more data
    options.fill_disks = true;
    const SimulationResult result = simulate(options);
    filled += result.coverage.count(Path::kDisksFilled);
    EXPECT_FALSE(result.violation) << "seed " << seed << ": " << result.violation->text;
  }
  EXPECT_GT(filled, seeds / 5);
}

INSTANTIATE_TEST_SUITE_P(All, DiskFullSeeds,
                         ::testing::Range<std::uint64_t>(1, 150, kSeedsPerTest));

TEST(Simulation, IsDeterministic) {
  for (std::uint64_t seed = 1; seed <= 8; ++seed) {
    const SimulationResult first = simulate(options_for(seed, seconds(5)));
    const SimulationResult second = simulate(options_for(seed, seconds(5)));
    EXPECT_EQ(first.trace_hash, second.trace_hash) << "seed " << seed;
    EXPECT_EQ(first.events, second.events) << "seed " << seed;
  }
}

TEST(Simulation, TracingDoesNotAffectRun) {
  SimulationOptions traced = options_for(5, seconds(5));
  traced.with_timeline = true;
  traced.with_history = true;
  const SimulationResult result = simulate(traced);
  EXPECT_EQ(result.trace_hash, simulate(options_for(5, seconds(5))).trace_hash);
  EXPECT_FALSE(result.timeline.empty());
  EXPECT_FALSE(result.history.empty());
}

// In these runs, a node with subscribers repairs a damaged checkpoint and applies its log again.
TEST(Simulation, RepairRepeatsNoMessages) {
  for (const std::uint64_t seed : {1105U, 1147U}) {
    const SimulationResult result = simulate(options_for(seed, seconds(60)));
    EXPECT_FALSE(result.violation) << "seed " << seed << ": " << result.violation->text;
  }
}

TEST(Simulation, DifferentSeedsDiverge) {
  EXPECT_NE(simulate(options_for(1, seconds(2))).trace_hash,
            simulate(options_for(2, seconds(2))).trace_hash);
}

TEST(Simulation, DroppedFaultsAreNotInjected) {
  SimulationOptions options = options_for(3, seconds(20));
  const SimulationResult with_faults = simulate(options);
  ASSERT_GT(with_faults.faults_generated, 0U);
  for (std::uint32_t number = 0; number < with_faults.faults_generated; ++number) {
    options.dropped.insert(number);
  }
  const SimulationResult without_faults = simulate(options);
  EXPECT_FALSE(without_faults.violation.has_value());
  EXPECT_EQ(
      std::ranges::count_if(without_faults.faults, [](std::uint64_t count) { return count > 0; }),
      0);
}

TEST(Simulation, TimelineIsSorted) {
  SimulationOptions options = options_for(4, seconds(5));
  options.with_timeline = true;
  const SimulationResult result = simulate(options);
  EXPECT_TRUE(std::ranges::is_sorted(result.timeline, {}, &TimelineItem::at));
  EXPECT_TRUE(std::ranges::any_of(result.timeline,
                                  [](const TimelineItem& item) { return item.kind == "raft"; }));
}

TEST(Profile, CoversAllFaultKindsAndClusterSizes) {
  std::set<std::size_t> kinds;
  std::set<unsigned> sizes;
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    const Profile profile = generate_profile(seed);
    sizes.insert(profile.initial_members);
    for (const Fault& fault : generate_faults(profile, seed, seconds(60))) {
      kinds.insert(static_cast<std::size_t>(fault.kind));
      EXPECT_GE(fault.node, 1);
      EXPECT_LE(fault.node, profile.nodes);
    }
  }
  EXPECT_EQ(kinds.size(), kFaultKinds);
  EXPECT_EQ(sizes, (std::set<unsigned>{1, 3, 5}));
}

TEST(Profile, ShorterScheduleIsPrefixOfLonger) {
  const Profile profile = generate_profile(12);
  const auto all = generate_faults(profile, 12, seconds(60));
  const auto prefix = generate_faults(profile, 12, seconds(20));
  ASSERT_LT(prefix.size(), all.size());
  EXPECT_TRUE(std::equal(prefix.begin(), prefix.end(), all.begin()));
}

}  // namespace
}  // namespace kvcluster::sim
