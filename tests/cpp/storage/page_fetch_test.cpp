#include "storage/page_fetch.hpp"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include <chrono>
#include <thread>

#include "base/random.hpp"
#include "storage/checkpoint_fixture.hpp"

namespace kvcluster::storage::testing {
namespace {

// Times that this thread has waited for a page from the disk.
long waits_for_the_disk() {
  rusage usage{};
  ::getrusage(RUSAGE_THREAD, &usage);
  return usage.ru_majflt;
}

class PageFetchTest : public CheckpointTest {
 protected:
  static constexpr int kRecords = 20'000;
  static Bytes key(int number) { return fmt::format("key{:05}", number); }
  static Bytes value(int number) { return Bytes(number % 1000 == 0 ? 100'000 : 700, 'v'); }

  // The file leaves the cache, unless it lives there, as in tmpfs.
  void SetUp() override {
    CheckpointTest::SetUp();
    for (int i = 0; i < kRecords; ++i) put(key(i), value(i));
    checkpoint(meta_at(1));
    open();
    const int file = ::open(directory.file(kPages).c_str(), O_RDONLY | O_CLOEXEC);
    ASSERT_EQ(::posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED), 0);
    ::close(file);
    static_cast<void>(fetch({key(0)}, 1));  // LMDB itself finds where the tree begins
  }
  [[nodiscard]] bool fetch(const std::vector<Bytes>& keys, std::size_t records) const {
    const std::vector<BytesView> views(keys.begin(), keys.end());
    return table->fetch(kv::Space::kData, views, records);
  }
  void fetch_all(const std::vector<Bytes>& keys, std::size_t records) const {
    const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(30);
    while (!fetch(keys, records)) {
      ASSERT_LT(std::chrono::steady_clock::now(), end);
      std::this_thread::yield();
    }
  }
};

TEST_F(PageFetchTest, WhatWasFetchedIsReadWithoutAWait) {
  std::vector<Bytes> keys = {"a", "key07000", "key19999", "z"};
  for (int i = 1; i < kRecords; i += 331) keys.push_back(key(i));
  const auto read_all = [&] {
    fetch_all(keys, 1);
    for (const Bytes& each : keys) {
      EXPECT_EQ(table->get(kv::Space::kData, each).has_value(), each.starts_with("key"));
    }
  };
  const long before = waits_for_the_disk();
  read_all();
  // A few may be this program's own code; without the fetch there are some ninety.
  EXPECT_LT(waits_for_the_disk() - before, 5);
}

TEST_F(PageFetchTest, SoAreTheRecordsBehindAKey) {
  const long before = waits_for_the_disk();
  fetch_all({key(4950)}, 200);
  for (int i = 5149; i >= 4950; --i) EXPECT_EQ(get(key(i)), value(i));
  EXPECT_LT(waits_for_the_disk() - before, 5);
}

TEST_F(PageFetchTest, AnEmptyTreeIsAtHand) {
  const BytesView any = "any";
  EXPECT_TRUE(table->fetch(kv::Space::kSession, {&any, 1}, 10));
}

// Between two pages that end the process when they are read.
TEST(PageFetch, StaysInsideOfTheFileHoweverDamagedThatIs) {
  const auto page_bytes = static_cast<std::size_t>(::getpagesize());
  constexpr std::size_t kPagesOfTheFile = 4;
  const std::size_t bytes = kPagesOfTheFile * page_bytes;
  void* const map =
      ::mmap(nullptr, bytes + 2 * page_bytes, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  ASSERT_NE(map, MAP_FAILED);
  char* const file = static_cast<char*>(map) + page_bytes;
  ASSERT_EQ(::mprotect(file, bytes, PROT_READ | PROT_WRITE), 0);
  for (std::uint64_t seed = 0; seed < 1000; ++seed) {
    Random random(seed);
    // Zeros make children that are in the file, and so rings.
    for (std::size_t at = 0; at < bytes; ++at) {
      file[at] = static_cast<char>(random.below(10) < seed % 10 ? 0 : random.next());
    }
    PageFetch pages({file, bytes}, page_bytes);
    pages.add(random.below(kPagesOfTheFile + 1), "key", 65);
    EXPECT_TRUE(pages.is_at_hand()) << "seed " << seed;
  }
  ::munmap(map, bytes + 2 * page_bytes);
}

}  // namespace
}  // namespace kvcluster::storage::testing
