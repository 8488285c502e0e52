// A checkpoint that is cut short: by a kill, by a loss of power that forgets any of its pages, or
// by a disk without room.
#include <algorithm>
#include <filesystem>

#include "base/random.hpp"
#include "storage/checkpoint_fixture.hpp"
#include "storage/stopping_disk.hpp"

namespace kvcluster::storage::testing {
namespace {

// Operations before the commit: two remove the changes that were kept, two take the room for the
// new CURRENT.
constexpr std::uint64_t kReserving = 4;

class CheckpointCrash : public CheckpointTest {
 protected:
  // What a checkpoint at `index` writes: some keys of all, with a value that names it.
  static CheckpointJob job_at(std::uint64_t index, std::uint64_t environment) {
    auto changes = std::make_shared<Memtable>();
    Random random(index);
    for (int i = 0; i < 60; ++i) {
      const Bytes key = "key" + std::to_string(random.below(kKeys));
      changes->put(kv::Space::kData, key, std::to_string(index) + Bytes(random.below(300), '.'));
      if (random.chance(1, 4)) {
        changes->erase(kv::Space::kData, "key" + std::to_string(random.below(kKeys)));
      }
    }
    return {changes, meta_at(index), environment};
  }

  // All keys as they are after the checkpoints 1 to `index`.
  static Contents contents_at(std::uint64_t index) {
    Contents contents;
    for (std::uint64_t at = 1; at <= index; ++at) {
      const CheckpointJob job = job_at(at, 1);
      for (const Cell& cell : job.frozen->ordered(kv::Space::kData)) {
        contents.erase(Bytes(cell.key()));
        if (!cell.erased()) contents.emplace(cell.key(), cell.value());
      }
    }
    return contents;
  }

  void write(std::uint64_t index) {
    const Status written = store->write(job_at(index, 1));
    ASSERT_TRUE(written.has_value()) << written.error().message();
  }

  void expect_opens_at(std::uint64_t index) {
    ASSERT_NO_FATAL_FAILURE(open());
    ASSERT_EQ(store->meta(), meta_at(index));
    ASSERT_EQ(contents_of(*table), contents_at(index));
  }

  static constexpr std::uint64_t kKeys = 400;
};

// Between its commit and the new CURRENT.
TEST_F(CheckpointCrash, ACommitOfWhichAnyPagesAreLostLeavesTheCheckpointBefore) {
  constexpr std::uint64_t kBefore = 12;  // so that pages are free, and are used again
  for (std::uint64_t index = 1; index <= kBefore; ++index) ASSERT_NO_FATAL_FAILURE(write(index));
  close();
  const Bytes before = pages();
  const Bytes current = *read_file(*disk, "CURRENT", 100);
  {
    StoppingDisk stopping(*disk);
    auto victim = CheckpointStore::open(stopping, options);
    ASSERT_TRUE(victim.has_value());
    stopping.stop_at(stopping.operations() + kReserving);
    EXPECT_FALSE((*victim)->write(job_at(kBefore + 1, 1)).has_value());
  }
  const Bytes after = pages();
  ASSERT_GE(after.size(), before.size());
  Random random(5);
  for (int round = 0; round < 100; ++round) {
    SCOPED_TRACE(round);
    // Each page as it was or as it is; one that is new may be missing, or hold nothing.
    Bytes mixed = before;
    if (round % 2 == 0) mixed.resize(after.size(), '\0');
    std::size_t arrived = 0;
    for (std::size_t at = 0; at < mixed.size(); at += kPageBytes) {
      if (after.compare(at, kPageBytes, mixed, at, kPageBytes) == 0) continue;
      const bool meta_page = at < 2 * kPageBytes;
      if (!meta_page && random.chance(static_cast<std::uint64_t>(round), 100)) continue;
      mixed.replace(at, kPageBytes, after, at, kPageBytes);
      ++arrived;
    }
    EXPECT_GT(arrived, 0U);
    close();
    set_pages(mixed);
    ASSERT_NO_FATAL_FAILURE(expect_opens_at(kBefore));
    // It goes on from there.
    ASSERT_NO_FATAL_FAILURE(write(kBefore + 1));
    ASSERT_NO_FATAL_FAILURE(expect_opens_at(kBefore + 1));
    close();
    set_pages(before);
    ASSERT_TRUE(replace_file(*disk, "CURRENT", current).has_value());
  }
}

// A kill may have left it in the cache alone.
TEST_F(CheckpointCrash, AStartMakesTheNameOfTheCheckpointDurable) {
  ASSERT_NO_FATAL_FAILURE(write(1));
  close();
  StoppingDisk stopping(*disk);
  stopping.stop_at(0);
  EXPECT_FALSE(CheckpointStore::open(stopping, options).has_value());
}

TEST_F(CheckpointCrash, ASyncWithRestsHasOneAfterEachPart) {
  for (int i = 0; i < 3000; ++i) put("key" + std::to_string(i), Bytes(500, 'v'));
  int rests = 0;
  const CheckpointJob job{table->freeze(), meta_at(1), table->environment_number()};
  ASSERT_TRUE(store->write(job, [&] { ++rests; }).has_value());
  constexpr std::uint64_t kPart = 256U << 10U;
  constexpr std::uint64_t kAmongRecords =
      3000 / (Steps::kPartBytes / (Steps::kStepBytes + 500) + 1);
  EXPECT_EQ(rests, kAmongRecords + (pages().size() + kPart - 1) / kPart);
  EXPECT_GT(rests, kAmongRecords + 5);
}

TEST_F(CheckpointCrash, AKillAtAnyStepLeavesTheCheckpointBeforeOrTheNewOne) {
  ASSERT_NO_FATAL_FAILURE(write(1));
  std::uint64_t index = 1;
  bool saw_old = false;
  for (std::uint64_t at = 0;; ++at) {
    SCOPED_TRACE(at);
    close();
    bool finished = false;
    {
      StoppingDisk stopping(*disk);
      auto victim = CheckpointStore::open(stopping, options);
      ASSERT_TRUE(victim.has_value());
      stopping.stop_at(stopping.operations() + at);
      finished = (*victim)->write(job_at(index + 1, 1)).has_value();
    }
    ASSERT_NO_FATAL_FAILURE(open());
    const std::uint64_t found = store->meta()->applied.index.value();
    ASSERT_TRUE(found == index || found == index + 1) << found;
    ASSERT_TRUE(!finished || found == index + 1);
    saw_old |= found == index;
    index = found;
    ASSERT_NO_FATAL_FAILURE(expect_opens_at(index));
    if (finished) break;
    ASSERT_LT(at, 100U);
  }
  EXPECT_TRUE(saw_old);
}

// LMDB would write over the commit that counts if a second one followed that does not.
TEST_F(CheckpointCrash, WithoutRoomForItsNameACheckpointIsWrittenLaterAndTheOneBeforeStays) {
  ASSERT_NO_FATAL_FAILURE(write(1));
  close();
  StoppingDisk full(*disk, ErrorCode::kDiskFull);
  auto victim = CheckpointStore::open(full, options);
  ASSERT_TRUE(victim.has_value());
  full.stop_at(full.operations() + kReserving);
  const CheckpointJob job = job_at(2, 1);
  for (int attempt = 0; attempt < 5; ++attempt) {
    const Status written = (*victim)->write(job);
    ASSERT_FALSE(written.has_value());
    EXPECT_EQ(written.error().code, ErrorCode::kDiskFull) << written.error().message();
    // As a start after a kill would find it.
    const std::string copy = directory.file("copy");
    std::filesystem::create_directory(copy);
    for (const char* name : {"CURRENT", "checkpoint-1"}) {
      std::filesystem::copy(directory.file(name), copy + "/" + name,
                            std::filesystem::copy_options::recursive);
    }
    const auto copied = open_posix_disk(copy);
    const auto opened = CheckpointStore::open(**copied, options);
    ASSERT_TRUE(opened.has_value()) << opened.error().message();
    EXPECT_EQ((*opened)->meta(), meta_at(1));
    std::filesystem::remove_all(copy);
  }
  full.stop_at(UINT64_MAX);
  ASSERT_TRUE((*victim)->write(job).has_value());
  victim->reset();
  ASSERT_NO_FATAL_FAILURE(expect_opens_at(2));
}

// As on XFS, or under a quota.
TEST_F(CheckpointCrash, ADiskTooFullToMakeAFilePostponesACheckpointAndEndsNothing) {
  ASSERT_NO_FATAL_FAILURE(write(1));
  close();
  ASSERT_TRUE(disk->remove("CURRENT.new").has_value());  // it was full after the last one already
  StoppingDisk full(*disk, ErrorCode::kDiskFull);
  full.refuse_new_files(true);
  auto victim = CheckpointStore::open(full, options);
  ASSERT_TRUE(victim.has_value()) << victim.error().message();
  EXPECT_EQ((*victim)->hold_room(4096), 0U);
  const CheckpointJob job = job_at(2, 1);
  const Status written = (*victim)->write(job);
  ASSERT_FALSE(written.has_value());
  EXPECT_EQ(written.error().code, ErrorCode::kDiskFull) << written.error().message();
  full.refuse_new_files(false);
  ASSERT_TRUE((*victim)->write(job).has_value());
  victim->reset();
  ASSERT_NO_FATAL_FAILURE(expect_opens_at(2));
}

// A node gives room back for as long as it holds any.
TEST_F(CheckpointCrash, RoomThatWasGivenBackIsNotCountedAsHeld) {
  EXPECT_EQ(store->hold_room(4096), 4096U);
  EXPECT_EQ(store->hold_room(0), 0U);
}

}  // namespace
}  // namespace kvcluster::storage::testing
