// Tests for the in-memory Raft log.
#include "raft/log.hpp"

#include <gtest/gtest.h>

#include <algorithm>

#include "base/random.hpp"
#include "raft/core.hpp"

namespace kvcluster::raft {
namespace {

Entry entry(std::uint64_t term, std::uint64_t index, std::size_t bytes = 0) {
  return {Term(term), Index(index), EntryKind::kCommand, Slice::of(Bytes(bytes, 'x'))};
}

// Returns a log with its base at term 2, index 10. Entries 11 to 16 have terms 2 3 3 5 5 8.
Log sample_log() {
  return {{Term(2), Index(10)},
          {entry(2, 11), entry(3, 12), entry(3, 13), entry(5, 14), entry(5, 15), entry(8, 16)}};
}

struct VectorReader final : LogReader {
  std::vector<Entry> read(Index first) override {
    ++reads;
    return {std::ranges::lower_bound(entries, first, {}, &Entry::index), entries.end()};
  }
  std::vector<Entry> entries;
  int reads = 0;
};

TEST(RaftLog, TermAt) {
  const Log log = sample_log();
  EXPECT_EQ(log.term_at(Index(9)), std::nullopt);
  EXPECT_EQ(log.term_at(Index(10)), Term(2));
  EXPECT_EQ(log.term_at(Index(14)), Term(5));
  EXPECT_EQ(log.term_at(Index(17)), std::nullopt);
  EXPECT_EQ(log.last(), (EntryId{Term(8), Index(16)}));
}

TEST(RaftLog, RandomOperationsMatchModel) {
  Random random(1);
  VectorReader reader;
  Log log({Term(1), Index(1)}, {}, {.reader = &reader, .max_bytes = 400});
  std::vector<Entry>& model = reader.entries;
  Index applied;
  auto buffer = std::make_shared<const Bytes>("0123456789");
  for (int step = 0; step < 5000; ++step) {
    const Index base = log.base().index;
    const auto count = static_cast<std::ptrdiff_t>(random.below(model.size() + 1));
    if (random.chance(1, 30) && base.plus(static_cast<std::uint64_t>(count)) >= applied) {
      log.truncate(base.plus(static_cast<std::uint64_t>(count) + 1));
      model.erase(model.begin() + count, model.end());
    } else if (random.chance(1, 30)) {
      log.compact(base.plus(static_cast<std::uint64_t>(count)));
      model.erase(model.begin(), model.begin() + count);
    } else if (random.chance(1, 20)) {
      applied = std::max(applied, base.plus(static_cast<std::uint64_t>(count)));
      log.evict(applied);
    } else {
      if (random.chance(1, 4))
        buffer = std::make_shared<const Bytes>(std::to_string(random.next()));
      model.push_back({Term(log.last().term.value() + (random.chance(1, 8) ? 1 : 0)),
                       log.last_index().next(),
                       random.chance(1, 8) ? EntryKind::kNoop : EntryKind::kCommand,
                       Slice(buffer, BytesView(*buffer).substr(random.below(3), random.below(5)))});
      log.append(model.back());
    }
    ASSERT_EQ(log.last(), model.empty() ? log.base() : model.back().id()) << step;
    if (model.empty()) continue;
    const auto from = model.begin() + static_cast<std::ptrdiff_t>(random.below(model.size()));
    ASSERT_EQ(log.at(from->index), *from) << step;
    std::vector<Entry> copied;
    log.copy(from->index, log.last_index(), copied);
    ASSERT_EQ(copied, std::vector(from, model.end())) << step;
    const auto later = std::ranges::upper_bound(model, from->term, {}, &Entry::term);
    ASSERT_EQ(log.largest_at_most({from->term, log.last_index()}), later[-1].id()) << step;
  }
  EXPECT_GT(reader.reads, 0);
}

TEST(RaftLog, SharesBufferOnlyIfMostlyUsed) {
  const auto batch = std::make_shared<const Bytes>(1'000'000, 'x');
  for (const std::size_t bytes : {10U, 100'000U, 999'000U}) {
    Log log({}, {});
    log.append({Term(1), Index(1), EntryKind::kCommand, Slice(batch, {batch->data(), bytes})});
    EXPECT_EQ(batch.use_count(), bytes == 999'000 ? 2 : 1);
  }
}

TEST(RaftLog, EvictsAppliedEntriesAndVerifiesTermOnReload) {
  VectorReader reader;
  for (std::uint64_t i = 1; i <= 1000; ++i) reader.entries.push_back(entry(2, i, 68));
  Log log({}, reader.entries, {.reader = &reader, .max_bytes = 10'000});
  log.evict(Index(500));
  EXPECT_GE(log.memory_bytes(), 50'000U);
  EXPECT_LE(log.memory_bytes(), 60'000U);
  EXPECT_EQ(log.last_within(Index(3), 1000), Index(12));
  EXPECT_EQ(log.last_before(1000, Index(100)), Index(90));

  reader.entries[6].term = Term(1);
  std::vector<Entry> copied;
  log.copy(Index(1), Index(1000), copied);
  EXPECT_EQ(copied.size(), 6U);
}

TEST(RaftLog, CoreEvictsOnlyDurableEntries) {
  VectorReader reader;
  Config config;
  config.self = NodeId(1);
  Restored restored;
  restored.configuration.members = {{NodeId(1), MemberRole::kVoter, {}, {}},
                                    {NodeId(2), MemberRole::kVoter, {}, {}}};
  Core core(config, std::move(restored), 1, {}, {.reader = &reader, .max_bytes = 0});
  const AppendEntries request{
      .prev = {}, .commit_index = Index(1), .read_round = 0, .entries = {entry(1, 1, 68)}};
  const Effects effects = core.step({}, Receive{{NodeId(2), NodeId(1), Term(1), request}});
  ASSERT_EQ(effects.committed.size(), 1U);
  static_cast<void>(core.step({}, Applied{Index(1)}));
  EXPECT_EQ(core.log_memory_bytes(), 100U);
  static_cast<void>(core.step({}, Persisted{effects.persist->sequence}));
  EXPECT_EQ(core.log_memory_bytes(), 0U);
}

TEST(RaftLog, LastOfEmptyLogIsBase) {
  const Log log({Term(4), Index(7)}, {});
  EXPECT_EQ(log.last(), (EntryId{Term(4), Index(7)}));
  EXPECT_EQ(log.last_index(), Index(7));
}

TEST(RaftLog, LargestAtMost) {
  const Log log = sample_log();
  const auto at_most = [&](std::uint64_t term, std::uint64_t index) {
    return log.largest_at_most({Term(term), Index(index)});
  };
  EXPECT_EQ(at_most(9, 99), (EntryId{Term(8), Index(16)}));
  EXPECT_EQ(at_most(7, 99), (EntryId{Term(5), Index(15)}));
  EXPECT_EQ(at_most(4, 15), (EntryId{Term(3), Index(13)}));
  EXPECT_EQ(at_most(3, 12), (EntryId{Term(3), Index(12)}));
  EXPECT_EQ(at_most(2, 10), (EntryId{Term(2), Index(10)}));
  EXPECT_EQ(at_most(1, 99), std::nullopt);
  EXPECT_EQ(at_most(9, 9), std::nullopt);
}

TEST(RaftLog, BytesBetweenAfterCompactionAndTruncation) {
  Log log({}, {entry(1, 1, 100), entry(1, 2, 200), entry(1, 3, 300)});
  EXPECT_EQ(log.bytes_between(Index(0), Index(3)), 600 + 3 * kEntryOverheadBytes);
  log.compact(Index(1));
  EXPECT_EQ(log.bytes_between(Index(1), Index(3)), 500 + 2 * kEntryOverheadBytes);
  log.truncate(Index(3));
  log.append(entry(2, 3, 7));
  EXPECT_EQ(log.bytes_between(Index(2), Index(3)), 7 + kEntryOverheadBytes);
}

TEST(RaftLog, LastBefore) {
  Log log({}, {entry(1, 1, 100), entry(1, 2, 200), entry(1, 3, 300), entry(1, 4, 400)});
  log.compact(Index(1));
  const auto before = [&log](std::size_t bytes, std::size_t entries, std::uint64_t last) {
    return log.last_before(bytes + entries * kEntryOverheadBytes, Index(last));
  };
  EXPECT_EQ(before(0, 0, 4), Index(4));
  EXPECT_EQ(before(400, 1, 4), Index(3));
  EXPECT_EQ(before(699, 2, 4), Index(3));
  EXPECT_EQ(before(700, 2, 4), Index(2));
  EXPECT_EQ(before(900, 3, 4), Index(1));
  EXPECT_EQ(before(99'999, 0, 4), Index(1)) << "the result must be clamped to the base";
  EXPECT_EQ(before(300, 1, 3), Index(2));
  EXPECT_EQ(before(0, 0, 1), Index(1));
}

TEST(RaftLog, CompactsInsideChunk) {
  Log log({}, {});
  constexpr std::uint64_t kEntries = 2000;
  for (std::uint64_t i = 1; i <= kEntries; ++i) log.append(entry(1, i, 10));
  log.compact(Index(kEntries - 1));
  EXPECT_EQ(log.base(), (EntryId{Term(1), Index(kEntries - 1)}));
  EXPECT_EQ(log.last_index(), Index(kEntries));
  EXPECT_EQ(log.at(Index(kEntries))->index, Index(kEntries));
  EXPECT_EQ(log.term_at(Index(kEntries - 2)), std::nullopt);
  EXPECT_EQ(log.largest_at_most({Term(9), Index(9999)}), log.last());
  log.truncate(Index(kEntries));
  EXPECT_EQ(log.last(), log.base());
  log.append(entry(2, kEntries, 5));
  log.compact(Index(kEntries));
  EXPECT_EQ(log.last(), (EntryId{Term(2), Index(kEntries)}));
  log.append(entry(2, kEntries + 1, 5));
  EXPECT_EQ(log.bytes_between(Index(kEntries), Index(kEntries + 1)), 5 + kEntryOverheadBytes);
}

TEST(RaftLog, LastWithinIncludesAtLeastOneEntry) {
  const Log log({}, {entry(1, 1, 100), entry(1, 2, 100), entry(1, 3, 100)});
  EXPECT_EQ(log.last_within(Index(1), 1), Index(1));
  EXPECT_EQ(log.last_within(Index(1), 2 * (100 + kEntryOverheadBytes)), Index(2));
  EXPECT_EQ(log.last_within(Index(2), 100000), Index(3));
}

TEST(RaftLog, CompactionPreservesBaseTerm) {
  Log log = sample_log();
  log.compact(Index(14));
  EXPECT_EQ(log.base(), (EntryId{Term(5), Index(14)}));
  EXPECT_EQ(log.at(Index(15))->term, Term(5));
  log.compact(Index(16));
  EXPECT_EQ(log.last(), (EntryId{Term(8), Index(16)}));
}

TEST(RaftLog, AppendAfterReset) {
  Log log = sample_log();
  log.reset({Term(9), Index(40)});
  log.append(entry(9, 41, 5));
  EXPECT_EQ(log.last_index(), Index(41));
  EXPECT_EQ(log.bytes_between(Index(40), Index(41)), 5 + kEntryOverheadBytes);
}

TEST(RaftLogDeathTest, InvalidAppendOrTruncateAborts) {
  Log log = sample_log();
  EXPECT_DEATH(log.append(entry(8, 18)), "must be consecutive");
  EXPECT_DEATH(log.append(entry(7, 17)), "must not decrease");
  EXPECT_DEATH(log.truncate(Index(10)), "cannot truncate a compacted entry");
}

TEST(RaftLog, CopySharesPayloads) {
  Log log({}, {entry(1, 1, 1000)});
  std::vector<Entry> copied;
  log.copy(Index(1), Index(1), copied);
  EXPECT_EQ(copied.at(0).payload.view().data(), log.at(Index(1))->payload.view().data());
}

}  // namespace
}  // namespace kvcluster::raft
