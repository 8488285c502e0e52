// Tests the watch history file stored next to a checkpoint. An incomplete block counts as absent.
#include "storage/checkpoint/watch_history.hpp"

#include <gtest/gtest.h>

#include "base/codec.hpp"
#include "base/crc32c.hpp"
#include "base/random.hpp"
#include "testing/disk/memory_disk.hpp"

namespace kvcluster::storage {
namespace {

constexpr const char* kCheckpointDir = "checkpoint-1";
constexpr const char* kHistoryPath = "checkpoint-1/changes";

class WatchHistoryTest : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(disk.make_directory(kCheckpointDir)); }

  // The rows of a producer that has added the bytes [0, end) and evicted those before `begin`.
  static Bytes rows_between(std::uint64_t begin, std::uint64_t end) {
    Bytes rows;
    for (std::uint64_t i = begin; i < end; ++i) rows += static_cast<char>(i % 251);
    return rows;
  }
  static kv::WatchHistory history(std::uint64_t begin, std::uint64_t end) {
    const std::uint64_t middle = (begin + end) / 2;
    return {
        Index(begin),
        Index(end),
        {Slice::copy_of(rows_between(begin, middle)), Slice::copy_of(rows_between(middle, end))},
        end};
  }
  void write(std::uint64_t begin, std::uint64_t end) {
    ASSERT_TRUE(writer.write(kCheckpointDir, history(begin, end)));
  }
  // Returns the newest stored revision, or 0 if there is no valid history.
  [[nodiscard]] static std::uint64_t last_revision(Disk& from) {
    const auto read = read_watch_history(from, kCheckpointDir);
    if (!read) return 0;
    Bytes rows;
    for (const Slice& slice : read->rows) rows.append(slice.view());
    EXPECT_TRUE(rows.ends_with(rows_between(read->oldest.value(), read->last.value())));
    return read->last.value();
  }

  MemoryDisk disk;
  WatchHistoryWriter writer{disk};
};

TEST_F(WatchHistoryTest, RoundTrip) {
  EXPECT_EQ(last_revision(disk), 0U);
  Random random(1);
  for (std::uint64_t begin = 0, end = 1; end < 200'000; end += random.below(700)) {
    begin = random.chance(1, 50) ? end : std::max(begin, end - std::min<std::uint64_t>(end, 600));
    write(begin, end);
    ASSERT_EQ(last_revision(disk), end);
    ASSERT_EQ(read_watch_history(disk, kCheckpointDir).value().oldest, Index(begin));
    ASSERT_LT(disk.contents(kHistoryPath).size(), 1300U);
  }
  EXPECT_EQ(disk.list(kCheckpointDir).value(), std::vector<std::string>{kWatchHistoryFile});
}

TEST_F(WatchHistoryTest, AppendsOnlyNewRows) {
  write(0, 10'000);
  const Bytes before = disk.contents(kHistoryPath);
  write(100, 10'100);
  EXPECT_TRUE(disk.contents(kHistoryPath).starts_with(before));
  EXPECT_LT(disk.contents(kHistoryPath).size(), before.size() + 150);
}

TEST_F(WatchHistoryTest, NewDirectoryGetsAllRows) {
  ASSERT_TRUE(disk.make_directory("other"));
  ASSERT_TRUE(writer.write("other", history(0, 1000)));
  write(0, 1010);
  EXPECT_EQ(last_revision(disk), 1010U);
}

TEST_F(WatchHistoryTest, FileShrinksWithTheHistory) {
  write(0, 10'000);
  write(10'000, 10'010);
  EXPECT_LT(disk.contents(kHistoryPath).size(), 100U);
  ASSERT_TRUE(writer.write(kCheckpointDir, std::nullopt));
  EXPECT_FALSE(disk.exists(kHistoryPath).value());
  write(10'000, 10'011);
  EXPECT_EQ(last_revision(disk), 10'011U);
}

TEST_F(WatchHistoryTest, ReadsVersionOne) {
  Bytes file = "KVCH";
  Encoder out(file);
  out.u16(1);
  out.u64(5);
  out.u64(70);
  out.raw(rows_between(5, 70));
  out.u32(crc32c(file));
  ASSERT_TRUE(disk.open(kHistoryPath, OpenMode::kCreateNew).value()->write_at(0, file));
  EXPECT_EQ(last_revision(disk), 70U);
}

TEST_F(WatchHistoryTest, CorruptBlockEndsTheHistory) {
  write(0, 100);
  const std::size_t first_block = disk.contents(kHistoryPath).size();
  write(5, 110);
  for (std::uint64_t offset = 0; offset < disk.contents(kHistoryPath).size(); ++offset) {
    disk.flip_bit(kHistoryPath, offset, 3);
    EXPECT_EQ(last_revision(disk), offset < first_block ? 0U : 100U) << offset;
    disk.flip_bit(kHistoryPath, offset, 3);
  }
  EXPECT_EQ(last_revision(disk), 110U);
}

TEST_F(WatchHistoryTest, PowerFailureLeavesOldNewOrNoHistory) {
  ASSERT_TRUE(disk.sync_directory(""));
  for (std::uint64_t seed = 0; seed < 200; ++seed) {
    const auto copy = disk.clone();
    WatchHistoryWriter crashing(*copy);
    for (std::uint64_t end = 2000; end <= 2000 + 1000 * (seed % 5); end += 1000)
      ASSERT_TRUE(crashing.write(kCheckpointDir, history(end - 2000, end)));
    ASSERT_TRUE(copy->sync_directory(kCheckpointDir));
    copy->crash(seed);
    EXPECT_EQ(last_revision(*copy) % 1000, 0U);
  }
}

TEST_F(WatchHistoryTest, WriteFailureDropsHistoryWithoutError) {
  for (const bool full : {true, false}) {
    write(0, 1000);
    if (full) {
      disk.set_capacity(disk.contents(kHistoryPath).size() + 30);
    } else {
      disk.fail_at(disk.operations() + 1, ErrorCode::kIo);
    }
    write(0, 1100);
    EXPECT_EQ(disk.list(kCheckpointDir).value(), std::vector<std::string>{});
    disk.set_capacity(1U << 20U);
  }
}

}  // namespace
}  // namespace kvcluster::storage
