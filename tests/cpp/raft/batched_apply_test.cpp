// Committed entries are emitted in batches, so that replaying a long log after a restart does not
// block the event loop.
#include <gtest/gtest.h>

#include <vector>

#include "raft/core.hpp"

namespace kvcluster::raft {
namespace {

constexpr Instant kStart{std::chrono::seconds(1)};

Core restarted_single_node(std::uint64_t entries, std::size_t batch_size) {
  Config config;
  config.self = NodeId(1);
  config.max_committed_per_step = batch_size;
  Restored restored;
  restored.configuration.members = {{NodeId(1), MemberRole::kVoter, {}, "one"}};
  restored.hard_state = {Term(1), NodeId(1), Index(entries)};
  for (std::uint64_t i = 1; i <= entries; ++i) {
    restored.entries.push_back({Term(1), Index(i), EntryKind::kCommand, Slice::copy_of("x")});
  }
  return Core(config, std::move(restored), 1, kStart);
}

TEST(BatchedApply, EmitsEachEntryOnceInOrder) {
  Core core = restarted_single_node(10, 4);
  std::vector<std::uint64_t> seen;
  for (int step = 0; step < 3; ++step) {
    for (const Entry& entry : core.step(kStart, Tick{}).committed) {
      seen.push_back(entry.index.value());
    }
  }
  EXPECT_EQ(seen, (std::vector<std::uint64_t>{1, 2, 3, 4, 5, 6, 7, 8, 9, 10}));
}

TEST(BatchedApply, DeadlineIsImmediateWhileEntriesRemain) {
  Core core = restarted_single_node(10, 4);
  EXPECT_EQ(core.step(kStart, Tick{}).next_deadline, kStart);
  EXPECT_EQ(core.step(kStart, Tick{}).next_deadline, kStart);
  EXPECT_GT(core.step(kStart, Tick{}).next_deadline, kStart);
}

TEST(BatchedApply, ReadWaitsUntilCommittedEntriesAreEmitted) {
  Core core = restarted_single_node(10, 1);
  const Instant now = kStart + std::chrono::seconds(1);
  Effects effects = core.step(now, Tick{});
  while (!core.ready()) effects = core.step(now, Persisted{effects.persist.value().sequence});
  effects = core.step(now, ReadRequest{1});
  while (effects.reads.empty() && !effects.committed.empty()) effects = core.step(now, Tick{});
  ASSERT_EQ(effects.reads.size(), 1U);
  ASSERT_EQ(effects.committed.size(), 1U);
  EXPECT_EQ(effects.committed[0].index, core.commit_index());
}

}  // namespace
}  // namespace kvcluster::raft
