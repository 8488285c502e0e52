// When writes are refused for want of room.
#include "node/disk_space.hpp"

#include <gtest/gtest.h>

namespace kvcluster::node {
namespace {

TEST(DiskSpaceTest, RefusesBelowTheMark) {
  DiskSpace space(1000);
  space.measured({.free_bytes = 1000});
  EXPECT_FALSE(space.full());
  space.measured({.free_bytes = 999});
  EXPECT_TRUE(space.full());
}

TEST(DiskSpaceTest, AllowsAgainOnlyAQuarterAboveTheMark) {
  DiskSpace space(1000);
  space.measured({.free_bytes = 1});
  space.measured({.free_bytes = 1249});
  EXPECT_TRUE(space.full());
  space.measured({.free_bytes = 1250});
  EXPECT_FALSE(space.full());
}

TEST(DiskSpaceTest, KeepsRoomForTheNextCheckpoint) {
  DiskSpace space(1000);
  space.measured({.free_bytes = 1499, .checkpoint_bytes = 500});
  EXPECT_TRUE(space.full());
  space.measured({.free_bytes = 1499});  // it has been made
  EXPECT_FALSE(space.full());
}

TEST(DiskSpaceTest, WhatIsFreeInTheCheckpointsFileIsRoom) {
  DiskSpace space(1000);
  space.measured({.free_bytes = 100, .unused_bytes = 1200});
  EXPECT_FALSE(space.full());
  EXPECT_TRUE(space.scarce()) << "the log cannot use it";
}

TEST(DiskSpaceTest, KeepsRoomForTheLogToGoOn) {
  DiskSpace space(0);
  space.measured({.free_bytes = 399, .unused_bytes = 10'000, .segment_bytes = 100});
  EXPECT_TRUE(space.full());
  space.measured({.free_bytes = 500, .unused_bytes = 10'000, .segment_bytes = 100});
  EXPECT_FALSE(space.full());
}

TEST(DiskSpaceTest, TheLogsShareIsEnoughToTakeWritesAgain) {
  DiskSpace space(0);
  space.measured({.free_bytes = 0,
                  .unused_bytes = 10'000,
                  .segment_bytes = 100,
                  .smallest_segment_bytes = 50});
  const std::uint64_t empty_log = 150;
  space.measured({.free_bytes = space.log_share_bytes(empty_log),
                  .unused_bytes = 10'000,
                  .segment_bytes = 100});
  EXPECT_FALSE(space.full());
  EXPECT_EQ(space.log_share_bytes(5000), 0U) << "a long log has it within";
}

TEST(DiskSpaceTest, DeletesLeaveTheLastSegmentsRoomToACheckpointThatFindsNone) {
  DiskSpace space(1000);
  space.measured({.free_bytes = 99, .segment_bytes = 100});
  EXPECT_FALSE(space.spent());
  space.checkpoint_refused(true);
  EXPECT_TRUE(space.spent());
  EXPECT_TRUE(space.on_last_reserve());
  space.measured({.free_bytes = 0, .segment_bytes = 100});
  EXPECT_FALSE(space.on_last_reserve()) << "something else took all: a flush would not help";
  space.measured({.free_bytes = 100, .segment_bytes = 100});
  EXPECT_FALSE(space.spent());
  space.measured(
      {.free_bytes = 100, .file_bytes = 9000, .unused_bytes = 900, .segment_bytes = 100});
  EXPECT_TRUE(space.spent()) << "a larger file takes more";
}

TEST(DiskSpaceTest, IsFullWhileEntriesWaitLongForCheckpoints) {
  DiskSpace space(0);
  const auto is_full = [&](int second, bool waits, std::uint64_t applied, std::uint64_t committed) {
    space.applying(Instant{} + std::chrono::seconds(second), waits, Index(applied),
                   Index(committed));
    return space.full();
  };
  EXPECT_FALSE(is_full(0, false, 1, 50));
  EXPECT_FALSE(is_full(5, true, 2, 50)) << "it was slow for another reason";
  EXPECT_FALSE(is_full(6, true, 3, 60));
  EXPECT_TRUE(is_full(7, true, 4, 70));
  EXPECT_TRUE(is_full(9, true, 50, 90)) << "it is as far behind as before";
  EXPECT_FALSE(is_full(10, true, 90, 91));
}

TEST(DiskSpaceTest, IsScarceBeforeItIsFull) {
  DiskSpace space(1000);
  space.measured({.free_bytes = 2249, .checkpoint_bytes = 500});
  EXPECT_FALSE(space.full());
  EXPECT_TRUE(space.scarce());
  space.measured({.free_bytes = 2250, .checkpoint_bytes = 500});
  EXPECT_FALSE(space.scarce());
}

TEST(DiskSpaceTest, RefusesWhileACheckpointFindsNoRoom) {
  DiskSpace space(0);
  space.checkpoint_refused(true);
  EXPECT_TRUE(space.full());
  EXPECT_FALSE(space.spent()) << "deletes may make some";
}

TEST(DiskSpaceTest, RefusesWhileTheLogFindsNoRoom) {
  DiskSpace space(1000);
  space.measured({.free_bytes = 1U << 20U});
  space.append_refused(true);
  EXPECT_TRUE(space.full());
  space.append_refused(false);
  EXPECT_FALSE(space.full());
}

}  // namespace
}  // namespace kvcluster::node
