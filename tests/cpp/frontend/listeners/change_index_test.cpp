#include "frontend/listeners/change_index.hpp"

#include <gtest/gtest.h>

#include <deque>

#include "base/random.hpp"

namespace kvcluster::frontend {
namespace {

class ChangeIndexTest : public ::testing::Test {
 protected:
  void change(BytesView key) {
    ring.changed({kv::ChangeKind::kPut, key, ""});
    ring.applied(ring.last().next());
  }
  ChangeReader& follow(BytesView prefix) {
    ChangeReader& reader = readers.emplace_back(index, ring, readers.size(), ring.last().next());
    reader.follow_prefix(prefix);
    return reader;
  }
  // Returns the keys of the marked revisions.
  std::vector<Bytes> read(ChangeReader& reader) {
    index.scan(ring);
    std::vector<Bytes> keys;
    for (reader.skip(); reader.cursor.next <= ring.last(); reader.skip())
      ring.read(reader.cursor, [&](const kv::Change& change) { keys.emplace_back(change.key); });
    return keys;
  }

  node::ChangeRing ring{1U << 20U};
  ChangeIndex index;
  std::deque<ChangeReader> readers;
};

TEST_F(ChangeIndexTest, ReaderReadsExactlyTheKeysWithItsPrefix) {
  Random random(1);
  const auto random_key = [&] {
    Bytes key(random.below(5), 'a');
    for (char& byte : key) byte = "ab\xff"[random.below(3)];
    return key;
  };
  for (int round = 0; round < 100; ++round) {
    readers.clear();
    std::vector<Bytes> prefixes(10);
    for (Bytes& prefix : prefixes) follow(prefix = random_key());
    std::vector<Bytes> keys(30);
    for (Bytes& key : keys) change(key = random_key());
    for (std::size_t i = 0; i < prefixes.size(); ++i) {
      std::vector<Bytes> expected = keys;
      std::erase_if(expected, [&](const Bytes& key) { return !key.starts_with(prefixes[i]); });
      ASSERT_EQ(read(readers[i]), expected) << "round " << round;
    }
  }
}

TEST_F(ChangeIndexTest, KeyIsFollowedWhileItsInterestLasts) {
  ChangeReader& reader = follow("unused");
  std::optional<ChangeReader::Interest> interest;
  reader.follow_key("k", interest);
  for (const BytesView key : {"", "k", "kk"}) change(key);
  EXPECT_EQ(read(reader), std::vector<Bytes>{"k"});
  interest.reset();
  change("k");
  EXPECT_EQ(read(reader), std::vector<Bytes>{});
}

TEST_F(ChangeIndexTest, LongBacklogLosesNothingAndTakesLittleMemory) {
  for (const bool scans_each_change : {false, true}) {
    ChangeReader& reader = follow("k");
    for (int i = 0; i < 2000; ++i) {
      change(i % 2 == 0 ? "k" : "other");
      if (scans_each_change) index.scan(ring);
    }
    EXPECT_EQ(std::ranges::count(read(reader), "k"), 1000);
    EXPECT_LT(reader.memory_bytes(), 4096U);
  }
}

TEST_F(ChangeIndexTest, IdleReaderOutlastsTheHistoryUnlessChangesAreLost) {
  ChangeReader& reader = follow("k");
  while (ring.oldest() <= reader.cursor.next) {
    change(Bytes(1000, 'x'));
    index.scan(ring);
  }
  EXPECT_TRUE(index.pending().empty());
  EXPECT_EQ(read(reader), std::vector<Bytes>{});
  ring.restored(ring.last().plus(5));
  index.scan(ring);
  reader.skip();
  EXPECT_LT(reader.cursor.next, ring.oldest());
  EXPECT_EQ(index.pending().size(), 1U);
}

}  // namespace
}  // namespace kvcluster::frontend
