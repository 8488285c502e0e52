#include "storage/checkpoint/checkpoint.hpp"

#include <gmock/gmock.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "storage/checkpoint_fixture.hpp"

namespace kvcluster::storage::testing {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Pair;

using CheckpointStoreTest = CheckpointParamTest;
using CheckpointFilesTest = CheckpointTest;

INSTANTIATE_TEST_SUITE_P(, CheckpointStoreTest, kAllDiskKinds, disk_kind_name);

TEST_P(CheckpointStoreTest, InitiallyEmpty) {
  EXPECT_FALSE(store->meta().has_value());
  EXPECT_TRUE(contents_of(*table).empty());
}

TEST_P(CheckpointStoreTest, RecordsAndMetaSurviveReopen) {
  put("a", "1");
  checkpoint(meta_at(10, 3));
  open();
  EXPECT_EQ(store->meta(), meta_at(10, 3));
  EXPECT_THAT(contents_of(*table), ElementsAre(Pair("a", "1")));
}

TEST_P(CheckpointStoreTest, ReopenDropsUncheckpointedWrites) {
  put("a", "1");
  checkpoint(meta_at(1));
  put("b", "2");
  open();
  EXPECT_THAT(contents_of(*table), ElementsAre(Pair("a", "1")));
}

TEST_F(CheckpointFilesTest, KeysInOrderFillTheirPages) {
  constexpr std::size_t kKeysPerCheckpoint = 300;
  const Bytes value(kPageBytes * 3 / 10, 'v');  // three to a page
  Contents expected;
  for (std::uint64_t index = 1; index <= 3; ++index) {
    for (std::size_t i = 0; i < kKeysPerCheckpoint; ++i) {
      const Bytes key = std::to_string(index * 1000 + i);
      put(key, expected[key] = value);
    }
    checkpoint(meta_at(index));
  }
  EXPECT_LT(table->usage().used_bytes / kPageBytes, expected.size() / 3 + 10);
  // These keys are before, at and after the last key, which the same checkpoint deletes.
  for (const char* key : {"0", "2000", "2000+", "3298", "3298+", "4"})
    put(key, expected[key] = "x");
  erase("3299");
  expected.erase("3299");
  checkpoint(meta_at(4));
  open();
  EXPECT_EQ(contents_of(*table), expected);
}

// LMDB maps the lock file. On a full disk, the first write to a hole would raise SIGBUS.
TEST_F(CheckpointFilesTest, LockFileIsNotSparse) {
  struct stat lock{};
  ASSERT_EQ(::stat(directory.file("checkpoint-1/lock.mdb").c_str(), &lock), 0);
  constexpr long kBlockBytes = 512;  // stat(2)
  EXPECT_GE(lock.st_blocks * kBlockBytes, lock.st_size);
}

TEST_P(CheckpointStoreTest, IgnoresJobForOtherEnvironment) {
  put("a", "1");
  CheckpointJob job{table->freeze(), meta_at(1), table->environment_number() + 1};
  ASSERT_TRUE(store->write(job).has_value());
  EXPECT_FALSE(store->meta().has_value());
}

TEST_P(CheckpointStoreTest, OpenRemovesUnreferencedEnvironments) {
  table.reset();
  store.reset();
  ASSERT_TRUE(disk->make_directory("checkpoint-7").has_value());
  ASSERT_TRUE(disk->open("checkpoint-7/data.mdb", OpenMode::kCreateNew).has_value());
  open();
  EXPECT_FALSE(*disk->exists("checkpoint-7"));
  EXPECT_TRUE(*disk->exists("checkpoint-1"));
}

TEST_P(CheckpointStoreTest, RejectsCorruptCurrentFile) {
  table.reset();
  store.reset();
  ASSERT_TRUE(replace_file(*disk, "CURRENT", "checkpoint-1 1 00000000\n").has_value());
  const auto opened = CheckpointStore::open(*disk);
  ASSERT_FALSE(opened.has_value());
  EXPECT_EQ(opened.error().code, ErrorCode::kCorruption);
}

TEST_P(CheckpointStoreTest, OversizedCurrentFileIsCorruption) {
  table.reset();
  store.reset();
  ASSERT_TRUE(replace_file(*disk, "CURRENT", Bytes(65, 'x')).has_value());
  const auto opened = CheckpointStore::open(*disk);
  ASSERT_FALSE(opened.has_value());
  EXPECT_EQ(opened.error().code, ErrorCode::kCorruption);
}

TEST_P(CheckpointStoreTest, RejectsMissingDataFile) {
  table.reset();
  store.reset();
  ASSERT_TRUE(disk->remove("checkpoint-1/data.mdb").has_value());
  const auto opened = CheckpointStore::open(*disk);
  ASSERT_FALSE(opened.has_value());
  EXPECT_EQ(opened.error().code, ErrorCode::kCorruption);
  EXPECT_THAT(opened.error().context, HasSubstr("checkpoint-1"));
}

TEST_P(CheckpointStoreTest, RejectsInvalidDataFile) {
  table.reset();
  store.reset();
  ASSERT_TRUE((*disk->open("checkpoint-1/data.mdb", OpenMode::kCreateNew))
                  ->write_at(0, Bytes(16384, 'x'))
                  .has_value());
  const auto opened = CheckpointStore::open(*disk);
  ASSERT_FALSE(opened.has_value());
  EXPECT_EQ(opened.error().code, ErrorCode::kCorruption);
}

TEST_F(CheckpointFilesTest, OwnerOnlyPermissions) {
  for (const auto& [name, mode] :
       {std::pair{"checkpoint-1", 0700U}, std::pair{"checkpoint-1/data.mdb", 0600U},
        std::pair{"checkpoint-1/lock.mdb", 0600U}, std::pair{"CURRENT", 0600U}}) {
    struct stat info{};
    ASSERT_EQ(::stat(directory.file(name).c_str(), &info), 0);
    EXPECT_EQ(info.st_mode & 07777, mode) << name;
  }
}

TEST_P(CheckpointStoreTest, RejectsTruncatedMetaRecord) {
  Bytes raw;
  encode(meta_at(1), raw);
  for (std::size_t size = 0; size < raw.size(); ++size) {
    EXPECT_FALSE(decode_checkpoint_meta(BytesView(raw).substr(0, size)).has_value()) << size;
  }
  EXPECT_EQ(*decode_checkpoint_meta(raw), meta_at(1));
}

// Runs in the child process. Writes checkpoints until killed, storing the index in every key.
[[noreturn]] void write_checkpoints(Disk& disk, int progress) {
  auto store = CheckpointStore::open(disk);
  if (!store) ::_exit(1);
  for (std::uint64_t index = (*store)->meta() ? (*store)->meta()->applied.index.value() + 1 : 1;;
       ++index) {
    auto changes = std::make_shared<Memtable>();
    for (int key = 0; key < 500; ++key) {
      changes->put(kv::Space::kData, "key" + std::to_string(key),
                   std::to_string(index) + Bytes(100, ' '));
    }
    if (!(*store)->write({changes, meta_at(index), (*store)->environment()->number()})) ::_exit(2);
    if (::write(progress, "x", 1) != 1) ::_exit(3);
  }
}

TEST_F(CheckpointFilesTest, SigkillLeavesConsistentCheckpoint) {
  std::uint64_t newest = 0;
  for (int trial = 0; trial < 10; ++trial) {
    table.reset();
    store.reset();  // LMDB environments must not be open across fork()
    int progress[2];
    ASSERT_EQ(::pipe(progress), 0);
    const pid_t child = ::fork();
    ASSERT_GE(child, 0);
    if (child == 0) write_checkpoints(*disk, progress[1]);
    ::close(progress[1]);
    // Wait for three checkpoints, then kill the child partway through the next one.
    char seen = 0;
    for (int i = 0; i < 3; ++i) EXPECT_EQ(::read(progress[0], &seen, 1), 1);
    for (volatile int spin = 0; spin < trial * 100'000;) spin = spin + 1;
    ::kill(child, SIGKILL);
    int status = 0;
    ASSERT_EQ(::waitpid(child, &status, 0), child);
    ASSERT_TRUE(WIFSIGNALED(status));
    ::close(progress[0]);

    open();
    ASSERT_TRUE(store->meta().has_value());
    const std::uint64_t index = store->meta()->applied.index.value();
    EXPECT_GE(index, newest + 3);
    newest = index;
    EXPECT_EQ(store->meta(), meta_at(index));
    const Contents contents = contents_of(*table);
    EXPECT_EQ(contents.size(), 500U);
    for (const auto& [key, value] : contents) {
      ASSERT_EQ(value, std::to_string(index) + Bytes(100, ' ')) << key;
    }
  }
}

TEST_F(CheckpointTest, NextCheckpointReusesReplacedPages) {
  for (std::uint64_t index = 1; index <= 6; ++index) {
    for (int key = 0; key < 2000; ++key) put(std::to_string(key), Bytes(1000, 'v'));
    checkpoint(meta_at(index));
  }
  EXPECT_LT(table->usage().file_bytes, table->usage().used_bytes * 5 / 2);
}

}  // namespace
}  // namespace kvcluster::storage::testing
