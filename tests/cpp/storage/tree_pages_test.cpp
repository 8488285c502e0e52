// Tests the requests for pages on real LMDB files that were evicted from the page cache.
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/resource.h>

#include <bit>
#include <chrono>
#include <cstring>
#include <thread>
#include <tuple>
#include <vector>

#include "base/random.hpp"
#include "storage/checkpoint/page_format.hpp"
#include "storage/checkpoint_fixture.hpp"

namespace kvcluster::storage::testing {
namespace {

// The parameter is LMDB's page size.
class TreePagesTest : public ::testing::TestWithParam<std::size_t> {
 protected:
  static constexpr kv::Space kSpace = kv::Space::kData;
  // The kernel may evict a page between a request and its use.
  static constexpr int kStrayFaults = 3;

  // LMDB takes the page size from the meta pages, if they exist.
  void SetUp() override {
    std::filesystem::create_directory(directory.file(Environment::name_of(1)));
    descriptor = ::open(directory.file(kDataPath).c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    for (const std::size_t page : {0UL, 1UL}) {
      const std::size_t meta = page * GetParam() + lmdb::kPageHeaderBytes;
      overwrite(page * GetParam(), lmdb::PageHeader{.page = page});
      overwrite(page * GetParam() + 10, lmdb::kMeta);
      overwrite(meta, std::array{lmdb::kMagic, lmdb::kVersion});
      overwrite(meta + 24, lmdb::Database{.pad = static_cast<std::uint32_t>(GetParam()),
                                          .flags = lmdb::kIntegerKeys});
      overwrite(meta + 72, lmdb::Database{});
      overwrite(meta + 120, std::uint64_t{1});
    }
    ASSERT_EQ(::ftruncate(descriptor, static_cast<off_t>(2 * GetParam())), 0);
    environment = Environment::open(*disk, 1, OpenMode::kCreateNew).value();
  }
  void TearDown() override { ::close(descriptor); }

  void overwrite(std::size_t offset, const auto& value) const {
    ASSERT_GT(::pwrite(descriptor, &value, sizeof(value), static_cast<off_t>(offset)), 0);
  }
  // Long keys make the tree deep.
  static Bytes key_of(std::size_t number) {
    return std::to_string(10'000 + number) + Bytes(60, 'k');
  }
  static std::size_t inline_bytes() { return GetParam() / 4; }

  // Writes the keys out of order, so that key order is not file order. The sizes alternate.
  void fill(std::size_t keys, const std::vector<std::size_t>& sizes) {
    auto transaction = WriteTransaction::begin(*environment).value();
    for (std::size_t i = 0; i < keys; ++i) {
      const std::size_t number = i * 7919 % keys;
      ASSERT_TRUE(
          transaction.put(kSpace, key_of(number), Bytes(sizes[number % sizes.size()], 'v')));
    }
    commit(transaction);
    values.clear();
    for (std::size_t i = 0; i < keys; ++i) values.push_back(view->get(kSpace, key_of(i)).value());
    evict();
  }
  void commit(WriteTransaction& transaction) {
    ASSERT_TRUE(transaction.commit());
    view = std::make_unique<ReadTransaction>(ReadTransaction::begin(environment).value());
    ASSERT_EQ(view->usage().write_overhead_bytes, GetParam());
  }
  // The kernel keeps mapped pages, so they are unmapped first.
  void evict() const {
    std::ifstream maps("/proc/self/maps");
    for (std::string line; std::getline(maps, line);) {
      if (!line.ends_with(directory.file(kDataPath))) continue;
      void* const map = std::bit_cast<void*>(std::stoull(line, nullptr, 16));
      ASSERT_EQ(::madvise(map, view->usage().file_bytes, MADV_DONTNEED), 0);
    }
    ASSERT_EQ(::posix_fadvise(descriptor, 0, 0, POSIX_FADV_DONTNEED), 0);
  }

  static bool is_resident(BytesView value) {
    const auto unit = static_cast<std::uintptr_t>(::getpagesize());
    const std::uintptr_t page = std::bit_cast<std::uintptr_t>(&value.back()) / unit * unit;
    unsigned char flags = 0;
    return ::mincore(std::bit_cast<void*>(page), 1, &flags) == 0 && (flags & 1U) != 0;
  }
  static bool eventually(const auto& condition) {
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(60);
    while (!condition()) {
      if (std::chrono::steady_clock::now() > deadline) return false;
      std::this_thread::yield();  // the kernel does not signal the end of a read
    }
    return true;
  }
  bool become_resident(std::size_t first, std::size_t count) const {
    return std::ranges::all_of(std::span(values).subspan(first, count), [](BytesView value) {
      return eventually([&] { return is_resident(value); });
    });
  }
  static int waits_for_disk(const auto& action) {
    rusage before{};
    rusage after{};
    ::getrusage(RUSAGE_THREAD, &before);
    action();
    ::getrusage(RUSAGE_THREAD, &after);
    return after.ru_majflt > before.ru_majflt ? 1 : 0;
  }
  void await(BytesView key) const {
    ASSERT_TRUE(eventually([&] { return view->request(kSpace, key); }));
  }

  TemporaryDirectory directory{"/var/tmp"};  // /tmp may be in memory
  std::unique_ptr<Disk> disk = open_posix_disk(directory.path()).value();
  int descriptor = -1;
  std::shared_ptr<Environment> environment;
  std::unique_ptr<ReadTransaction> view;
  std::vector<BytesView> values;
};

TEST_P(TreePagesTest, RequestedSearchDoesNotWait) {
  fill(600, {inline_bytes(), inline_bytes(), 2 * GetParam()});
  // The predecessor of an erased key may be on the previous leaf.
  auto transaction = WriteTransaction::begin(*environment).value();
  for (std::size_t i = 0; i < 600; i += 4) ASSERT_TRUE(transaction.erase(kSpace, key_of(i)));
  commit(transaction);
  std::vector<Bytes> keys{"", "0", "z"};
  for (std::size_t i = 0; i < 120; ++i) keys.push_back(key_of(i) + (i % 2 == 0 ? "" : "+"));
  int waits = 0;
  std::size_t cold = 0;
  for (const Bytes& key : keys) {
    ASSERT_TRUE(view->renew());  // forgets the pages that were just seen
    evict();
    waits += waits_for_disk([&] {
      if (!view->request(kSpace, key)) ++cold;
      await(key);
      ReadCursor(*view, kSpace).seek(key);
    });
  }
  EXPECT_GT(cold, keys.size() / 2);
  EXPECT_LE(waits, kStrayFaults);
  EXPECT_TRUE(view->request(kv::Space::kPage, "in an empty tree"));
}

TEST_P(TreePagesTest, EvictionOfRecentlySeenPageIsNoticed) {
  fill(600, {inline_bytes()});
  await(key_of(300));
  EXPECT_TRUE(eventually([&] {
    evict();
    return !view->request(kSpace, key_of(300));
  }));
}

TEST_P(TreePagesTest, LargeValueIsRequestedEntirelyAfterEachEviction) {
  fill(3, {2U << 20U, 2U << 20U, 10});
  for (int i = 0; i < 2; ++i) {
    // Earlier requests may still be loading pages, so one eviction may not be enough.
    ASSERT_TRUE(eventually([&] {
      evict();
      await(key_of(2));  // loads the leaf, so that only the value is missing
      return !view->request(kSpace, key_of(0));
    }));
    await(key_of(0));
    for (std::size_t end = 1; end < values[0].size(); end += 100'000)
      EXPECT_TRUE(is_resident(values[0].substr(0, end)));
    EXPECT_FALSE(is_resident(values[1].substr(0, 1U << 20U)));
  }
}

TEST_P(TreePagesTest, RequestedScanDoesNotWait) {
  fill(600, {inline_bytes(), inline_bytes(), 10, 2 * GetParam()});
  ReadCursor cursor(*view, kSpace);
  int waits = 0;
  for (cursor.seek({}); cursor.valid();) {
    waits += waits_for_disk([&] {
      EXPECT_TRUE(eventually([&] { return cursor.request_next(); }));
      cursor.next();
    });
  }
  EXPECT_LE(waits, kStrayFaults);
}

TEST_P(TreePagesTest, RequestOfLongScanCoversManyLeaves) {
  fill(1000, {inline_bytes()});
  for (std::size_t i = 0; i < 1000; i += i < 400 ? 1 : 40) await(key_of(i));  // and all branches
  ReadCursor cursor(*view, kSpace);
  std::size_t position = 0;
  for (cursor.seek({}); position < 600 && cursor.request_next(); cursor.next()) ++position;
  ASSERT_LT(position, 600U);
  EXPECT_TRUE(become_resident(position, position / 2));
}

TEST_P(TreePagesTest, LongScanReadsAheadEvenWithSeveralCursors) {
  for (const std::size_t bytes : {inline_bytes(), GetParam()}) {
    fill(800, {bytes});
    for (std::size_t first = 0; first < 700; first += 10) {
      ReadCursor cursor(*view, kSpace);
      cursor.seek(key_of(first));
      for (int i = 0; i < 10; ++i) cursor.next();
      // An unread branch page would hide the pages below it.
      std::ignore = view->get(kSpace, key_of(first + 100));
    }
    EXPECT_TRUE(become_resident(701, 15)) << bytes;
  }
}

TEST_P(TreePagesTest, ShortScanReadsLittle) {
  fill(600, {GetParam()});
  const auto before = std::ranges::count_if(values, is_resident);
  ReadCursor cursor(*view, kSpace);
  cursor.seek(key_of(100));
  for (int i = 0; i < 3; ++i) cursor.next();
  const auto records_per_page = std::max(1, ::getpagesize() / static_cast<int>(GetParam()));
  EXPECT_LE(std::ranges::count_if(values, is_resident) - before, 10 * records_per_page);
}

TEST_P(TreePagesTest, RecordsOfMemtableEntriesAreReadAhead) {
  fill(600, {inline_bytes(), 2 * GetParam()});
  const auto table = LayeredTable::open(environment).value();
  for (std::size_t i = 0; i < 600; ++i) table->put(kSpace, key_of(i), "new");
  const auto changes = table->freeze();
  evict();
  EntryReadAhead read_ahead(*view, *changes, kSpace);
  std::size_t resident = 0;
  for (const BytesView value : values) {
    read_ahead.advance();
    if (is_resident(value)) ++resident;
  }
  EXPECT_GE(resident, 400U);  // the kernel may evict a batch
}

TEST_P(TreePagesTest, FileClosesWithPendingRequests) {
  fill(8, {1U << 20U});
  await(key_of(0));
  for (std::size_t i = 1; i < 8; ++i) std::ignore = view->request(kSpace, key_of(i));
  view.reset();
  EXPECT_EQ(environment.use_count(), 1);
  environment.reset();
}

TEST_P(TreePagesTest, DamagedPagesCountAsPresent) {
  fill(400, {inline_bytes(), inline_bytes(), inline_bytes(), GetParam()});
  // LMDB itself could crash, so the cursors are positioned before the damage.
  std::vector<ReadCursor> cursors;
  for (std::size_t i = 0; i < 2000; ++i)
    cursors.emplace_back(*view, kSpace).seek(key_of(i * 7 % 400));
  const std::size_t pages = view->usage().file_bytes / GetParam();
  Random random(1);
  for (ReadCursor& cursor : cursors) {
    for (int i = 0; i < 8; ++i) {
      const std::size_t page = 2 + random.below(pages - 2);
      const std::size_t offset = random.below(random.chance(1, 8) ? 16 : GetParam() / 2) * 2;
      overwrite(page * GetParam() + offset,
                static_cast<std::uint16_t>(random.below(random.chance(1, 2) ? pages + 9 : 65'536)));
    }
    ASSERT_TRUE(eventually([&] { return cursor.request_next(); }));
    ASSERT_NO_FATAL_FAILURE(await(key_of(random.below(400)) + "+"));
  }
}

INSTANTIATE_TEST_SUITE_P(PageSizes, TreePagesTest, ::testing::Values(4096, 16'384));

}  // namespace
}  // namespace kvcluster::storage::testing
