// Tests the start after a clean stop or a kill, which does not read the records.
#include <chrono>
#include <filesystem>
#include <utility>

#include "storage/checkpoint/page_format.hpp"
#include "storage/checkpoint_fixture.hpp"

namespace kvcluster::storage::testing {
namespace {

class ClosedMarkerTest : public CheckpointTest {
 protected:
  static constexpr int kKeys = 40;
  static Bytes key_of(int number) { return "key:" + std::to_string(100 + number); }
  const Bytes value = Bytes(kPageBytes / 8, 'v');

  void SetUp() override {
    CheckpointTest::SetUp();
    for (int i = 0; i < kKeys; ++i) put(key_of(i), value);
    checkpoint(meta_at(1));
    stop();
  }
  void stop() {
    ASSERT_TRUE(store->mark(TreeState::kClosed).has_value());
    close();
  }
  // Closes the store, but leaves its marker as a killed process would.
  void kill() {
    const auto marker =
        directory.file(Environment::name_of(store->environment()->number()) + "/closed");
    std::filesystem::rename(marker, directory.file("kept"));
    close();
    std::filesystem::rename(directory.file("kept"), marker);
  }
  void start_in(TreeState state) {
    ASSERT_TRUE(starts_without_check());
    ASSERT_TRUE(store->mark(state).has_value());
  }
  // Returns true if the store was opened without a check of its records.
  bool starts_without_check() {
    close();
    auto opened = CheckpointStore::open(*disk, OpenMode::kTrustClosed);
    if (!opened) return false;
    store = std::move(*opened);
    table = LayeredTable::open(store->environment()).value();
    return store->environment()->tree().check() == TreeCheck::kRootsOnly;
  }
  // By default, this changes the file as a faulty device would, without a new modification time.
  void overwrite(const Bytes& bytes, std::chrono::seconds later = {}) {
    const auto modified = std::filesystem::last_write_time(directory.file(kDataPath));
    write_pages(bytes);
    std::filesystem::last_write_time(directory.file(kDataPath), modified + later);
  }
  // Expects a lookup and a scan to find `key` or to report corruption.
  void expect_not_hidden(const Bytes& key) {
    const auto found = kv::catch_corruption([&] { return Result<Bytes>(get(key)); });
    EXPECT_EQ(found.value_or(value), value) << key;
    const auto scanned = kv::catch_corruption([&] {
      Result<Bytes> first;
      table->scan(kv::Space::kData, key, [&](BytesView visited, BytesView) {
        first = Bytes(visited);
        return false;
      });
      return first;
    });
    EXPECT_EQ(scanned.value_or(key), key);
  }
};

TEST_F(ClosedMarkerTest, OnlyFirstStartSkipsCheck) {
  EXPECT_TRUE(starts_without_check());
  EXPECT_FALSE(starts_without_check());
}

TEST_F(ClosedMarkerTest, KillAfterCheckpointSkipsCheckOfUnmodifiedFile) {
  start_in(TreeState::kIdle);
  for (std::uint64_t index = 2; index < 6; ++index) checkpoint(meta_at(index));
  kill();
  ASSERT_TRUE(starts_without_check());
  kill();
  overwrite(read_pages(), std::chrono::seconds(1));
  EXPECT_FALSE(starts_without_check());
}

TEST_F(ClosedMarkerTest, KillDuringCheckpointSkipsCheckOfSameFile) {
  start_in(TreeState::kWriting);
  ASSERT_TRUE(WriteTransaction::begin(*store->environment())->commit().has_value());
  kill();
  ASSERT_TRUE(starts_without_check());
  kill();
  std::filesystem::copy(directory.file(kDataPath), directory.file("copy"));
  std::filesystem::rename(directory.file("copy"), directory.file(kDataPath));
  EXPECT_FALSE(starts_without_check());
}

TEST_F(ClosedMarkerTest, ThirdUnfinishedCheckpointInARowIsChecked) {
  for (int i = 0; i < 3; ++i) {
    ASSERT_NO_FATAL_FAILURE(start_in(TreeState::kIdle));
    ASSERT_TRUE(store->mark(TreeState::kWriting).has_value());
    kill();
  }
  EXPECT_FALSE(starts_without_check());
}

TEST_F(ClosedMarkerTest, NewFileOfSnapshotOrCompactionIsMarked) {
  start_in(TreeState::kIdle);
  ASSERT_TRUE(store->switch_to(store->create_next_environment().value(), {}).has_value());
  kill();
  EXPECT_TRUE(starts_without_check());
}

TEST_F(ClosedMarkerTest, DistrustOutlastsLaterMarks) {
  start_in(TreeState::kIdle);
  store->environment()->tree().distrust();
  checkpoint(meta_at(2));
  stop();
  EXPECT_FALSE(starts_without_check());
}

TEST_F(ClosedMarkerTest, OnlyFullCheckReportsProgress) {
  std::pair<std::uint64_t, std::uint64_t> last;
  disk->on_check_progress = [&](std::uint64_t done, std::uint64_t total) { last = {done, total}; };
  ASSERT_TRUE(starts_without_check());
  EXPECT_EQ(last.second, 0U);
  open();
  EXPECT_GT(last.second, 0U);
  EXPECT_EQ(last.first, last.second);
}

TEST_F(ClosedMarkerTest, MissingKeysAreNotCorruption) {
  ASSERT_TRUE(starts_without_check());
  EXPECT_EQ(get("a"), "(none)");
  for (int i = 0; i < kKeys; ++i) EXPECT_EQ(get(key_of(i) + "x"), "(none)");
  EXPECT_FALSE(table->get(kv::Space::kPage, "in an empty space"));
}

TEST_F(ClosedMarkerTest, ModifiedFileIsChecked) {
  overwrite(read_pages(), std::chrono::seconds(1));
  EXPECT_FALSE(starts_without_check());
}

// Version 0.3.0 leaves the marker in place.
TEST_F(ClosedMarkerTest, LaterCommitIsChecked) {
  open();
  checkpoint(meta_at(2));
  EXPECT_FALSE(starts_without_check());
}

TEST_F(ClosedMarkerTest, DamagedFreeListIsChecked) {
  Bytes bytes = read_pages();
  for (const std::size_t meta : {std::size_t{0}, kPageBytes}) {
    const std::uint64_t root = lmdb::load_meta(BytesView(bytes).substr(meta)).free.root;
    ++bytes.at((root + 1) * kPageBytes - sizeof(std::uint64_t));
  }
  overwrite(bytes);
  EXPECT_FALSE(starts_without_check());
}

TEST_F(ClosedMarkerTest, DamagedKeyInLeafOrBranchHidesNoRecord) {
  const Bytes original = read_pages();
  for (auto at = original.find("key:"); at != Bytes::npos; at = original.find("key:", at + 1)) {
    for (const char letter : {'a', 'z'}) {
      SCOPED_TRACE(at);
      Bytes damaged = original;
      damaged[at] = letter;
      overwrite(damaged);
      if (starts_without_check()) {
        for (int i = 0; i < kKeys; ++i) expect_not_hidden(key_of(i));
      }
      ASSERT_NE(store, nullptr);
      stop();
    }
  }
}

}  // namespace
}  // namespace kvcluster::storage::testing
