// Tests preallocation of spare WAL segments, including concurrently with appends.
#include "storage/wal/spare_segments.hpp"

#include <atomic>
#include <thread>

#include "storage/posix_disk.hpp"
#include "storage/temporary_directory.hpp"
#include "storage/wal_fixture.hpp"

namespace kvcluster::storage::testing {
namespace {

constexpr std::uint64_t kSpareBytes = std::uint64_t{12} << 20U;  // preallocated in three steps

TEST(SpareSegments, ResumesInterruptedPreallocation) {
  MemoryDisk disk;
  ASSERT_TRUE(disk.make_directory("wal").has_value());
  SpareSegments spares(disk, kSpareBytes, 2);
  int polls = 0;
  ASSERT_TRUE(spares.preallocate([&] { return ++polls < 3; }).has_value());
  EXPECT_EQ(polls, 3);
  EXPECT_EQ(spares.count(), 0U);
  const std::uint64_t before = disk.operations();
  ASSERT_TRUE(spares.preallocate().has_value());
  EXPECT_EQ(disk.operations() - before, 3U) << "expected the last fill step, a sync and a rename";
  EXPECT_EQ(spares.count(), 1U);
  EXPECT_EQ(disk.contents(spares.take()->name).size(), kSpareBytes);
}

TEST(SpareSegments, StopsAtLimit) {
  MemoryDisk disk;
  ASSERT_TRUE(disk.make_directory("wal").has_value());
  SpareSegments spares(disk, 8192, 2);
  for (int i = 0; i < 4; ++i) ASSERT_TRUE(spares.preallocate().has_value());
  EXPECT_TRUE(spares.full());
  EXPECT_EQ(disk.list("wal")->size(), 2U);
}

TEST(SpareSegments, DistinguishesRecycledSpares) {
  MemoryDisk disk;
  ASSERT_TRUE(disk.make_directory("wal").has_value());
  SpareSegments spares(disk, 8192, 2);
  ASSERT_TRUE(spares.preallocate().has_value());
  spares.add_retired("wal/spare-0000000001", 8192);
  EXPECT_TRUE(spares.take()->recycled);
  EXPECT_FALSE(spares.take()->recycled);
  EXPECT_FALSE(spares.take().has_value());
}

// A taken spare may still have its old name when the next spare is created.
TEST(SpareSegments, DoesNotReuseNames) {
  MemoryDisk disk;
  ASSERT_TRUE(disk.make_directory("wal").has_value());
  SpareSegments spares(disk, 8192, 1);
  ASSERT_TRUE(spares.preallocate().has_value());
  const auto taken = spares.take();
  ASSERT_TRUE(spares.preallocate().has_value());
  EXPECT_NE(spares.take()->name, taken->name);
}

TEST(SpareSegments, ConcurrentWithAppendAndCompaction) {
  const TemporaryDirectory directory;
  const auto disk = open_posix_disk(directory.path());
  ASSERT_TRUE(disk.has_value());
  WalOptions options;
  options.segment_bytes = 64U << 10U;
  options.grow_bytes = 4096;
  const WalIdentity identity{NodeId(1), {}};
  ASSERT_TRUE(Wal::create(**disk, options, identity).has_value());
  auto opened = Wal::open(**disk, options, identity);
  ASSERT_TRUE(opened.has_value());
  Wal& wal = *opened->wal;

  std::atomic<bool> done = false;
  std::thread preallocator([&] {
    while (!done) {
      ASSERT_TRUE(wal.spares().preallocate().has_value());
      wal.spares().shrink();
      ASSERT_TRUE(wal.spares().remove_obsolete().has_value());
    }
  });
  constexpr std::uint64_t kEntries = 600;
  for (std::uint64_t i = 1; i <= kEntries; ++i) {
    ASSERT_TRUE(wal.append(batch({entry(1, i, Bytes(2000, 'e'))})).has_value());
    ASSERT_TRUE(wal.sync().has_value());
    if (i % 100 == 0) {
      ASSERT_TRUE(wal.compact(Index(i - 50)).has_value());
    }
  }
  done = true;
  preallocator.join();
  EXPECT_GT(wal.durable_position().sequence, 15U);
  opened->wal.reset();
  const auto reopened = Wal::open(**disk, options, identity);
  ASSERT_TRUE(reopened.has_value()) << reopened.error().message();
  EXPECT_EQ(reopened->entries.back().index, Index(kEntries));
}

}  // namespace
}  // namespace kvcluster::storage::testing
