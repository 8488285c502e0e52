// Tests transactions that modify more pages than they may keep in memory.
#include <string>

#include "base/random.hpp"
#include "storage/checkpoint/page_check.hpp"
#include "storage/checkpoint_fixture.hpp"

namespace kvcluster::storage::testing {
namespace {

class CheckpointMemoryTest : public CheckpointTest {
 protected:
  static constexpr int kKeys = 3000;
  const std::uint64_t limit_bytes = 64 * kPageBytes;

  static Bytes key_of(int number) { return std::to_string(10'000 + number); }

  void fill() {
    for (int i = 0; i < kKeys; ++i) put(key_of(i), Bytes(kPageBytes / 8, 'v'));
    checkpoint(meta_at(1));
  }

  // Returns an uncommitted transaction that has modified every leaf and added large records.
  WriteTransaction modify_all_pages() {
    auto transaction = WriteTransaction::begin(*store->environment()).value();
    transaction.limit_memory(limit_bytes);
    for (int i = 0; i < kKeys; i += 3)
      EXPECT_TRUE(transaction.erase(kv::Space::kData, key_of(i)).has_value());
    const Bytes large(20 * kPageBytes, 'v');
    for (int i = 0; i < 10; ++i)
      EXPECT_TRUE(transaction.put(kv::Space::kPage, key_of(i), large).has_value());
    return transaction;
  }
};

TEST_F(CheckpointMemoryTest, PagesAboveLimitAreWrittenBeforeCommit) {
  fill();
  const std::size_t filled_bytes = read_pages().size();
  WriteTransaction transaction = modify_all_pages();
  Bytes before = read_pages();
  ASSERT_TRUE(transaction.commit().has_value());
  const Bytes after = read_pages();
  ASSERT_GT(after.size(), filled_bytes + 5 * limit_bytes);
  before.resize(after.size());
  std::size_t held_bytes = 0;
  for (std::size_t offset = 0; offset < after.size(); offset += kPageBytes) {
    if (before.compare(offset, kPageBytes, after, offset, kPageBytes) != 0)
      held_bytes += kPageBytes;
  }
  EXPECT_LE(held_bytes, limit_bytes);
}

TEST_F(CheckpointMemoryTest, ScatteredChangesAreWrittenInPortionsButDenseOnesAreNot) {
  constexpr std::size_t kDataBytes = 16U << 20U;
  const auto keys = static_cast<int>(kDataBytes / (kPageBytes / 8));
  for (int i = 0; i < keys; ++i) put(key_of(i), Bytes(kPageBytes / 8, 'v'));
  checkpoint(meta_at(1));
  const std::size_t filled_bytes = read_pages().size();
  auto transaction = WriteTransaction::begin(*store->environment()).value();
  for (int i = 0; i < 20'000; ++i) ASSERT_TRUE(transaction.put(kv::Space::kPage, key_of(i), "v"));
  EXPECT_EQ(read_pages().size(), filled_bytes);
  for (int i = 0; i < keys; i += 7) ASSERT_TRUE(transaction.erase(kv::Space::kData, key_of(i)));
  EXPECT_GT(read_pages().size(), filled_bytes + kDataBytes / 2);
}

TEST_F(CheckpointMemoryTest, CrashBeforeCommitLeavesPreviousCheckpoint) {
  for (int i = 0; i < 3; ++i) fill();  // leaves free pages to be reused
  const Contents expected = contents_of(*table);
  Bytes at_crash;
  {
    const WriteTransaction transaction = modify_all_pages();
    EXPECT_EQ(contents_of(*table), expected);
    at_crash = read_pages();
  }
  close();
  write_pages(at_crash);
  ASSERT_NO_FATAL_FAILURE(open());
  EXPECT_EQ(contents_of(*table), expected);
}

TEST_F(CheckpointMemoryTest, LimitDoesNotChangeResult) {
  Random random(1);
  for (std::uint64_t index = 1; index <= 60; ++index) {
    SCOPED_TRACE(index);
    if (index % 25 == 0) table->clear();
    const std::uint64_t erase_percent = random.below(100);
    for (std::uint64_t i = random.below(2000); i > 0; --i) {
      const Bytes key = std::to_string(random.below(kKeys)) + Bytes(200, 'k');
      put(key, Bytes(random.below(random.chance(1, 20) ? 20'000 : 500), 'v'));
      if (random.chance(erase_percent, 100)) erase(key);
    }
    const Contents expected = contents_of(*table);
    const Status written = store->write({.frozen = table->freeze(),
                                         .meta = meta_at(index),
                                         .environment = 1,
                                         .max_dirty_bytes = random.below(limit_bytes)});
    ASSERT_TRUE(written.has_value()) << written.error().message();
    ASSERT_TRUE(table->checkpoint_done().has_value());
    ASSERT_EQ(contents_of(*table), expected);
    const auto check = check_pages(*disk, kDataPath);
    ASSERT_TRUE(check.has_value()) << check.error().message();
  }
}

}  // namespace
}  // namespace kvcluster::storage::testing
