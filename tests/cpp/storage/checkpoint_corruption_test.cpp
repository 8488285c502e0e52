// Tests that corrupt checkpoint data is never served. Corruption must either be detected before
// LMDB follows a pointer or have no effect on the records.
#include <gmock/gmock.h>

#include <filesystem>
#include <fstream>
#include <tuple>

#include "base/random.hpp"
#include "storage/checkpoint/page_check.hpp"
#include "storage/checkpoint/page_format.hpp"
#include "storage/checkpoint/record_checksum.hpp"
#include "storage/checkpoint_fixture.hpp"
#include "storage/snapshot/snapshot_reader.hpp"
#include "storage/stopping_disk.hpp"
#include "testing/disk/memory_disk.hpp"

namespace kvcluster::storage::testing {
namespace {

using ::testing::HasSubstr;

class CheckpointCorruptionTest : public CheckpointTest {
 protected:
  // Writes several checkpoints with a few hundred records across all spaces. Some records are large
  // and some are erased, so the tree has several levels, overflow pages and a free list.
  void fill(int checkpoints = 4) {
    Random random(7);
    for (int number = 1; number <= checkpoints; ++number) {
      for (int i = 0; i < 100; ++i) {
        const std::string key = "key" + std::to_string(random.below(900));
        const auto space = static_cast<kv::Space>(random.below(kv::kSpaceCount));
        const std::size_t size = random.chance(1, 12) ? random.below(20000) : random.below(90);
        table->put(space, key + std::string(random.below(60), 'k'), Bytes(size, 'v'));
        if (random.chance(1, 3)) table->erase(kv::Space::kData, "key" + std::to_string(i));
      }
      checkpoint(meta_at(static_cast<std::uint64_t>(number)));
    }
    for (std::size_t i = 0; i < kv::kSpaceCount; ++i) {
      expected.push_back(contents_of(*table, static_cast<kv::Space>(i)));
    }
    meta = *store->meta();
    close();
  }

  // Runs check_pages() on `bytes`. Falls back to opening the file with LMDB if check_pages() does
  // not recognize the header.
  [[nodiscard]] Result<PageCheck> check_image(const Bytes& bytes) const {
    MemoryDisk memory;
    EXPECT_TRUE(memory.make_directory("checkpoint-1").has_value());
    auto file = memory.open(kDataPath, OpenMode::kCreateNew);
    EXPECT_TRUE(file.has_value() && (*file)->write_at(0, bytes).has_value());
    auto check = check_pages(memory, kDataPath);
    if (!check || !check->skipped) return check;
    write_pages(bytes);
    const auto opened = CheckpointStore::open(*disk);
    return opened ? check : std::unexpected(opened.error());
  }

  // Expects the store to open and contain exactly the records written by fill().
  void expect_intact() {
    ASSERT_NO_FATAL_FAILURE(open());
    EXPECT_EQ(store->meta(), meta);
    for (std::size_t i = 0; i < kv::kSpaceCount; ++i) {
      EXPECT_EQ(contents_of(*table, static_cast<kv::Space>(i)), expected[i]);
    }
    close();
  }

  std::vector<Contents> expected;
  std::optional<CheckpointMeta> meta;
};

TEST_F(CheckpointCorruptionTest, IntactCheckpointPasses) {
  fill();
  const auto check = check_pages(*disk, kDataPath);
  ASSERT_TRUE(check.has_value()) << check.error().message();
  std::size_t records = 1;  // the meta record
  for (const Contents& space : expected) records += space.size();
  EXPECT_EQ(check->records, records);
  EXPECT_GT(check->pages, 10U);
  expect_intact();
}

TEST_F(CheckpointCorruptionTest, CheckReadsFileAboutOnceWithAnyMemory) {
  fill(30);
  const std::uint64_t records = check_pages(*disk, kDataPath).value().records;
  for (const std::size_t queue_bytes : {std::size_t{0}, 3 * kPageBytes, kPageQueueBytes}) {
    const auto check = check_pages(*disk, kDataPath, CheckScope::kAll, queue_bytes);
    ASSERT_TRUE(check.has_value()) << check.error().message();
    EXPECT_EQ(check->records, records);
    EXPECT_LT(check->pages * kPageBytes, read_pages().size() * 6 / 5);
  }
}

TEST_F(CheckpointCorruptionTest, EmptyCheckpointPasses) {
  close();
  EXPECT_TRUE(check_pages(*disk, kDataPath).has_value());
}

// Normal LMDB activity must never be reported as corruption.
TEST_F(CheckpointCorruptionTest, NoFalsePositivesUnderRandomWorkload) {
  Random random(11);
  std::optional<ReadTransaction> reader;  // pins pages, like an outgoing snapshot
  for (std::uint64_t number = 1; number <= 80; ++number) {
    if (number % 7 == 0) reader = std::move(*ReadTransaction::begin(store->environment()));
    if (number % 13 == 0) reader.reset();
    if (number % 40 == 0) table->clear();
    const bool erases = random.chance(1, 3);
    for (std::uint64_t i = random.below(300); i > 0; --i) {
      const auto space = static_cast<kv::Space>(random.below(kv::kSpaceCount));
      const std::string key = std::to_string(random.below(2000)) + Bytes(random.below(400), 'k');
      const std::size_t size = random.chance(1, 20) ? random.below(40000) : random.below(200);
      table->put(space, key, Bytes(size, 'v'));
      if (erases) table->erase(space, std::to_string(random.below(2000)));
    }
    if (erases) {
      std::vector<Bytes> keys;
      table->scan(kv::Space::kData, {}, [&](BytesView key, BytesView) {
        if (random.chance(2, 3)) keys.emplace_back(key);
        return true;
      });
      for (const Bytes& key : keys) table->erase(kv::Space::kData, key);
    }
    checkpoint(meta_at(number));
    const auto check = check_pages(*disk, kDataPath);
    ASSERT_TRUE(check.has_value()) << "checkpoint " << number << ": " << check.error().message();
  }
}

// LMDB allocates the free list's own pages from the free list. This shrinks the list, so it can
// occupy more pages than it needs.
TEST_F(CheckpointCorruptionTest, OversizedFreeListPasses) {
  constexpr int kRecords = 20'000;
  for (int i = 0; i < kRecords; ++i) put("key" + std::to_string(i), Bytes(3000, 'v'));
  checkpoint(meta_at(1));
  for (int i = 0; i < kRecords; ++i) erase("key" + std::to_string(i));
  checkpoint(meta_at(2));
  for (std::uint64_t number = 3; number < 300; ++number) {
    put("k", std::to_string(number));
    checkpoint(meta_at(number));
    const auto check = check_pages(*disk, kDataPath);
    ASSERT_TRUE(check.has_value()) << "checkpoint " << number << ": " << check.error().message();
  }
}

TEST_F(CheckpointCorruptionTest, BitFlipIsDetectedOrHarmless) {
  fill();
  const Bytes original = read_pages();
  ASSERT_EQ(original.size() % kPageBytes, 0U);
  Random random(3);
  std::size_t detected = 0;
  std::size_t harmless = 0;
  for (std::size_t page = 0; page < original.size() / kPageBytes; ++page) {
    std::vector<std::size_t> offsets;
    offsets.reserve(44);
    for (std::size_t offset = 0; offset < 28; ++offset)
      offsets.push_back(offset);  // the header and first pointers
    for (int i = 0; i < 16; ++i) offsets.push_back(random.below(kPageBytes));
    for (const std::size_t offset : offsets) {
      SCOPED_TRACE("page " + std::to_string(page) + ", byte " + std::to_string(offset));
      Bytes corrupt = original;
      const std::size_t file_offset = page * kPageBytes + offset;
      corrupt[file_offset] = static_cast<char>(corrupt[file_offset] ^ (1 << random.below(8)));
      const auto check = check_image(corrupt);
      if (!check) {
        ++detected;
        ASSERT_EQ(check.error().code, ErrorCode::kCorruption) << check.error().message();
        ASSERT_THAT(check.error().context,
                    HasSubstr(page == 0 ? kDataPath : "checkpoint-1/data.mdb, offset "));
        continue;
      }
      ++harmless;
      // The flip hit the older meta page, a free page or unused space within a page.
      if (harmless % 40 != 0) continue;
      write_pages(corrupt);
      ASSERT_NO_FATAL_FAILURE(expect_intact());
    }
  }
  EXPECT_GT(detected, 500U);
  RecordProperty("detected", static_cast<int>(detected));
  RecordProperty("harmless", static_cast<int>(harmless));
}

TEST_F(CheckpointCorruptionTest, MetaPageBitFlipIsDetectedOrHarmless) {
  fill();
  const Bytes original = read_pages();
  for (std::size_t page = 0; page < 2; ++page) {
    for (std::size_t offset = 0; offset < lmdb::Meta::kBytes; ++offset) {
      for (auto bit = static_cast<unsigned>(offset % 3); bit < 8; bit += 3) {
        SCOPED_TRACE("page " + std::to_string(page) + ", byte " + std::to_string(offset));
        Bytes corrupt = original;
        const std::size_t file_offset = page * kPageBytes + offset;
        corrupt[file_offset] = static_cast<char>(corrupt[file_offset] ^ (1 << bit));
        if (!check_image(corrupt)) continue;
        write_pages(corrupt);
        if (const auto opened = CheckpointStore::open(*disk); !opened) {
          ASSERT_THAT(opened.error().context, HasSubstr("has lost a commit"));
          continue;
        }
        ASSERT_NO_FATAL_FAILURE(expect_intact());
      }
    }
  }
}

TEST_F(CheckpointCorruptionTest, DetectsMetaPageRollback) {
  checkpoint(meta_at(1));
  const Bytes old_meta_pages = read_pages().substr(0, 2 * kPageBytes);
  checkpoint(meta_at(2));
  close();
  write_pages(old_meta_pages + read_pages().substr(2 * kPageBytes));
  const auto opened = CheckpointStore::open(*disk);
  ASSERT_FALSE(opened.has_value());
  EXPECT_EQ(opened.error().code, ErrorCode::kCorruption);
  EXPECT_THAT(opened.error().context, HasSubstr("has lost a commit"));
}

TEST_F(CheckpointCorruptionTest, DetectsStaleRecordWithValidChecksum) {
  put("key", "old value");
  checkpoint(meta_at(1));
  put("key", "new value");
  checkpoint(meta_at(2));
  close();
  Bytes bytes = read_pages();
  const Bytes stale = bytes.substr(bytes.find("old value"), 9 + kRecordChecksumBytes);
  const auto check = check_image(bytes.replace(bytes.find("new value"), stale.size(), stale));
  ASSERT_FALSE(check.has_value());
  EXPECT_THAT(check.error().context, HasSubstr("do not match their sum"));
}

TEST_F(CheckpointCorruptionTest, SkipsCheckForUnknownDataVersion) {
  fill(1);
  Bytes bytes = read_pages();
  bytes[lmdb::kPageHeaderBytes + sizeof(lmdb::kMagic)] = 99;
  write_pages(bytes);
  EXPECT_TRUE(check_pages(*disk, kDataPath).value().skipped);
  EXPECT_FALSE(CheckpointStore::open(*disk).has_value());
}

TEST_F(CheckpointCorruptionTest, DetectsZeroedOrMisplacedPage) {
  fill();
  const Bytes original = read_pages();
  std::size_t detected = 0;
  for (std::size_t page = 2; page < original.size() / kPageBytes; ++page) {
    Bytes zeroed = original;
    zeroed.replace(page * kPageBytes, kPageBytes, kPageBytes, '\0');
    Bytes moved = original;
    const std::size_t from = page == 2 ? 3 : page - 1;
    moved.replace(page * kPageBytes, kPageBytes, original, from * kPageBytes, kPageBytes);
    const bool zero_passes = check_image(zeroed).has_value();
    // The page is free, or is the unused tail of a large value's overflow pages.
    if (zero_passes) {
      write_pages(zeroed);
      ASSERT_NO_FATAL_FAILURE(expect_intact());
      continue;
    }
    ++detected;
    EXPECT_FALSE(check_image(moved).has_value() && moved != original) << "page " << page;
  }
  EXPECT_GT(detected, 10U);
}

TEST_F(CheckpointCorruptionTest, DetectsTruncatedFile) {
  fill();
  const Bytes original = read_pages();
  for (std::size_t size = 0; size < original.size(); size += 3000) {
    SCOPED_TRACE(size);
    const auto check = check_image(original.substr(0, size));
    if (!check) {
      EXPECT_EQ(check.error().code, ErrorCode::kCorruption);
      continue;
    }
    write_pages(original.substr(0, size));
    ASSERT_NO_FATAL_FAILURE(expect_intact());
  }
}

TEST_F(CheckpointCorruptionTest, RejectsRandomFile) {
  close();
  for (std::uint64_t seed = 0; seed < 500; ++seed) {
    Random random(seed);
    Bytes bytes(kPageBytes * (1 + random.below(6)), '\0');
    for (char& byte : bytes) byte = static_cast<char>(random.below(256));
    EXPECT_FALSE(check_image(bytes).has_value());
  }
}

TEST_F(CheckpointCorruptionTest, KillDuringRecreateLeavesCorruptOrEmptyStore) {
  fill(1);
  Bytes corrupt = read_pages();
  corrupt[16] = '\x7f';  // the magic of a meta page
  for (std::uint64_t step = 0;; ++step) {
    SCOPED_TRACE(step);
    write_pages(corrupt);
    bool finished = false;
    {
      StoppingDisk stopping(*disk);
      stopping.stop_at(step);
      const auto recreated = CheckpointStore::recreate(stopping);
      finished = recreated.has_value();
    }
    if (auto opened = CheckpointStore::open(*disk); opened) {
      EXPECT_FALSE((*opened)->meta().has_value());
    } else {
      EXPECT_EQ(opened.error().code, ErrorCode::kCorruption);
      opened = CheckpointStore::recreate(*disk);
      ASSERT_TRUE(opened.has_value()) << opened.error().message();
      EXPECT_FALSE((*opened)->meta().has_value());
    }
    if (finished) break;
    ASSERT_LT(step, 100U);
    for (const auto& name : std::filesystem::directory_iterator(directory.path())) {
      std::filesystem::remove_all(name.path());
    }
    ASSERT_TRUE(CheckpointStore::create(*disk).has_value());
  }
}

// Corruption that occurs while the store is open is detected on read.
TEST_F(CheckpointCorruptionTest, CorruptRecordIsReportedOnRead) {
  put("a", "one");
  put("b", "the value in question");
  put("c", "three");
  checkpoint(meta_at(1));
  Bytes original = read_pages();
  const std::size_t offset = original.rfind("the value in question");
  ASSERT_NE(offset, Bytes::npos);
  std::fstream file(directory.file(kDataPath), std::ios::in | std::ios::out | std::ios::binary);
  file.seekp(static_cast<std::streamoff>(offset));
  file.put('T');
  file.close();
  EXPECT_EQ(get("a"), "one");
  EXPECT_THAT([&] { std::ignore = get("b"); },
              ::testing::ThrowsMessage<kv::CorruptRecord>(HasSubstr("checkpoint-1/data.mdb")));
  EXPECT_THROW(contents_of(*table), kv::CorruptRecord);

  // A snapshot stream must not continue past the corrupt record.
  const auto reader = SnapshotReader::open(store->environment(), {}).value();
  for (int attempt = 0; attempt < 2; ++attempt) {
    const auto chunk = reader->read(0, SIZE_MAX);
    ASSERT_FALSE(chunk.has_value());
    EXPECT_EQ(chunk.error().code, ErrorCode::kCorruption);
  }
}

TEST(RecordChecksum, CoversSpaceAndKey) {
  Bytes stored = "value";
  const std::uint32_t checksum = record_checksum(0, "key", "value");
  stored.append(reinterpret_cast<const char*>(&checksum), sizeof(checksum));
  EXPECT_EQ(checked_value(0, "key", stored), "value");
  EXPECT_EQ(checked_value(1, "key", stored), std::nullopt);
  EXPECT_EQ(checked_value(0, "kex", stored), std::nullopt);
  EXPECT_EQ(checked_value(0, "ke", stored), std::nullopt);
  EXPECT_EQ(checked_value(0, "key", "abc"), std::nullopt);
}

}  // namespace
}  // namespace kvcluster::storage::testing
