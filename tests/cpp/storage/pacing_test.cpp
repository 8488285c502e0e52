// Tests how many pages a paced writer passes to the device at once. The linker's --wrap option
// replaces sync_file_range() with a function that finds those pages by comparing the file.
#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>
#include <numeric>
#include <vector>

#include "storage/checkpoint_fixture.hpp"

namespace kvcluster::storage::testing {
namespace {

struct Device {
  Bytes contents;                     // the pages that have been passed to it
  std::vector<std::size_t> slices{};  // the number of new pages in each call
  std::size_t next = 0;               // no page before this offset has changed since the last call
  int error = 0;

  std::size_t write_back(int descriptor, std::size_t end) {
    struct stat info{};
    EXPECT_EQ(::fstat(descriptor, &info), 0);
    contents.resize((static_cast<std::size_t>(info.st_size) / kPageBytes + 1) * kPageBytes);
    std::size_t pages = 0;
    for (; next < contents.size() && (end == 0 || next < end); next += kPageBytes) {
      Bytes page(kPageBytes, '\0');
      EXPECT_GE(::pread(descriptor, page.data(), kPageBytes, static_cast<off_t>(next)), 0);
      if (contents.compare(next, kPageBytes, page) != 0) ++pages;
      contents.replace(next, kPageBytes, page);
    }
    if (end == 0) next = 0;
    return pages;
  }
};
Device device;

class PacingTest : public CheckpointTest {
 protected:
  static constexpr int kKeysPerPage = 7;
  static constexpr int kPages = 4000;
  const std::size_t slice_pages = kWritebackBytes / kPageBytes;

  void TearDown() override { device = {}; }

  void change_pages(int step) {
    const Bytes value(kPageBytes / 8, static_cast<char>('a' + index));
    for (int i = 0; i < kPages * kKeysPerPage; i += step) put(std::to_string(100'000 + i), value);
  }
  // Leaves free pages all over the file, which the next checkpoint reuses.
  void fragment() {
    for (const int step : {1, 50 * kKeysPerPage}) {
      change_pages(step);
      checkpoint(meta_at(++index));
    }
    disk->paces_checkpoints = true;
    device = {.contents = read_pages()};
  }
  Status write() {
    return store->write({table->freeze(), meta_at(++index), table->environment_number()});
  }
  static std::size_t written_pages() {
    return std::reduce(device.slices.begin(), device.slices.end());
  }

  std::uint64_t index = 0;
};

TEST_F(PacingTest, ScatteredPagesAreWrittenInSmallSlicesWithoutSweepingTheFile) {
  fragment();
  constexpr std::size_t kChangedPages = kPages / 100;
  change_pages(100 * kKeysPerPage);
  ASSERT_TRUE(write().has_value());
  EXPECT_GE(written_pages(), kChangedPages - 1);
  EXPECT_LE(std::ranges::max(device.slices), kChangedPages / 3);
  EXPECT_LE(device.slices.size(), kChangedPages + 2);
}

TEST_F(PacingTest, LargeChangesAreWrittenInSlices) {
  fragment();
  change_pages(kKeysPerPage);
  for (const char* key : {"first", "second"}) put(key, Bytes(2000 * kPageBytes, 'v'));
  ASSERT_TRUE(write().has_value());
  EXPECT_GE(written_pages(), kPages + 4000);
  EXPECT_LE(std::ranges::max(device.slices), 2 * slice_pages);
}

TEST_F(PacingTest, DeletionsAreWrittenInSlices) {
  fragment();
  for (int page = 0; page < kPages; ++page) erase(std::to_string(100'000 + page * kKeysPerPage));
  ASSERT_TRUE(write().has_value());
  EXPECT_GE(written_pages(), kPages - 1);
  EXPECT_LE(std::ranges::max(device.slices), 2 * slice_pages);
}

TEST_F(PacingTest, UnpacedCheckpointWritesWholePortions) {
  fragment();
  disk->paces_checkpoints = false;
  change_pages(kKeysPerPage);
  ASSERT_TRUE(write().has_value());
  EXPECT_GT(std::ranges::min(device.slices), 10 * slice_pages);
}

TEST_F(PacingTest, SequentialFileIsWrittenInSlices) {
  const auto file = disk->open("dump", OpenMode::kCreateNew).value();
  const Bytes chunk(kWritebackBytes * 5 / 2, 'v');
  ASSERT_TRUE(file->write_paced(0, chunk).has_value());
  ASSERT_TRUE(file->write_paced(chunk.size(), chunk).has_value());
  EXPECT_EQ(device.slices, std::vector<std::size_t>(5, slice_pages));
  EXPECT_EQ(read_file(*disk, "dump", SIZE_MAX).value(), chunk + chunk);
}

TEST_F(PacingTest, MissingSystemCallIsIgnoredButFailedWriteIsNot) {
  fragment();
  const auto file = disk->open("dump", OpenMode::kCreateNew).value();
  for (const int error : {ENOSYS, EPERM, EIO}) {
    device.error = error;
    EXPECT_EQ(file->write_paced(0, Bytes(kWritebackBytes, 'v')).has_value(), error != EIO);
    change_pages(100 * kKeysPerPage);
    ASSERT_EQ(write().has_value(), error != EIO);
    if (error != EIO) {
      ASSERT_TRUE(table->checkpoint_done().has_value());
    }
  }
}

}  // namespace

// NOLINTNEXTLINE(bugprone-reserved-identifier,readability-identifier-naming): the linker's name
extern "C" int __wrap_sync_file_range(int descriptor, off_t /*from*/, off_t end, unsigned int) {
  errno = device.error;
  if (device.error != 0) return -1;
  device.slices.push_back(device.write_back(descriptor, static_cast<std::size_t>(end)));
  return 0;
}

}  // namespace kvcluster::storage::testing
