#include "storage/table/memtable.hpp"

#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <string>
#include <utility>

#include "base/random.hpp"

namespace kvcluster::storage {
namespace {

using kv::Space;

std::string value_of(const Memtable& table, BytesView key) {
  const MemtableEntry* entry = table.find(Space::kData, key);
  if (entry == nullptr) return "(unknown)";
  return entry->is_tombstone() ? "(erased)" : std::string(entry->value());
}

std::uint64_t constant_hash(BytesView) { return 7; }

TEST(Memtable, LastWriteWins) {
  Memtable table;
  table.put(Space::kData, "a", "one");
  table.put(Space::kData, "b", "two");
  table.put(Space::kData, "a", "three");
  EXPECT_EQ(value_of(table, "a"), "three");
  EXPECT_EQ(value_of(table, "b"), "two");
  EXPECT_EQ(value_of(table, "c"), "(unknown)");
  EXPECT_EQ(table.find(Space::kSession, "a"), nullptr);
}

TEST(Memtable, ResizesValues) {
  Memtable table;
  for (const std::size_t size : {0U, 1U, 100U, 5'000U, 4'999U, 3U, 70'000U, 0U}) {
    const std::string value(size, static_cast<char>('a' + size % 26));
    table.put(Space::kData, "key", value);
    table.put(Space::kData, "other", "stays");
    EXPECT_EQ(value_of(table, "key"), value);
    EXPECT_EQ(value_of(table, "other"), "stays");
    EXPECT_EQ(table.entries(), 2U);
  }
}

TEST(Memtable, ReleasesMemoryOfLargeValue) {
  Memtable table;
  table.put(Space::kData, "key", "small");
  const std::size_t small = table.memory_bytes();
  table.put(Space::kData, "key", std::string(100'000, 'x'));
  EXPECT_GT(table.memory_bytes(), 100'000U);
  table.put(Space::kData, "key", "small");
  EXPECT_EQ(table.memory_bytes(), small);
  table.put(Space::kData, "key", std::string(100'000, 'x'));
  table.erase(Space::kData, "key");
  EXPECT_LE(table.memory_bytes(), small);
}

TEST(Memtable, NoTombstonesAfterClear) {
  Memtable table;
  table.put(Space::kData, "key", "value");
  table.erase(Space::kData, "key");
  EXPECT_EQ(value_of(table, "key"), "(erased)");
  EXPECT_EQ(table.entries(), 1U);
  table.clear();
  table.put(Space::kData, "key", "value");
  table.erase(Space::kData, "key");
  EXPECT_EQ(value_of(table, "key"), "(unknown)");
  EXPECT_EQ(table.entries(), 0U);
  EXPECT_EQ(table.memory_bytes(), 0U);
}

TEST(Memtable, HashCollisions) {
  Memtable table(constant_hash);
  table.clear();
  for (const char* key : {"a", "b", "c"}) table.put(Space::kData, key, key);
  table.erase(Space::kData, "b");  // in the middle of the chain
  EXPECT_EQ(value_of(table, "a"), "a");
  EXPECT_EQ(value_of(table, "b"), "(unknown)");
  EXPECT_EQ(value_of(table, "c"), "c");
  table.erase(Space::kData, "c");
  table.erase(Space::kData, "a");
  EXPECT_EQ(table.entries(), 0U);
}

// The hash function has only three values, which forces collisions.
TEST(Memtable, RandomOperationsMatchModel) {
  Memtable table([](BytesView key) { return static_cast<std::uint64_t>(key.back() % 3); });
  table.clear();
  std::map<std::string, std::string> expected;
  Random random(5);
  for (int step = 0; step < 3'000; ++step) {
    const std::string key = "k" + std::to_string(random.below(40));
    if (random.below(3) == 0) {
      table.erase(Space::kData, key);
      expected.erase(key);
    } else {
      const std::string value(random.below(300), static_cast<char>('a' + step % 26));
      table.put(Space::kData, key, value);
      expected[key] = value;
    }
    ASSERT_EQ(table.entries(), expected.size());
  }
  auto it = expected.begin();
  for (const MemtableEntry& entry : table.ordered(Space::kData)) {
    ASSERT_NE(it, expected.end());
    EXPECT_EQ(entry.key(), it->first);
    EXPECT_EQ(entry.value(), it->second);
    EXPECT_EQ(value_of(table, entry.key()), it->second);
    ++it;
  }
  EXPECT_EQ(it, expected.end());
}

// Covers shared prefixes, keys that are prefixes of other keys, and bytes above 127.
TEST(Memtable, BytewiseOrder) {
  const std::string prefix(16, 's');
  const std::vector<std::string> ascending = {std::string(1, '\0'),
                                              std::string(2, '\0'),
                                              std::string(17, '\0'),
                                              "a",
                                              std::string("a\0", 2),
                                              std::string("a\0b", 3),
                                              "ab",
                                              "abcdefgh",
                                              "abcdefgh\x80",
                                              "abcdefgi",
                                              prefix.substr(1),
                                              prefix,
                                              prefix + std::string(1, '\0'),
                                              prefix + "a",
                                              prefix + "b",
                                              prefix + "\xff",
                                              "t",
                                              "\x7f",
                                              "\x80",
                                              "\xff\xff"};
  Memtable table;
  for (std::size_t i = 0; i < ascending.size(); ++i) {
    table.put(Space::kData, ascending[i * 7 % ascending.size()], "value");
  }
  std::vector<std::string> seen;
  for (const MemtableEntry& entry : table.ordered(Space::kData)) seen.emplace_back(entry.key());
  EXPECT_EQ(seen, ascending);
  for (const std::string& key : ascending) {
    EXPECT_EQ(table.ordered(Space::kData).lower_bound(key)->key(), key);
  }
}

TEST(Memtable, ResizesErasesAndIteratesPendingEntries) {
  Memtable table;
  table.clear();  // after clear(), erase() leaves no tombstones
  std::map<std::string, std::string> model;
  for (std::size_t step = 1; step <= 20'000; ++step) {
    const std::string key = std::to_string(step * 7919 % 100'003);
    table.put(Space::kData, key, model[key] = "value");
    if (step % 4500 == 0) table.put(Space::kData, key, model[key] = std::string(500, 'x'));
    if (step % 7000 == 0) {
      table.erase(Space::kData, key);
      model.erase(key);
    }
    ASSERT_EQ(table.entries(), model.size());
  }
  std::vector<std::pair<std::string, std::string>> seen;
  for (const MemtableEntry& entry : table.ordered(Space::kData))
    seen.emplace_back(entry.key(), entry.value());
  EXPECT_EQ(seen, decltype(seen)(model.begin(), model.end()));
}

TEST(Memtable, PrefetchAcceptsDuplicateAndMissingKeys) {
  Memtable table;
  table.put(Space::kData, "a", "one");
  const std::vector<BytesView> keys(100, "a");
  table.prefetch(Space::kData, keys);
  table.prefetch(Space::kPage, std::array<BytesView, 2>{"a", "unknown"});
  EXPECT_EQ(value_of(table, "a"), "one");
}

// Entries can be reallocated or freed between prefetch() and find().
TEST(Memtable, FindSeesChangesAfterPrefetch) {
  Memtable table;
  std::map<Bytes, Bytes> model;
  Random random(1);
  for (int step = 0; step < 2000; ++step) {
    std::vector<Bytes> keys(8);
    for (Bytes& key : keys) key = std::to_string(random.below(12));
    table.prefetch(Space::kData, std::vector<BytesView>(keys.begin(), keys.end()));
    for (const Bytes& key : keys) {
      const Bytes& other = keys[random.below(keys.size())];
      if (random.chance(1, 100)) {
        table.clear();
        model.clear();
      } else if (random.chance(1, 4)) {
        table.remove_entry(Space::kData, other);
        model.erase(other);
      } else {
        table.put(Space::kData, other, model[other] = Bytes(random.below(1000), 'v'));
      }
      const MemtableEntry* const entry = table.find(Space::kData, key);
      ASSERT_EQ(entry != nullptr, model.contains(key));
      ASSERT_TRUE(entry == nullptr || entry->value() == model[key]);
    }
  }
}

}  // namespace
}  // namespace kvcluster::storage
