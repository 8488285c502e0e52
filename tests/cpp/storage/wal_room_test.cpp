// Failing disks end the log; full ones only refuse.
#include <gmock/gmock.h>

#include "storage/append_waiting.hpp"
#include "storage/wal_fixture.hpp"
#include "storage/wal_format.hpp"
#include "storage/wal_recovery.hpp"

namespace kvcluster::storage::testing {
namespace {

using ::testing::ElementsAre;

class WalRoom : public WalTest {
 protected:
  // Appends until the disk refuses; the index that was refused.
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

TEST_F(WalRoom, AFailedWriteEndsTheLog) {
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

// Without it, damage to the vote would pass for a torn write: it could be given twice.
TEST_F(WalRoom, AVoteIsFollowedByItsMarkWhereverTheAllocationEnds) {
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

TEST_F(WalRoom, AFailedSyncIsNeverTriedAgain) {
  create_and_open();
  ASSERT_TRUE(wal->append(batch({entry(1, 1)})).has_value());
  disk.fail_at(disk.operations() + 1, ErrorCode::kIo);
  const auto first = wal->sync();
  ASSERT_FALSE(first.has_value());
  const std::uint64_t before = disk.operations();
  const auto again = wal->sync();
  ASSERT_FALSE(again.has_value());
  EXPECT_EQ(again.error().context, first.error().context);
  EXPECT_EQ(disk.operations(), before);
}

TEST_F(WalRoom, AWriteIntoAllocatedRoomThatFindsNoSpaceEndsTheLogToo) {
  create_and_open();
  ASSERT_TRUE(wal->append(batch({entry(1, 1)})).has_value());
  disk.fail_at(disk.operations(), ErrorCode::kDiskFull);
  const auto failed = wal->sync();
  ASSERT_FALSE(failed.has_value());
  EXPECT_EQ(failed.error().code, ErrorCode::kIo) << "not one to try again after";
  const auto again = wal->append(batch({entry(1, 2)}));
  ASSERT_FALSE(again.has_value());
  EXPECT_EQ(again.error().code, ErrorCode::kIo);
}

TEST_F(WalRoom, ASyncThatFindsNoSpaceEndsTheLogToo) {
  create_and_open();
  ASSERT_TRUE(wal->append(batch({entry(1, 1)})).has_value());
  disk.fail_at(disk.operations() + 1, ErrorCode::kDiskFull);
  const auto failed = wal->sync();
  ASSERT_FALSE(failed.has_value());
  EXPECT_EQ(failed.error().code, ErrorCode::kIo);
  EXPECT_FALSE(wal->disk_full());
}

// Once the new segment has its room, no step of the turn may look as if nothing had been done.
TEST_F(WalRoom, ATurnThatFindsNoSpaceOnItsWayEndsTheLogToo) {
  int ended = 0;
  for (std::uint64_t step = 0;; ++step) {
    SCOPED_TRACE(step);
    disk.wipe();
    create_and_open();
    write(batch({entry(1, 1)}));
    const std::uint64_t before = disk.operations();
    disk.fail_at(before + step, ErrorCode::kDiskFull);
    const auto reset = wal->reset({Term(3), Index(50)}, vote(3, 1, 50));
    if (reset && step > 20) break;
    if (reset) continue;  // it went on without what it could do without
    const auto again = wal->append(batch({entry(1, 2)}));
    EXPECT_EQ(reset.error().code == ErrorCode::kDiskFull, again.has_value());
    if (!again) ++ended;
    ASSERT_LT(step, 50U);
  }
  EXPECT_GE(ended, 5) << "seal, sync, header, sync, rename, directory";
}

TEST_F(WalRoom, AFullDiskRefusesEntriesAndKeepsWhatWasThere) {
  create_and_open();
  disk.set_capacity(5000);
  const std::uint64_t refused = fill_disk();
  EXPECT_TRUE(wal->disk_full());
  open();
  EXPECT_EQ(found.entries.size(), refused - 1);
}

TEST_F(WalRoom, AFullDiskAtTheTurnOfASegmentRefusesToo) {
  create_and_open();
  disk.set_capacity(8192 + 600);
  const std::uint64_t refused = fill_disk();
  EXPECT_EQ(wal->segment_count(), 1U);
  open();
  EXPECT_EQ(found.entries.size(), refused - 1);
}

// What was under way when the disk filled up, and the first entry of the next leader's term.
TEST_F(WalRoom, EntriesHaveAReserveThatIsUsedWhenTheDiskIsFullAndThenSaysSo) {
  options.entry_reserve_bytes = 900;
  create_and_open();
  for (std::uint64_t i = 1; !wal->disk_full(); ++i) {
    if (i == 5) disk.set_capacity(0);
    ASSERT_NO_FATAL_FAILURE(write(batch({entry(1, i, Bytes(100, 'r'))})));
  }
  const std::uint64_t told = wal->last().index.value();
  EXPECT_GT(told, 5U) << "it was told before the room was needed";
  for (std::uint64_t i = told + 1; i <= told + 3; ++i) {
    ASSERT_NO_FATAL_FAILURE(write(batch({entry(1, i, Bytes(100, 'r'))})));
    EXPECT_TRUE(wal->disk_full());
  }
  ASSERT_TRUE(wal->restore_reserve().has_value());
  EXPECT_TRUE(wal->disk_full()) << "there is still none";
  const std::uint64_t refused = fill_disk();
  EXPECT_LE(refused, told + 7) << "the reserve ends";
  write(vote_batch(vote(9, 2)));

  disk.set_capacity(1U << 20U);
  ASSERT_TRUE(wal->restore_reserve().has_value());
  EXPECT_FALSE(wal->disk_full());
  disk.set_capacity(0);
  write(batch({entry(1, refused, Bytes(300, 'f'))}));
  open();
  EXPECT_EQ(found.entries.back().index, Index(refused));
  EXPECT_EQ(found.hard_state, vote(9, 2));
}

TEST_F(WalRoom, TheWriterTellsOfAReserveInUseAndGoesOn) {
  options.entry_reserve_bytes = 900;
  create_and_open();
  disk.set_capacity(0);
  std::deque<WriterJob> waiting;
  std::uint64_t i = 1;
  for (bool full = false; !full; ++i) {
    waiting.emplace_back(batch({entry(1, i, Bytes(100, 'r'))}));
    const auto done = append_waiting(*wal, waiting);
    ASSERT_TRUE(done.has_value());
    EXPECT_EQ(done->jobs(), 1U);
    full = done->disk_full;
    ASSERT_LT(i, 100U);
  }
  EXPECT_TRUE(waiting.empty());
}

TEST_F(WalRoom, AVoteIsStillTakenWhenTheDiskIsFull) {
  for (const std::uint64_t capacity : {5000U, 8192U + 600U}) {
    SCOPED_TRACE(capacity);
    disk.wipe();
    create_and_open();
    disk.set_capacity(capacity);
    fill_disk();
    write(vote_batch(vote(9, 2)));
    write(vote_batch(vote(10, 3)));
    open();
    EXPECT_EQ(found.hard_state, vote(10, 3));
  }
}

TEST_F(WalRoom, TheRefusedBatchIsTakenOnceThereIsRoomAgain) {
  create_and_open();
  disk.set_capacity(5000);
  const std::uint64_t refused = fill_disk();
  disk.set_capacity(1U << 20U);
  write(batch({entry(1, refused)}));
  EXPECT_FALSE(wal->disk_full());
  open();
  EXPECT_EQ(found.entries.back().index, Index(refused));
}

TEST_F(WalRoom, CompactionGivesAFullDiskRoom) {
  create_and_open();
  disk.set_capacity(std::uint64_t{3} * 8192);
  const std::uint64_t refused = fill_disk();
  ASSERT_TRUE(wal->compact(Index(refused - 1)).has_value());
  write(batch({entry(1, refused)}));
  open();
  EXPECT_EQ(found.entries.back().index, Index(refused));
}

// What is missing may be less than a new segment takes.
TEST_F(WalRoom, ASmallLogGivesRoomBackToADiskThatHasNone) {
  create_and_open();
  wal->stay_small(true);
  std::uint64_t i = 0;
  while (wal->file_bytes() < 6000) write(batch({entry(1, ++i, Bytes(300, 's'))}));
  EXPECT_TRUE(wal->holds_successor());
  disk.set_capacity(0);
  ASSERT_TRUE(wal->compact(Index(i)).has_value());
  EXPECT_EQ(wal->segment_count(), 1U);
  EXPECT_LE(wal->file_bytes(), 2 * wal->smallest_segment_bytes());
  open();
  EXPECT_EQ(wal->last().index, Index(i));
}

TEST_F(WalRoom, ALongLogGivesRoomBackToADiskThatWasFilledWithoutWarning) {
  options.segment_bytes = 32'768;
  create_and_open();
  std::uint64_t i = 0;
  while (wal->file_bytes() < 20'000) write(batch({entry(1, ++i, Bytes(300, 's'))}));
  ASSERT_EQ(wal->segment_count(), 1U);
  disk.set_capacity(0);
  wal->stay_small(true);
  ASSERT_TRUE(wal->compact(Index(i - 1)).has_value());
  EXPECT_TRUE(wal->holds_successor()) << "it is not spent while nothing can be given back";
  ASSERT_TRUE(wal->compact(Index(i)).has_value());
  EXPECT_LE(wal->file_bytes(), 2 * wal->smallest_segment_bytes());
}

TEST_F(WalRoom, AnEmptySegmentIsNotTurnedFromWhileTheOneBeforeItStays) {
  options.segment_bytes = 32'768;
  create_and_open();
  std::uint64_t i = 0;
  while (wal->file_bytes() < 20'000) write(batch({entry(1, ++i, Bytes(300, 's'))}));
  wal->stay_small(true);
  ASSERT_TRUE(wal->compact(Index(i - 1)).has_value());
  ASSERT_EQ(wal->segment_count(), 2U);
  ASSERT_TRUE(wal->compact(Index{}).has_value());
  EXPECT_EQ(wal->segment_count(), 2U);
}

// The newest segment is never given back, so it must not be a large one.
TEST_F(WalRoom, ASmallLogStaysSmallWhileWritesGoOn) {
  options.segment_bytes = 1U << 20U;
  create_and_open();
  wal->stay_small(true);
  for (std::uint64_t i = 1; i <= 2000; ++i) {
    write(batch({entry(1, i, Bytes(300, 's'))}));
    if (i % 10 == 0) {
      ASSERT_TRUE(wal->compact(Index(i - 5)).has_value());
    }
    ASSERT_LT(wal->file_bytes(), 12 * wal->smallest_segment_bytes()) << i;
  }
}

TEST_F(WalRoom, ALargeSegmentIsGivenBackThoughWritesGoOn) {
  options.segment_bytes = options.grow_bytes = 1U << 20U;
  create_and_open();
  write(batch({entry(1, 1)}));
  ASSERT_GE(wal->file_bytes(), options.segment_bytes);
  wal->stay_small(true);
  for (std::uint64_t i = 2; i <= 4; ++i) {
    write(batch({entry(1, i)}));
    ASSERT_TRUE(wal->compact(Index(i - 1)).has_value());
  }
  EXPECT_LT(wal->file_bytes(), 12 * wal->smallest_segment_bytes());
}

TEST_F(WalRoom, ASmallLogGivesBackAllThatACheckpointCovers) {
  options.segment_bytes = 32'768;
  create_and_open();
  std::uint64_t i = 0;
  while (wal->segment_count() < 4) write(batch({entry(1, ++i, Bytes(900, 's'))}));
  for (int more = 0; more < 20; ++more) write(batch({entry(1, ++i, Bytes(900, 's'))}));
  ASSERT_TRUE(wal->compact(Index(i / 2)).has_value());
  ASSERT_GT(wal->spares().count(), 0U);
  wal->stay_small(true);
  ASSERT_TRUE(wal->compact(Index(i)).has_value());
  EXPECT_EQ(wal->spares().count(), 0U);
  EXPECT_EQ(wal->segment_count(), 1U);
  EXPECT_LT(wal->file_bytes(), 4096U);
  write(vote_batch(vote(2, 1)));
  write(batch({entry(2, i + 1)}));
  open();
  EXPECT_EQ(found.log_base, (raft::EntryId{Term(1), Index(i)}));
  EXPECT_EQ(found_indices(), std::vector{i + 1});
  EXPECT_EQ(found.hard_state, vote(2, 1));
}

TEST_F(WalRoom, HalfOfTheReserveIsLeftToLeaders) {
  options.entry_reserve_bytes = 900;
  create_and_open();
  disk.set_capacity(0);
  std::uint64_t i = 0;
  while (!wal->disk_full()) write(batch({entry(1, ++i, Bytes(100, 'r'))}));
  EXPECT_FALSE(wal->reserve_spent());
  while (!wal->reserve_spent()) write(batch({entry(1, ++i, Bytes(100, 'r'))}));
  write(batch({entry(1, ++i, Bytes(100, 'r'))}));
}

TEST_F(WalRoom, ACompactionThatWaitsBehindAFullDiskIsTakenFirst) {
  create_and_open();
  disk.set_capacity(std::uint64_t{3} * 8192);
  const std::uint64_t refused = fill_disk();
  std::deque<WriterJob> waiting;
  waiting.emplace_back(batch({entry(1, refused, Bytes(300, 'r'))}));
  const auto without = append_waiting(*wal, waiting);
  ASSERT_TRUE(without.has_value());
  EXPECT_TRUE(without->disk_full);
  EXPECT_EQ(without->jobs(), 0U);

  waiting.emplace_back(Index(refused - 1));
  const auto with = append_waiting(*wal, waiting);
  ASSERT_TRUE(with.has_value());
  EXPECT_FALSE(with->disk_full);
  EXPECT_EQ(with->batches.size(), 1U);
  EXPECT_EQ(with->compactions, 1U);
  EXPECT_EQ(wal->last().index, Index(refused));
}

TEST_F(WalRoom, WhatIsSaidToFitFits) {
  create_and_open();
  write(batch({entry(1, 1)}));
  disk.set_capacity(0);
  std::uint64_t i = 2;
  const std::uint64_t record = 28 + 100;
  ASSERT_GT(wal->room_bytes(), record);
  while (wal->room_bytes() >= record) write(batch({entry(1, i++, Bytes(100, 'r'))}));
  EXPECT_FALSE(wal->append(batch({entry(1, i, Bytes(700, 'r'))})).has_value());
  open();
  EXPECT_EQ(found.entries.back().index, Index(i - 1));
}

// The newest segment may have been begun when there was no spare one, and still have to grow.
TEST_F(WalRoom, SpareSegmentsTakeEntriesWhenTheNewestCannotGrow) {
  create_and_open();
  std::uint64_t i = 1;
  while (wal->segment_count() < 3) write(batch({entry(1, i++, Bytes(300, 's'))}));
  ASSERT_TRUE(wal->compact(Index(i - 2)).has_value());
  ASSERT_EQ(wal->segment_count(), 1U);
  disk.set_capacity(0);
  const std::uint64_t record = 28 + 100;
  ASSERT_GT(wal->room_bytes(), options.segment_bytes);
  while (wal->room_bytes() >= record) {
    ASSERT_NO_FATAL_FAILURE(write(batch({entry(1, i++, Bytes(100, 'r'))})));
  }
  EXPECT_EQ(wal->segment_count(), 3U);
  open();
  EXPECT_EQ(found.entries.back().index, Index(i - 1));
}

TEST_F(WalRoom, ALogThatHasASpareTurnsToItInsteadOfGrowing) {
  create_and_open();
  ASSERT_TRUE(wal->spares().make().has_value());
  ASSERT_TRUE(wal->spares().make().has_value());
  EXPECT_TRUE(wal->spares().complete());
  std::uint64_t i = 1;
  while (wal->segment_count() == 1) write(batch({entry(1, i++, Bytes(100, 's'))}));
  EXPECT_LT(i, 20U) << "the first segment would hold some forty";
  EXPECT_EQ(wal->spares().count(), 1U);
  const std::uint64_t in_second = i;
  while (wal->segment_count() == 2) write(batch({entry(1, i++, Bytes(100, 's'))}));
  EXPECT_GT(i - in_second, 30U) << "it is used to its end";
  open();
  EXPECT_EQ(found.entries.size(), i - 1);
}

TEST_F(WalRoom, ABatchTooLargeForASpareGrowsTheNewestSegment) {
  create_and_open();
  ASSERT_TRUE(wal->spares().make().has_value());
  write(batch({entry(1, 1, Bytes(9000, 'l'))}));
  write(batch({entry(1, 2)}));
  EXPECT_EQ(wal->spares().count(), 0U) << "what follows fits";
  open();
  EXPECT_EQ(found.entries.size(), 2U);
}

TEST_F(WalRoom, MadeSparesAreFoundAgainAndAHalfMadeOneIsRemoved) {
  create_and_open();
  ASSERT_TRUE(wal->spares().make().has_value());
  const auto half = disk.open("wal/spare-half-made", OpenMode::kCreateNew);
  ASSERT_TRUE((*half)->fill_zero(0, options.segment_bytes).has_value());
  open();
  EXPECT_EQ(wal->spares().count(), 1U);
  EXPECT_FALSE(disk.exists("wal/spare-half-made").value());
}

TEST_F(WalRoom, ASpareThatFindsNoRoomLeavesNothing) {
  create_and_open();
  const auto before = disk.list("wal").value();
  disk.set_capacity(5000);
  EXPECT_EQ(wal->spares().make().error().code, ErrorCode::kDiskFull);
  EXPECT_EQ(disk.list("wal").value(), before);
  write(batch({entry(1, 1)}));
}

// At every operation on the disk, with four seeds of what survives.
TEST_F(WalRoom, ACrashAroundASpareLosesNothing) {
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
        if (i % 10 == 5) finished = opened->wal->spares().make().has_value();
        finished = finished && opened->wal->append(batch({entry(1, i, Bytes(100, 's'))})) &&
                   opened->wal->sync();
        if (finished) synced = i;
      }
      opened->wal.reset();
      copy->crash(seed);
      const auto again = Wal::open(*copy, options, identity);
      ASSERT_TRUE(again.has_value()) << again.error().message();
      EXPECT_GE(again->entries.size(), synced);
    }
  }
  EXPECT_GT(crashes, 100U);
}

TEST_F(WalRoom, AResetOnAFullDiskChangesNothing) {
  create_and_open();
  write(batch({entry(1, 1)}));
  disk.set_capacity(0);
  const auto refused = wal->reset({Term(3), Index(50)}, vote(3, 1, 50));
  ASSERT_FALSE(refused.has_value());
  EXPECT_EQ(refused.error().code, ErrorCode::kDiskFull);
  write(batch({entry(1, 2)}));
  open();
  EXPECT_THAT(found_indices(), ElementsAre(1, 2));
}

}  // namespace
}  // namespace kvcluster::storage::testing
