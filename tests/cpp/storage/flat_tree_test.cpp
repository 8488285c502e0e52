// Tests that flat trees, which replace LMDB on simulated disks, give the same guarantees and report
// the same errors.
#include "testing/disk/flat_tree.hpp"

#include <gmock/gmock.h>

#include "storage/checkpoint_fixture.hpp"

namespace kvcluster::storage::testing {
namespace {

using ::testing::HasSubstr;

class FlatTreeTest : public CheckpointTest {
 protected:
  std::unique_ptr<Disk> make_disk() override {
    auto memory_disk = std::make_unique<MemoryDisk>();
    memory = memory_disk.get();
    return memory_disk;
  }
  void fill() {
    for (int i = 0; i < 20; ++i) put("key" + std::to_string(i), Bytes(30, 'v'));
    checkpoint(meta_at(1));
  }

  MemoryDisk* memory = nullptr;
};

TEST_F(FlatTreeTest, OpenDetectsBitFlip) {
  EXPECT_FALSE(corrupt_checkpoint(*memory, 0)) << "there is no record yet";
  fill();
  close();
  for (std::uint64_t position = 0; position < 8000; position += 3) {
    const auto copy = memory->clone();
    ASSERT_TRUE(corrupt_checkpoint(*copy, position));
    const auto opened = CheckpointStore::open(*copy);
    ASSERT_FALSE(opened.has_value()) << position;
    EXPECT_EQ(opened.error().code, ErrorCode::kCorruption);
    EXPECT_THAT(opened.error().context, HasSubstr("checkpoint-1/data.mdb, offset "));
  }
}

// Corruption does not affect an open view. This models LMDB, whose pages are mostly cached.
TEST_F(FlatTreeTest, CorruptRecordFailsReadAndCheckpoint) {
  fill();
  const std::size_t offset = memory->contents(kDataPath).rfind("key7");
  memory->flip_bit(kDataPath, offset, 0);
  EXPECT_EQ(get("key7"), Bytes(30, 'v'));
  table = std::move(*LayeredTable::open(store->environment()));  // takes a new view
  EXPECT_EQ(get("key0"), Bytes(30, 'v'));
  EXPECT_THAT([&] { std::ignore = get("key7"); },
              ::testing::ThrowsMessage<kv::CorruptRecord>(HasSubstr("checkpoint-1/data.mdb")));
  const Status written = store->write({table->freeze(), meta_at(2), 1});
  ASSERT_FALSE(written.has_value());
  EXPECT_EQ(written.error().code, ErrorCode::kCorruption);
}

// Each commit reuses the space of the second most recent commit.
TEST_F(FlatTreeTest, FileSizeIsStable) {
  fill();
  std::uint64_t index = 2;
  while (index < 10) checkpoint(meta_at(index++));
  const std::size_t size = memory->contents(kDataPath).size();
  while (index < 100) checkpoint(meta_at(index++));
  EXPECT_EQ(memory->contents(kDataPath).size(), size);
}

TEST_F(FlatTreeTest, GrowingStateUsesSpaceForTwoCommits) {
  for (int i = 0; i < 200; ++i) put("key" + std::to_string(i), Bytes(300, 'v'));
  for (std::uint64_t index = 1; index < 100; ++index) {
    put("more" + std::to_string(index), "v");
    checkpoint(meta_at(index));
    ASSERT_LT(table->usage().file_bytes, table->usage().used_bytes * 21 / 10) << index;
    ASSERT_EQ(table->usage().file_bytes, memory->contents(kDataPath).size());
  }
  open();
  for (int i = 1; i < 100; ++i) EXPECT_EQ(get("more" + std::to_string(i)), "v");
}

TEST_F(FlatTreeTest, CheckpointCanBeRetriedAfterDiskFull) {
  fill();
  memory->set_capacity(0);
  put("large", Bytes(10'000, 'v'));
  const CheckpointJob job{table->freeze(), meta_at(2), 1};
  const Status status = store->write(job);
  ASSERT_FALSE(status.has_value());
  EXPECT_EQ(status.error().code, ErrorCode::kDiskFull);
  memory->set_capacity(UINT64_MAX);
  ASSERT_TRUE(store->write(job).has_value());
  open();
  EXPECT_EQ(store->meta(), meta_at(2));
  EXPECT_EQ(get("large"), Bytes(10'000, 'v'));
}

}  // namespace
}  // namespace kvcluster::storage::testing
