// Tests appending to, truncating, compacting and reopening the WAL in the absence of faults.
#include "storage/wal/wal.hpp"

#include <gmock/gmock.h>

#include "storage/wal_fixture.hpp"

namespace kvcluster::storage::testing {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

using WalBasics = WalTest;

TEST_F(WalBasics, NewLogIsEmpty) {
  create_and_open();
  EXPECT_THAT(recovered.entries, IsEmpty());
  EXPECT_EQ(recovered.log_base, raft::EntryId{});
  EXPECT_EQ(recovered.hard_state, raft::HardState{});
  EXPECT_EQ(recovered.torn_bytes, 0U);
}

TEST_F(WalBasics, EntriesRoundTrip) {
  create_and_open();
  const std::vector<raft::Entry> entries = {
      {Term(1), Index(1), raft::EntryKind::kGenesis, Slice::copy_of("genesis")},
      {Term(2), Index(2), raft::EntryKind::kNoop, Slice()},
      {Term(2), Index(3), raft::EntryKind::kCommand, Slice::copy_of(Bytes(1000, '\0'))},
      {Term(2), Index(4), raft::EntryKind::kConfiguration, Slice::copy_of("members")},
  };
  write(batch(entries));
  open();
  EXPECT_EQ(recovered.entries, entries);
}

TEST_F(WalBasics, PersistsVote) {
  create_and_open();
  write(vote_batch(vote(7, 3, 0)));
  open();
  EXPECT_EQ(recovered.hard_state, vote(7, 3, 0));
}

TEST_F(WalBasics, BatchUsesOneWriteAndOneSync) {
  options.segment_bytes = 1U << 20U;
  options.grow_bytes = 1U << 20U;
  create_and_open();
  std::vector<raft::Entry> entries;
  for (std::uint64_t i = 1; i <= 800; ++i) entries.push_back(entry(1, i, Bytes(100, 'v')));
  const std::uint64_t before = disk.operations();
  write(batch(entries));
  EXPECT_EQ(disk.operations() - before, 2U);
}

TEST_F(WalBasics, BatchesShareWriteAndSync) {
  create_and_open();
  const std::uint64_t before = disk.operations();
  ASSERT_TRUE(wal->append(vote_batch(vote(1, 1))).has_value());
  ASSERT_TRUE(wal->append(batch({entry(1, 1)})).has_value());
  ASSERT_TRUE(wal->append(batch({entry(1, 2)})).has_value());
  ASSERT_TRUE(wal->sync().has_value());
  // The third operation is the mark that follows a vote.
  EXPECT_EQ(disk.operations() - before, 3U);
  open();
  EXPECT_THAT(recovered_indices(), ElementsAre(1, 2));
}

TEST_F(WalBasics, EmptyBatchWritesNothing) {
  create_and_open();
  const std::uint64_t before = disk.operations();
  write({});
  EXPECT_EQ(disk.operations(), before);
}

TEST_F(WalBasics, SyncAdvancesDurablePosition) {
  create_and_open();
  const WalPosition start = wal->durable_position();
  ASSERT_TRUE(wal->append(batch({entry(1, 1)})).has_value());
  EXPECT_EQ(wal->durable_position(), start);
  EXPECT_GT(wal->appended_position(), start);
  ASSERT_TRUE(wal->sync().has_value());
  EXPECT_EQ(wal->durable_position(), wal->appended_position());
}

TEST_F(WalBasics, TruncateSuffix) {
  create_and_open();
  write(batch({entry(1, 1), entry(1, 2), entry(1, 3)}));
  write(replace_batch(2, {entry(2, 2, "other")}));
  open();
  ASSERT_THAT(recovered_indices(), ElementsAre(1, 2));
  EXPECT_EQ(recovered.entries[1], entry(2, 2, "other"));
  EXPECT_EQ(wal->last(), (raft::EntryId{Term(2), Index(2)}));
}

TEST_F(WalBasics, TruncateEntireLog) {
  create_and_open();
  write(batch({entry(1, 1), entry(1, 2)}));
  write(replace_batch(1, {}));
  open();
  EXPECT_THAT(recovered.entries, IsEmpty());
  EXPECT_EQ(wal->last(), raft::EntryId{});
}

TEST_F(WalBasics, RecoversMultipleSegments) {
  create_and_open();
  for (std::uint64_t i = 1; i <= 200; ++i) write(batch({entry(1 + i / 50, i, Bytes(200, 'x'))}));
  EXPECT_GT(wal->segment_count(), 3U);
  open();
  ASSERT_EQ(recovered.entries.size(), 200U);
  for (std::uint64_t i = 1; i <= 200; ++i) {
    EXPECT_EQ(recovered.entries[i - 1], entry(1 + i / 50, i, Bytes(200, 'x')));
  }
}

TEST_F(WalBasics, HardStateSurvivesRotationAndCompaction) {
  create_and_open();
  write(vote_batch(vote(5, 2, 0)));
  for (std::uint64_t i = 1; i <= 100; ++i) write(batch({entry(5, i, Bytes(200, 'x'))}));
  ASSERT_TRUE(wal->compact(Index(90)).has_value());
  open();
  EXPECT_EQ(recovered.hard_state, vote(5, 2, 0));
}

TEST_F(WalBasics, CompactionKeepsNewerEntries) {
  create_and_open();
  for (std::uint64_t i = 1; i <= 200; ++i) write(batch({entry(1, i, Bytes(200, 'x'))}));
  const std::size_t before = wal->segment_count();
  ASSERT_TRUE(wal->compact(Index(150)).has_value());
  EXPECT_LT(wal->segment_count(), before);
  open();
  EXPECT_LE(recovered.log_base.index, Index(150));
  EXPECT_GT(recovered.log_base.index, Index(0));
  EXPECT_EQ(recovered.entries.front().index, recovered.log_base.index.next());
  EXPECT_EQ(recovered.entries.back().index, Index(200));
  EXPECT_EQ(wal->base(), recovered.log_base);
}

TEST_F(WalBasics, CompactionKeepsNewestSegment) {
  create_and_open();
  write(batch({entry(1, 1)}));
  ASSERT_TRUE(wal->compact(Index(1)).has_value());
  open();
  EXPECT_THAT(recovered_indices(), ElementsAre(1));
}

TEST_F(WalBasics, RecyclesSegments) {
  create_and_open();
  for (std::uint64_t i = 1; i <= 400; ++i) {
    write(batch({entry(1, i, Bytes(200, 'x'))}));
    if (i % 40 == 0) {
      ASSERT_TRUE(wal->compact(Index(i)).has_value());
      ASSERT_TRUE(wal->spares().remove_obsolete().has_value());
    }
  }
  const auto names = disk.list("wal");
  ASSERT_TRUE(names.has_value());
  EXPECT_LE(names->size(), 5U);
  open();
  EXPECT_EQ(recovered.entries.back().index, Index(400));
}

// Models repeated elections on an idle cluster.
TEST_F(WalBasics, CompactsVoteOnlySegments) {
  create_and_open();
  for (std::uint64_t i = 1; i <= 5; ++i) write(batch({entry(1, i)}));
  ASSERT_TRUE(wal->compact(Index(5)).has_value());
  ASSERT_EQ(wal->segment_count(), 1U) << "the newest segment is always retained";
  std::uint64_t term = 1;
  while (wal->segment_count() < 3) write(vote_batch(vote(++term, 1)));
  ASSERT_TRUE(wal->compact(Index{}).has_value());
  EXPECT_EQ(wal->segment_count(), 1U);
  write(batch({entry(term, 6)}));
  open();
  EXPECT_THAT(recovered_indices(), ElementsAre(6));
  EXPECT_EQ(recovered.hard_state.current_term, Term(term));
}

TEST_F(WalBasics, IgnoresStaleRecordsInRecycledSegment) {
  create_and_open();
  std::uint64_t i = 0;
  while (wal->segment_count() < 3) write(batch({entry(1, ++i, Bytes(200, 'x'))}));
  ASSERT_TRUE(wal->compact(Index(i)).has_value());
  // The next rotation reuses a file that still contains valid old records.
  const std::uint64_t sequence = wal->appended_position().sequence;
  while (wal->appended_position().sequence == sequence) {
    write(batch({entry(1, ++i, Bytes(200, 'x'))}));
  }
  open();
  EXPECT_EQ(recovered.entries.back().index, Index(i));
  EXPECT_EQ(recovered.torn_bytes, 0U);
}

TEST_F(WalBasics, RecoversTruncationIntoCompactedSegment) {
  create_and_open();
  std::uint64_t i = 0;
  while (wal->segment_count() < 2) write(batch({entry(1, ++i, Bytes(200, 'x'))}));
  // The new segment's base is entry i - 1. Truncate below the base, then append past it.
  const std::uint64_t truncate_at = i - 5;
  write(replace_batch(truncate_at, {entry(2, truncate_at)}));
  for (std::uint64_t k = truncate_at + 1; k <= i + 5; ++k) write(batch({entry(2, k)}));
  ASSERT_TRUE(wal->compact(Index(i + 1)).has_value());
  ASSERT_EQ(wal->segment_count(), 1U);
  open();
  EXPECT_EQ(recovered.log_base, (raft::EntryId{Term(1), Index(truncate_at - 1)}));
  EXPECT_EQ(recovered.entries.front(), entry(2, truncate_at));
  EXPECT_EQ(recovered.entries.back().index, Index(i + 5));
}

TEST_F(WalBasics, ResetDiscardsEntries) {
  create_and_open();
  write(batch({entry(1, 1), entry(1, 2)}));
  ASSERT_TRUE(wal->reset({Term(4), Index(100)}, vote(5, 2, 100)).has_value());
  write(batch({entry(5, 101)}));
  open();
  EXPECT_EQ(recovered.log_base, (raft::EntryId{Term(4), Index(100)}));
  EXPECT_EQ(recovered.hard_state, vote(5, 2, 100));
  EXPECT_THAT(recovered_indices(), ElementsAre(101));
}

TEST_F(WalBasics, BatchAppliesResetBeforeEntries) {
  create_and_open();
  write(batch({entry(1, 1), entry(1, 2)}));
  ASSERT_TRUE(wal->append(batch({entry(1, 3)})).has_value());  // not yet synced
  raft::PersistBatch update = batch({entry(5, 101)});
  update.log_reset = raft::EntryId{Term(4), Index(100)};
  update.hard_state = vote(5, 2, 100);
  write(update);
  open();
  EXPECT_EQ(recovered.log_base, (raft::EntryId{Term(4), Index(100)}));
  EXPECT_EQ(recovered.hard_state, vote(5, 2, 100));
  EXPECT_THAT(recovered_indices(), ElementsAre(101));
}

TEST_F(WalBasics, BatchLargerThanSegment) {
  create_and_open();
  write(batch({entry(1, 1, Bytes(100'000, 'l')), entry(1, 2)}));
  write(batch({entry(1, 3)}));
  open();
  ASSERT_THAT(recovered_indices(), ElementsAre(1, 2, 3));
  EXPECT_EQ(recovered.entries[0].payload.size(), 100'000U);
}

TEST_F(WalBasics, RejectsOversizedBatch) {
  create_and_open();
  options.max_batch_bytes = 1000;
  open();
  const auto status = wal->append(batch({entry(1, 1, Bytes(1000, 'l'))}));
  ASSERT_FALSE(status.has_value());
  EXPECT_EQ(status.error().code, ErrorCode::kLimitExceeded);
  write(batch({entry(1, 1)}));
  open();
  EXPECT_EQ(recovered.entries, std::vector<raft::Entry>{entry(1, 1)});
}

TEST_F(WalBasics, AppendsExceedingWriteBuffer) {
  create_and_open();
  options.write_buffer_bytes = 256;
  open();
  for (std::uint64_t i = 1; i <= 20; ++i) {
    ASSERT_TRUE(wal->append(batch({entry(1, i, Bytes(100, 'b'))})).has_value());
  }
  ASSERT_TRUE(wal->sync().has_value());
  open();
  EXPECT_EQ(recovered.entries.size(), 20U);
}

TEST_F(WalBasics, RejectsWrongNodeId) {
  create();
  const auto opened = Wal::open(disk, options, {NodeId(2), identity.incarnation});
  ASSERT_FALSE(opened.has_value());
  EXPECT_EQ(opened.error().code, ErrorCode::kWrongIdentity);
}

TEST_F(WalBasics, RejectsWrongIncarnation) {
  create();
  const auto opened = Wal::open(disk, options, {identity.node, {9}});
  ASSERT_FALSE(opened.has_value());
  EXPECT_EQ(opened.error().code, ErrorCode::kWrongIdentity);
}

TEST_F(WalBasics, RejectsMissingLog) {
  ASSERT_TRUE(disk.make_directory("wal").has_value());
  const auto opened = Wal::open(disk, options, identity);
  ASSERT_FALSE(opened.has_value());
  EXPECT_EQ(opened.error().code, ErrorCode::kCorruption);
}

}  // namespace
}  // namespace kvcluster::storage::testing
