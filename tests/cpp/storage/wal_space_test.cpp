// Tests how the log allocates and releases disk space, and how it handles a failed or full disk.
#include <gmock/gmock.h>

#include "storage/wal/wal_format.hpp"
#include "storage/wal/wal_recovery.hpp"
#include "storage/wal_fixture.hpp"

namespace kvcluster::storage::testing {
namespace {

using ::testing::ElementsAre;

class WalSpace : public WalTest {
 protected:
  // Appends until the disk is full. Returns the index of the rejected entry.
  std::uint64_t fill_disk() {
    for (std::uint64_t i = wal->last().index.value() + 1;; ++i) {
      const auto appended = wal->append(batch({entry(1, i, Bytes(300, 'f'))}));
      if (!appended) {
        EXPECT_EQ(appended.error().code, ErrorCode::kDiskFull) << appended.error().message();
        return i;
      }
      EXPECT_TRUE(wal->sync().has_value());
    }
  }
};

TEST_F(WalSpace, WriteErrorIsPermanent) {
  create_and_open();
  ASSERT_TRUE(wal->append(batch({entry(1, 1)})).has_value());
  disk.fail_at(disk.operations(), ErrorCode::kIo);
  EXPECT_FALSE(wal->sync().has_value());
  EXPECT_FALSE(wal->sync().has_value());
  EXPECT_FALSE(wal->append(batch({entry(1, 2)})).has_value());
  EXPECT_FALSE(wal->compact(Index(0)).has_value());
  EXPECT_FALSE(wal->write_mark().has_value());
  EXPECT_FALSE(wal->reset({}, {}).has_value());
}

// Without the mark, a corrupt vote would look like a torn write and the node could vote twice.
TEST_F(WalSpace, MarkFollowsVoteAcrossAllocationBoundary) {
  create_and_open();
  for (std::uint64_t term = 2; term < 300; ++term) {
    ASSERT_TRUE(wal->append(vote_batch(vote(term, 2))).has_value());
    ASSERT_TRUE(wal->sync().has_value());
    const WalPosition durable = wal->durable_position();
    const Bytes& segment = disk.contents(segment_name(durable.sequence));
    const auto marks = find_marks(segment, kSegmentHeaderBytes, durable.sequence);
    ASSERT_FALSE(marks.empty());
    ASSERT_EQ(mark_at(segment, marks.back(), durable.sequence).durable, durable.offset)
        << "term " << term;
  }
}

TEST_F(WalSpace, FailedSyncIsNotRetried) {
  create_and_open();
  ASSERT_TRUE(wal->append(batch({entry(1, 1)})).has_value());
  disk.fail_at(disk.operations() + 1, ErrorCode::kIo);
  const auto first = wal->sync();
  ASSERT_FALSE(first.has_value());
  const std::uint64_t before = disk.operations();
  const auto retry = wal->sync();
  ASSERT_FALSE(retry.has_value());
  EXPECT_EQ(retry.error().context, first.error().context);
  EXPECT_EQ(disk.operations(), before);
}

TEST_F(WalSpace, DiskFullInPreallocatedSpaceIsPermanent) {
  create_and_open();
  ASSERT_TRUE(wal->append(batch({entry(1, 1)})).has_value());
  disk.fail_at(disk.operations(), ErrorCode::kDiskFull);
  const auto failed = wal->sync();
  ASSERT_FALSE(failed.has_value());
  EXPECT_EQ(failed.error().code, ErrorCode::kDiskFull);
  const auto retry = wal->append(batch({entry(1, 2)}));
  ASSERT_FALSE(retry.has_value());
  EXPECT_EQ(retry.error().code, ErrorCode::kDiskFull);
}

TEST_F(WalSpace, SyncReportsDiskFull) {
  create_and_open();
  ASSERT_TRUE(wal->append(batch({entry(1, 1)})).has_value());
  disk.fail_at(disk.operations() + 1, ErrorCode::kDiskFull);
  const auto failed = wal->sync();
  ASSERT_FALSE(failed.has_value());
  EXPECT_EQ(failed.error().code, ErrorCode::kDiskFull);
}

TEST_F(WalSpace, DiskFullPreservesExistingEntries) {
  create_and_open();
  disk.set_capacity(5000);
  const std::uint64_t rejected = fill_disk();
  open();
  EXPECT_EQ(recovered.entries.size(), rejected - 1);
}

TEST_F(WalSpace, DiskFullDuringRotation) {
  create_and_open();
  disk.set_capacity(8192 + 600);
  const std::uint64_t rejected = fill_disk();
  EXPECT_EQ(wal->segment_count(), 1U);
  open();
  EXPECT_EQ(recovered.entries.size(), rejected - 1);
}

TEST_F(WalSpace, ReopensAfterSpaceIsFreed) {
  create_and_open();
  disk.set_capacity(5000);
  const std::uint64_t rejected = fill_disk();
  disk.set_capacity(1U << 20U);
  open();
  write(batch({entry(1, rejected)}));
  open();
  EXPECT_EQ(recovered.entries.back().index, Index(rejected));
}

TEST_F(WalSpace, DoesNotRotateEmptySegment) {
  options.segment_bytes = 32'768;
  create_and_open();
  std::uint64_t i = 0;
  while (wal->file_bytes() < 20'000) write(batch({entry(1, ++i, Bytes(300, 's'))}));
  wal->set_disk_low(true);
  ASSERT_TRUE(wal->compact(Index(i - 1)).has_value());
  ASSERT_EQ(wal->segment_count(), 2U);
  ASSERT_TRUE(wal->compact(Index{}).has_value());
  EXPECT_EQ(wal->segment_count(), 2U);
}

// The newest segment is never released, so it must stay small.
TEST_F(WalSpace, LowDiskKeepsLogSmallUnderWrites) {
  options.segment_bytes = 1U << 20U;
  create_and_open();
  wal->set_disk_low(true);
  for (std::uint64_t i = 1; i <= 2000; ++i) {
    write(batch({entry(1, i, Bytes(300, 's'))}));
    if (i % 10 == 0) {
      ASSERT_TRUE(wal->compact(Index(i - 5)).has_value());
    }
    ASSERT_LT(wal->file_bytes(), 20'000U) << i;
  }
}

TEST_F(WalSpace, LowDiskReleasesLargeSegmentUnderWrites) {
  options.segment_bytes = 1U << 20U;
  create_and_open();
  ASSERT_TRUE(wal->spares().preallocate());
  write(batch({entry(1, 1, Bytes(5000, 'x'))}));
  ASSERT_GE(wal->file_bytes(), options.segment_bytes);
  wal->set_disk_low(true);
  for (std::uint64_t i = 2; i <= 4; ++i) {
    write(batch({entry(1, i)}));
    ASSERT_TRUE(wal->compact(Index(i - 1)).has_value());
  }
  EXPECT_LT(wal->file_bytes(), 20'000U);
}

TEST_F(WalSpace, LowDiskReleasesSparesAndCompactedSegments) {
  options.segment_bytes = 32'768;
  create_and_open();
  std::uint64_t i = 0;
  while (wal->segment_count() < 4) write(batch({entry(1, ++i, Bytes(900, 's'))}));
  for (int more = 0; more < 20; ++more) write(batch({entry(1, ++i, Bytes(900, 's'))}));
  ASSERT_TRUE(wal->compact(Index(i / 2)).has_value());
  ASSERT_GT(wal->spares().count(), 0U);
  wal->set_disk_low(true);
  ASSERT_TRUE(wal->compact(Index(i)).has_value());
  EXPECT_EQ(wal->spares().count(), 0U);
  EXPECT_EQ(wal->segment_count(), 1U);
  EXPECT_LT(wal->file_bytes(), 4096U);
  write(vote_batch(vote(2, 1)));
  write(batch({entry(2, i + 1)}));
  open();
  EXPECT_EQ(recovered.log_base, (raft::EntryId{Term(1), Index(i)}));
  EXPECT_EQ(recovered_indices(), std::vector{i + 1});
  EXPECT_EQ(recovered.hard_state, vote(2, 1));
}

TEST_F(WalSpace, CompactionLeavesAllDeletionsToTheCaller) {
  options.grow_bytes = options.segment_bytes;
  create_and_open();
  std::uint64_t i = 0;
  const auto fill = [&](std::size_t segments) {
    while (wal->segment_count() < segments) write(batch({entry(1, ++i, Bytes(900, 's'))}));
  };
  const auto files = [&] { return disk.list("wal").value().size(); };
  fill(7);
  write(batch({entry(1, ++i, Bytes(2 * options.segment_bytes, 'l'))}));
  fill(9);
  const std::uint64_t bytes = wal->file_bytes();
  ASSERT_TRUE(wal->compact(Index(i)));
  EXPECT_EQ(files(), 9U);
  EXPECT_EQ(wal->file_bytes(), bytes);
  ASSERT_TRUE(wal->spares().remove_obsolete());
  EXPECT_EQ(files(), 8U) << "the oversized segment cannot be reused";
  fill(4);
  EXPECT_EQ(files(), 8U) << "the other segments are reused";
  ASSERT_TRUE(wal->compact(Index(i)));
  ASSERT_TRUE(wal->spares().remove_obsolete(options.segment_bytes));
  EXPECT_EQ(files(), 7U);
  ASSERT_TRUE(wal->spares().remove_obsolete());
  EXPECT_EQ(files(), 6U) << "of the four unused spares, two are kept";
  open();
  EXPECT_EQ(files(), 3U);
  EXPECT_EQ(recovered_indices(), std::vector{i});
}

TEST_F(WalSpace, ReusesSegmentsThatEndShortOfTheirSize) {
  options.segment_bytes = 32'768;
  create_and_open();
  std::uint64_t i = 0;
  const auto fill = [&] {
    while (wal->segment_count() < 3) write(batch({entry(1, ++i, Bytes(9000, 's'))}));
  };
  fill();
  ASSERT_LT(disk.contents(segment_name(1)).size(), options.segment_bytes);
  ASSERT_TRUE(wal->compact(Index(i)));
  EXPECT_FALSE(wal->spares().has_obsolete());
  open();
  EXPECT_EQ(wal->spares().count(), 2U);
  write(batch({entry(1, ++i, Bytes(31'000, 'l'))}));
  EXPECT_EQ(wal->spares().count(), 2U) << "the batch fits into neither spare";
  fill();
  EXPECT_EQ(wal->spares().count(), 1U);
  open();
  EXPECT_EQ(recovered.entries.back().index, Index(i));
}

TEST_F(WalSpace, RotatesToSpareInsteadOfGrowing) {
  create_and_open();
  ASSERT_TRUE(wal->spares().preallocate().has_value());
  ASSERT_TRUE(wal->spares().preallocate().has_value());
  EXPECT_TRUE(wal->spares().full());
  std::uint64_t i = 1;
  while (wal->segment_count() == 1) write(batch({entry(1, i++, Bytes(100, 's'))}));
  EXPECT_LT(i, 20U) << "the first segment must not grow to its limit of about 40 entries";
  EXPECT_EQ(wal->spares().count(), 1U);
  const std::uint64_t second_segment_start = i;
  while (wal->segment_count() == 2) write(batch({entry(1, i++, Bytes(100, 's'))}));
  EXPECT_GT(i - second_segment_start, 30U) << "the spare must be filled completely";
  open();
  EXPECT_EQ(recovered.entries.size(), i - 1);
}

TEST_F(WalSpace, BatchLargerThanSpareGrowsNewestSegment) {
  create_and_open();
  ASSERT_TRUE(wal->spares().preallocate().has_value());
  write(batch({entry(1, 1, Bytes(9000, 'l'))}));
  write(batch({entry(1, 2)}));
  EXPECT_EQ(wal->spares().count(), 0U) << "the next batch fits in the spare";
  open();
  EXPECT_EQ(recovered.entries.size(), 2U);
}

TEST_F(WalSpace, OpenKeepsCompleteSparesAndRemovesPartial) {
  create_and_open();
  ASSERT_TRUE(wal->spares().preallocate().has_value());
  const auto partial = disk.open("wal/spare-half-made", OpenMode::kCreateNew);
  ASSERT_TRUE((*partial)->fill_zero(0, options.segment_bytes).has_value());
  open();
  EXPECT_EQ(wal->spares().count(), 1U);
  EXPECT_FALSE(disk.exists("wal/spare-half-made").value());
}

TEST_F(WalSpace, FailedPreallocationCleansUp) {
  create_and_open();
  const auto before = disk.list("wal").value();
  disk.set_capacity(5000);
  EXPECT_EQ(wal->spares().preallocate().error().code, ErrorCode::kDiskFull);
  EXPECT_EQ(disk.list("wal").value(), before);
  write(batch({entry(1, 1)}));
}

// Crashes at every disk operation, with four seeds each.
TEST_F(WalSpace, CrashDuringPreallocationLosesNothing) {
  create_and_open();
  wal.reset();
  std::uint64_t crashes = 0;
  for (bool finished = false; !finished; ++crashes) {
    for (std::uint64_t seed = 0; seed < 4; ++seed) {
      SCOPED_TRACE("operation " + std::to_string(crashes) + ", seed " + std::to_string(seed));
      const auto copy = disk.clone();
      auto opened = Wal::open(*copy, options, identity);
      ASSERT_TRUE(opened.has_value());
      copy->fail_from(copy->operations() + crashes);
      std::uint64_t synced = 0;
      finished = true;
      for (std::uint64_t i = 1; i <= 40 && finished; ++i) {
        if (i % 10 == 5) finished = opened->wal->spares().preallocate().has_value();
        finished = finished && opened->wal->append(batch({entry(1, i, Bytes(100, 's'))})) &&
                   opened->wal->sync();
        if (finished) synced = i;
      }
      opened->wal.reset();
      copy->crash(seed);
      const auto reopened = Wal::open(*copy, options, identity);
      ASSERT_TRUE(reopened.has_value()) << reopened.error().message();
      EXPECT_GE(reopened->entries.size(), synced);
    }
  }
  EXPECT_GT(crashes, 90U);
}

TEST_F(WalSpace, ResetOnFullDiskHasNoEffect) {
  create_and_open();
  write(batch({entry(1, 1)}));
  disk.set_capacity(0);
  const auto rejected = wal->reset({Term(3), Index(50)}, vote(3, 1, 50));
  ASSERT_FALSE(rejected.has_value());
  EXPECT_EQ(rejected.error().code, ErrorCode::kDiskFull);
  open();
  write(batch({entry(1, 2)}));
  open();
  EXPECT_THAT(recovered_indices(), ElementsAre(1, 2));
}

}  // namespace
}  // namespace kvcluster::storage::testing
