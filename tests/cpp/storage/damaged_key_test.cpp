// Damages the file of an open checkpoint. Each read must be correct or report corruption.
#include "storage/checkpoint_fixture.hpp"

namespace kvcluster::storage::testing {
namespace {

class DamagedKeyTest : public CheckpointTest {
 protected:
  static constexpr int kKeys = 24;
  static Bytes key_of(int number) { return "key:" + std::to_string(100 + number); }

  void fill(std::size_t value_bytes) {
    value = Bytes(value_bytes, 'v');
    for (int i = 0; i < kKeys; ++i) put(key_of(i), value);
    checkpoint(meta_at(1));
    close();
    original = read_pages();
  }
  // Opens the intact file, reads all records, and then overwrites a part of the file.
  void damage(std::size_t offset, const Bytes& bytes) {
    close();
    write_pages(original);
    open();
    ASSERT_EQ(contents_of(*table).size(), std::size_t{kKeys});
    std::fstream file(directory.file(kDataPath), std::ios::binary | std::ios::in | std::ios::out);
    file.seekp(static_cast<std::streamoff>(offset)) << bytes;
  }
  // Makes each key in a leaf or branch the lowest, the highest and a copy of an adjacent one.
  void for_each_damaged_key(const auto& check) {
    for (auto at = original.find("key:"); at != Bytes::npos; at = original.find("key:", at + 1)) {
      Bytes adjacent = original.substr(at, key_of(0).size());
      adjacent.back() ^= 1;
      for (const Bytes& bytes : {Bytes("a"), Bytes("z"), adjacent}) {
        SCOPED_TRACE(bytes + " at " + std::to_string(at));
        damage(at, bytes);
        check();
      }
    }
  }
  template <typename T>
  static void expect_read(const T& expected, const auto& read) {
    EXPECT_EQ(kv::catch_corruption([&] { return Result<T>(read()); }).value_or(expected), expected);
  }
  static void expect_no_hidden_key(const kv::Table& from) {
    for (int i = 0; i < kKeys; ++i) {
      expect_read(true, [&] { return from.get(kv::Space::kData, key_of(i)).has_value(); });
      for (const Bytes& start : {key_of(i), key_of(i - 1) + "x"}) {
        expect_read(key_of(i) + (i + 1 < kKeys ? key_of(i + 1) : ""), [&] {
          Bytes keys;
          from.scan(kv::Space::kData, i == 0 ? "" : start, [&](BytesView key, BytesView) {
            return keys.append(key).size() == key.size();
          });
          return keys;
        });
      }
    }
  }
  void expect_no_hidden_key_in_new_view() {
    const auto opened = LayeredTable::open(store->environment());
    if (opened) return expect_no_hidden_key(**opened);
    EXPECT_EQ(opened.error().code, ErrorCode::kCorruption);
  }

  Bytes value;
  Bytes original;
};

TEST_F(DamagedKeyTest, KeyInLeafOrBranchHidesNoRecord) {
  fill(kPageBytes / 8);
  for_each_damaged_key([&] { expect_no_hidden_key(*table); });
}

TEST_F(DamagedKeyTest, KeyOfVerifiedLargeRecordHidesNoRecord) {
  fill(20'000);
  for_each_damaged_key([&] { expect_no_hidden_key(*table); });
}

TEST_F(DamagedKeyTest, LaterWriteHidesNoRecord) {
  fill(kPageBytes / 8);
  for (int first = 0; first < 6; ++first) {
    const int step = 2 + first / 2 * 3;
    for_each_damaged_key([&] {
      auto transaction = WriteTransaction::begin(*store->environment()).value();
      for (int i = first; i < kKeys; i += step) {
        const Status written = transaction.put(kv::Space::kData, key_of(i), value);
        if (written) continue;
        EXPECT_EQ(written.error().code, ErrorCode::kCorruption);
        return;
      }
      ASSERT_TRUE(transaction.commit());
      expect_no_hidden_key_in_new_view();
    });
  }
}

TEST_F(DamagedKeyTest, LaterInsertionHidesNoRecord) {
  fill(kPageBytes / 8);
  for (int i = 0; i < kKeys; ++i) {
    const Bytes inserted = key_of(i) + "+";
    for_each_damaged_key([&] {
      auto transaction = WriteTransaction::begin(*store->environment()).value();
      const Status written = transaction.put(kv::Space::kData, inserted, "small");
      if (!written) {
        EXPECT_EQ(written.error().code, ErrorCode::kCorruption);
        return;
      }
      ASSERT_TRUE(transaction.commit());
      const auto after = LayeredTable::open(store->environment()).value();
      expect_read(true, [&] { return after->get(kv::Space::kData, inserted).has_value(); });
      for (int old = 0; old < kKeys; ++old)
        expect_read(true, [&] { return after->get(kv::Space::kData, key_of(old)).has_value(); });
    });
  }
}

TEST_F(DamagedKeyTest, DatabaseNameHidesNoRecord) {
  fill(1);
  const Bytes name = kv::spec_of(kv::Space::kData).name;
  for (auto at = original.find(name); at != Bytes::npos; at = original.find(name, at + 1)) {
    damage(at + name.size() - 1, "?");
    expect_no_hidden_key_in_new_view();
  }
}

TEST_F(DamagedKeyTest, ZeroedPageHidesNoRecord) {
  fill(kPageBytes / 8);
  for (std::size_t at = 2 * kPageBytes; at < original.size(); at += kPageBytes) {
    SCOPED_TRACE(at);
    damage(at, Bytes(kPageBytes, 0));
    expect_no_hidden_key(*table);
    expect_no_hidden_key_in_new_view();
  }
}

}  // namespace
}  // namespace kvcluster::storage::testing
