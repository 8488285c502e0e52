#include "node/change_ring.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "base/random.hpp"

namespace kvcluster::node {
namespace {

using kv::ChangeKind;
using Cursor = ChangeRing::Cursor;

class ChangeRingTest : public ::testing::Test {
 protected:
  static void apply(ChangeRing& ring, const std::vector<std::string>& keys,
                    const std::string& value = "v") {
    for (const std::string& key : keys) ring.changed({ChangeKind::kPut, key, value});
    ring.applied(ring.last().next());
  }
  // Returns the next revision that has changes as "revision:key,key", or "" if there is none.
  static std::string next(const ChangeRing& ring, Cursor& cursor) {
    std::string keys;
    const auto revision = ring.read(cursor, [&keys](const kv::Change& change) {
      keys += (keys.empty() ? "" : ",") + std::string(change.key);
    });
    return revision ? std::to_string(revision->value()) + ":" + keys : std::string();
  }
};

TEST_F(ChangeRingTest, GroupsChangesByRevision) {
  ChangeRing ring(1 << 20);
  apply(ring, {"a", "b"});
  apply(ring, {});
  apply(ring, {"c"});
  Cursor cursor{.next = Index(1)};
  EXPECT_EQ(next(ring, cursor), "1:a,b");
  EXPECT_EQ(next(ring, cursor), "3:c");
  EXPECT_EQ(next(ring, cursor), "");
  EXPECT_EQ(cursor.next, Index(4));
  apply(ring, {"d"});
  EXPECT_EQ(next(ring, cursor), "4:d");
}

TEST_F(ChangeRingTest, CursorStartsAtPastOrFutureRevision) {
  ChangeRing ring(1 << 20);
  for (const char* key : {"a", "b", "c"}) apply(ring, {key});
  Cursor middle{.next = Index(2)};
  EXPECT_EQ(next(ring, middle), "2:b");
  Cursor future{.next = Index(5)};
  EXPECT_EQ(next(ring, future), "");
  EXPECT_EQ(future.next, Index(5));
  apply(ring, {"d"});
  EXPECT_EQ(next(ring, future), "");
  apply(ring, {"e"});
  EXPECT_EQ(next(ring, future), "5:e");
}

TEST_F(ChangeRingTest, PreservesKindKeyAndValue) {
  ChangeRing ring(1 << 20);
  ring.changed({ChangeKind::kStream, "room", "5-0"});
  ring.changed({ChangeKind::kExpire, "gone", ""});
  ring.applied(Index(1));
  Cursor cursor{.next = Index(1)};
  std::vector<std::string> seen;
  ring.read(cursor, [&](const kv::Change& change) {
    seen.push_back(std::to_string(static_cast<int>(change.kind)) + std::string(change.key) +
                   std::string(change.value));
  });
  EXPECT_EQ(seen, (std::vector<std::string>{"3room5-0", "2gone"}));
}

TEST_F(ChangeRingTest, EvictsOldestRevisions) {
  ChangeRing ring(4096);
  EXPECT_EQ(ring.oldest(), Index(1));
  for (int i = 0; i < 1000; ++i) apply(ring, {"key" + std::to_string(i)}, std::string(40, 'v'));
  EXPECT_GT(ring.oldest(), Index(900));
  EXPECT_LE(ring.oldest(), ring.last());
  EXPECT_LE(ring.bytes(), 4096U);
  Cursor cursor{.next = ring.oldest()};
  EXPECT_TRUE(next(ring, cursor).starts_with(std::to_string(ring.oldest().value()) + ":"));
}

TEST_F(ChangeRingTest, CursorSurvivesChunkEviction) {
  ChangeRing ring(4096);
  apply(ring, {"a"});
  Cursor cursor{.next = Index(1)};
  EXPECT_EQ(next(ring, cursor), "1:a");
  for (int i = 0; i < 1000; ++i) apply(ring, {});
  for (int i = 0; i < 1000; ++i) apply(ring, {"b"}, std::string(40, 'v'));
  EXPECT_LT(cursor.next, ring.oldest());
  cursor.next = ring.oldest();
  EXPECT_EQ(next(ring, cursor), std::to_string(ring.oldest().value()) + ":b");
}

TEST_F(ChangeRingTest, DropsOversizedRevisionEntirely) {
  ChangeRing ring(4096);
  apply(ring, {"before"});
  std::vector<std::string> many(1000, "key");
  apply(ring, many);
  EXPECT_EQ(ring.oldest(), Index(3));
  apply(ring, {"after"});
  Cursor cursor{.next = Index(3)};
  EXPECT_EQ(next(ring, cursor), "3:after");
  apply(ring, {"huge"}, std::string(5000, 'v'));
  EXPECT_EQ(ring.oldest(), Index(5));
  apply(ring, {"again"});
  EXPECT_EQ(next(ring, cursor = {.next = Index(5)}), "5:again");
}

TEST_F(ChangeRingTest, RestoreDiscardsHistory) {
  ChangeRing ring(4096);
  apply(ring, {"a"});
  ring.restored(Index(100));
  EXPECT_EQ(ring.oldest(), Index(101));
  EXPECT_EQ(ring.last(), Index(100));
  apply(ring, {"b"});
  Cursor cursor{.next = Index(101)};
  EXPECT_EQ(next(ring, cursor), "101:b");
}

TEST_F(ChangeRingTest, ZeroCapacity) {
  ChangeRing ring(0);
  apply(ring, {"a"});
  EXPECT_EQ(ring.oldest(), Index(2));
  apply(ring, {});
  EXPECT_EQ(ring.bytes(), 0U);
}

class SavedChangeRingTest : public ChangeRingTest {
 protected:
  // Returns all revisions starting at `first`, each formatted as "revision:keys".
  static std::vector<std::string> read_all(const ChangeRing& ring, Index first) {
    std::vector<std::string> revisions;
    Cursor cursor{.next = first};
    for (std::string revision = next(ring, cursor); !revision.empty();
         revision = next(ring, cursor))
      revisions.push_back(revision);
    return revisions;
  }
  // Returns a ring in its state after a restart: at the checkpoint, before log replay.
  static ChangeRing restarted(std::size_t max_bytes, Index checkpoint,
                              const kv::WatchHistory& saved) {
    ChangeRing ring(max_bytes);
    ring.restored(checkpoint);
    ring.load(saved);
    return ring;
  }
};

TEST_F(SavedChangeRingTest, SurvivesRestart) {
  ChangeRing before(8192);
  for (int i = 0; i < 1000; ++i) apply(before, {"a" + std::to_string(i), "b"}, "value");
  const kv::WatchHistory saved = before.save();
  apply(before, {"after"});  // must not modify the saved history

  ChangeRing ring = restarted(8192, Index(1000), saved);
  EXPECT_EQ(ring.last(), Index(1000));
  EXPECT_EQ(ring.oldest(), saved.oldest);
  EXPECT_LT(ring.oldest(), Index(900));
  apply(ring, {"after"});
  const Index first = std::max(ring.oldest(), before.oldest());
  EXPECT_EQ(read_all(ring, first), read_all(before, first));
  EXPECT_EQ(read_all(ring, first).size(), 1002 - first.value());
}

TEST_F(SavedChangeRingTest, SkipsRevisionsAfterCheckpoint) {
  ChangeRing before(8192);
  for (const char* key : {"a", "b", "c", "d"}) apply(before, {key});
  ChangeRing ring = restarted(8192, Index(2), before.save());
  EXPECT_EQ(read_all(ring, Index(1)), (std::vector<std::string>{"1:a", "2:b"}));
  for (const char* key : {"c", "d"}) apply(ring, {key});
  EXPECT_EQ(read_all(ring, Index(1)), read_all(before, Index(1)));
}

TEST_F(SavedChangeRingTest, IgnoresHistoryWithGap) {
  ChangeRing before(8192);
  for (const char* key : {"a", "b"}) apply(before, {key});
  EXPECT_EQ(restarted(8192, Index(3), before.save()).oldest(), Index(4));  // ends too early
  before.restored(Index(10));
  apply(before, {"c"});
  EXPECT_EQ(restarted(8192, Index(5), before.save()).oldest(), Index(6));  // starts too late
  EXPECT_EQ(restarted(8192, Index(11), before.save()).oldest(), Index(11));
}

TEST_F(SavedChangeRingTest, SmallerRingKeepsNewestRevisions) {
  ChangeRing before(8192);
  for (int i = 0; i < 100; ++i) apply(before, {"key"}, std::string(40, 'v'));
  ChangeRing ring = restarted(1024, Index(100), before.save());
  EXPECT_LE(ring.bytes(), 1024U);
  EXPECT_GT(ring.oldest(), Index(80));
  EXPECT_EQ(read_all(ring, ring.oldest()), read_all(before, ring.oldest()));
  EXPECT_EQ(restarted(0, Index(100), before.save()).oldest(), Index(101));
}

TEST_F(SavedChangeRingTest, IgnoresTruncatedHistory) {
  ChangeRing before(8192);
  for (const char* key : {"a", "b"}) apply(before, {key});
  kv::WatchHistory saved = before.save();
  const Slice intact = saved.rows.back();
  for (std::size_t size = 1; size < intact.size(); ++size) {
    if (2 * size == intact.size()) continue;  // exactly at the row boundary
    saved.rows.back() = Slice::copy_of(intact.view().substr(0, size));
    const ChangeRing ring = restarted(8192, Index(2), saved);
    EXPECT_EQ(ring.oldest(), Index(3)) << size;
    EXPECT_EQ(read_all(ring, Index(3)), std::vector<std::string>{});
  }
}

// Each reader must see every revision exactly once, complete and in order, unless it detects that
// the revision was evicted.
TEST_F(ChangeRingTest, RandomReadersMissNothing) {
  for (const std::uint64_t seed : {1U, 2U, 3U}) {
    Random random(seed);
    ChangeRing ring(8192);
    std::vector<std::string> model;  // indexed by revision - 1
    std::vector<Cursor> readers(5, Cursor{.next = Index(1)});
    for (int step = 0; step < 20'000; ++step) {
      std::string expected;
      for (std::uint64_t changes = random.below(4); changes > 0; --changes) {
        const std::string key = "k" + std::to_string(random.below(1000));
        ring.changed({ChangeKind::kPut, key, std::string(random.below(60), 'v')});
        expected += (expected.empty() ? "" : ",") + key;
      }
      model.push_back(expected);
      ring.applied(Index(model.size()));
      Cursor& reader = readers[random.below(readers.size())];
      if (!random.chance(1, 20)) continue;
      if (reader.next < ring.oldest()) reader = {.next = ring.oldest()};
      std::uint64_t revision = reader.next.value();
      for (std::string got = next(ring, reader); !got.empty(); got = next(ring, reader)) {
        while (model[revision - 1].empty()) ++revision;
        ASSERT_EQ(got, std::to_string(revision) + ":" + model[revision - 1]) << "seed " << seed;
        ++revision;
        if (random.chance(1, 100)) break;
      }
    }
  }
}

TEST_F(ChangeRingTest, BufferOfLargeChangeIsNotReused) {
  constexpr std::size_t kLargeBytes = 50'000;
  ChangeRing ring(1 << 16);
  apply(ring, {"large"}, std::string(kLargeBytes, 'v'));
  for (int i = 0; i < 50; ++i) apply(ring, {"small"}, std::string(1000, 'v'));
  const kv::WatchHistory saved = ring.save();
  ASSERT_FALSE(saved.rows.empty());
  for (const Slice& rows : saved.rows) EXPECT_LT(rows.owner()->capacity(), kLargeBytes);
}

}  // namespace
}  // namespace kvcluster::node
