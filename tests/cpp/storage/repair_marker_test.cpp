// Tests atomic replacement, corruption detection and removal of the REPAIR file.
#include "storage/directory/repair_marker.hpp"

#include <gtest/gtest.h>

#include "storage/store.hpp"
#include "testing/disk/memory_disk.hpp"

namespace kvcluster::storage {
namespace {

RepairMarker example() {
  RepairMarker marker;
  marker.floor = {Term(3), Index(70)};
  marker.configuration.members.push_back({NodeId(1), raft::MemberRole::kVoter, {7}, "host:1"});
  marker.genesis = "genesis";
  marker.cause = "wal/segment-0000000001, offset 600: damaged";
  return marker;
}

TEST(RepairMarker, RoundTrip) {
  MemoryDisk disk;
  EXPECT_EQ(read_repair_marker(disk).value(), std::nullopt);
  ASSERT_TRUE(write_repair_marker(disk, example()));
  disk.crash(1);
  EXPECT_EQ(read_repair_marker(disk).value(), example());
}

TEST(RepairMarker, EmptyRoundTrip) {
  MemoryDisk disk;
  ASSERT_TRUE(write_repair_marker(disk, {}));
  EXPECT_EQ(read_repair_marker(disk).value(), RepairMarker{});
}

TEST(RepairMarker, RemovalIsDurable) {
  MemoryDisk disk;
  ASSERT_TRUE(write_repair_marker(disk, example()));
  ASSERT_TRUE(remove_repair_marker(disk));
  disk.crash(1);
  EXPECT_EQ(read_repair_marker(disk).value(), std::nullopt);
}

TEST(RepairMarker, DetectsEveryBitFlip) {
  MemoryDisk disk;
  ASSERT_TRUE(write_repair_marker(disk, example()));
  const std::size_t size = disk.contents(kRepairMarkerFile).size();
  for (std::size_t offset = 0; offset < size; ++offset) {
    for (unsigned bit = 0; bit < 8; ++bit) {
      const auto copy = disk.clone();
      copy->flip_bit(kRepairMarkerFile, offset, bit);
      const auto read = read_repair_marker(*copy);
      ASSERT_FALSE(read.has_value()) << "at byte " << offset;
      EXPECT_NE(read.error().context.find("REPAIR"), std::string::npos);
    }
  }
}

TEST(RepairMarker, ReplacementIsAtomic) {
  RepairMarker newer = example();
  newer.floor.index = Index(90);
  newer.cause = "another";
  MemoryDisk reference;
  ASSERT_TRUE(write_repair_marker(reference, example()));
  const std::uint64_t first = reference.operations();
  ASSERT_TRUE(write_repair_marker(reference, newer));
  const std::uint64_t last = reference.operations();
  for (std::uint64_t step = first; step <= last; ++step) {
    for (std::uint64_t seed = 0; seed < 8; ++seed) {
      SCOPED_TRACE(step);
      MemoryDisk disk;
      ASSERT_TRUE(write_repair_marker(disk, example()));
      disk.fail_from(step);
      const bool written = write_repair_marker(disk, newer).has_value();
      disk.crash(seed);
      const auto found = read_repair_marker(disk);
      ASSERT_TRUE(found.has_value() && found->has_value());
      EXPECT_TRUE(**found == newer || (!written && **found == example()));
    }
  }
}

TEST(RepairMarker, RestartAfterFailedSyncMakesMarkersDurable) {
  for (std::uint64_t step = 0;; ++step) {
    SCOPED_TRACE(step);
    MemoryDisk disk;
    StoreOptions options;
    options.disk = &disk;
    options.node = NodeId(1);
    options.new_incarnation = {7};
    options.wal.grow_bytes = 4096;
    ASSERT_TRUE(Store::open(options));
    const std::uint64_t failing = disk.operations() + step;
    disk.fail_at(failing, ErrorCode::kIo);
    const bool began = write_repair_marker(disk, example()) && Store::open(options);
    if (began && disk.operations() <= failing) break;
    disk.fail_directory_changes();

    const auto trusted = Store::open(options).value().marker;
    disk.crash(step);
    EXPECT_EQ(read_repair_marker(disk).value(), trusted);
    EXPECT_EQ(disk.exists(kRefetchMarkerFile).value(), trusted.has_value());
  }
}

}  // namespace
}  // namespace kvcluster::storage
