#include "kv/collection/sequence.hpp"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/random.hpp"
#include "kv/collection/dictionary.hpp"
#include "kv/collection/hash.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

class SequenceTest : public ::testing::Test {
 protected:
  [[nodiscard]] std::size_t page_count() const {
    std::size_t count = 0;
    table.scan(Space::kPage, {}, [&](BytesView, BytesView) {
      ++count;
      return true;
    });
    return count;
  }
  // Frees all garbage, as subsequent log entries would.
  void purge() {
    for (int i = 0; i < 10'000 && keyspace.expiry_deadline(10); ++i) {
      keyspace.reclaim(10, 64 * record_cost(0), MutableHash::purge);
    }
    EXPECT_EQ(keyspace.expiry_deadline(10), std::nullopt);
  }
  void expect_consistent_hash() {
    EXPECT_EQ(hash.digest(1),
              recompute_state_checksum(table, {}, test_key(), hash.level(), meter).digest(1));
  }

  MapTable table;
  StateChecksum hash{test_key(), kSecondLevel};
  Meter meter;
  Keyspace keyspace{table, hash, meter};
};

std::string random_item_value(Random& random) {
  const std::size_t sizes[] = {0, 3, 10, 30, 30, 200, 1500, 5000};
  const std::size_t size = sizes[random.below(random.chance(1, 10) ? 8 : 6)];
  return std::string(size, static_cast<char>('a' + random.below(26)));
}

std::vector<std::string> collect_values(const Sequence& sequence, Direction direction,
                                        std::uint64_t offset) {
  std::vector<std::string> found;
  sequence.visit(direction, offset, [&](const Item& item) {
    found.emplace_back(item.value);
    return true;
  });
  return found;
}

TEST_F(SequenceTest, MatchesVectorModel) {
  for (std::uint64_t seed = 1; seed <= 12; ++seed) {
    Random random(seed);
    MutableSequence sequence(keyspace, {});
    std::vector<std::string> model;
    for (int step = 0; step < 3000; ++step) {
      const std::uint64_t size = model.size();
      // Favor inserts early and deletes later.
      const bool grows = random.below(3000) > static_cast<std::uint64_t>(step) / 2;
      if (size == 0 || (grows && random.chance(3, 4))) {
        const std::uint64_t candidates[] = {0, size, random.below(size + 1)};
        const std::uint64_t rank = candidates[random.below(3)];
        const std::string text = random_item_value(random);
        sequence.insert(sequence.at(rank), {{}, text});
        model.insert(model.begin() + static_cast<std::ptrdiff_t>(rank), text);
      } else if (random.chance(1, 3)) {
        const std::uint64_t rank = random.below(size);
        const std::string text = random_item_value(random);
        ASSERT_EQ(sequence.at(rank).item.value, model[rank]) << seed << " " << step;
        sequence.replace(sequence.at(rank), {{}, text});
        model[rank] = text;
      } else {
        const std::uint64_t first = random.below(size);
        const std::uint64_t max_count = random.chance(1, 20) ? size - first : 3;
        const std::uint64_t count = std::min(size - first, 1 + random.below(max_count));
        sequence.erase(first, count);
        const auto begin = model.begin() + static_cast<std::ptrdiff_t>(first);
        model.erase(begin, begin + static_cast<std::ptrdiff_t>(count));
      }
      ASSERT_EQ(sequence.size(), model.size());
      if (step % 100 != 0) continue;
      ASSERT_EQ(collect_values(sequence, Direction::kForward, 0), model) << seed << " " << step;
      const std::uint64_t offset = random.below(model.size() + 1);
      std::vector<std::string> backward(model.rbegin() + static_cast<std::ptrdiff_t>(offset),
                                        model.rend());
      ASSERT_EQ(collect_values(sequence, Direction::kBackward, offset), backward) << seed;
      Bytes stored;
      sequence.encode(stored);
      ASSERT_EQ(collect_values(Sequence(keyspace, stored), Direction::kForward, 0), model);
    }
    sequence.erase(0, sequence.size());
    purge();
    EXPECT_LE(page_count(), 1U) << seed;  // only the page counter remains
    expect_consistent_hash();
  }
}

TEST_F(SequenceTest, FindsByKey) {
  for (std::uint64_t seed = 1; seed <= 8; ++seed) {
    Random random(seed);
    MutableSequence sequence(keyspace, {});
    std::map<std::string, std::string> model;
    for (int step = 0; step < 4000; ++step) {
      const std::string key = "key" + std::to_string(random.below(2000)) +
                              std::string(random.chance(1, 50) ? 1200 : 0, 'x');
      const auto it = model.lower_bound(key);
      const Sequence::Position pos = sequence.find(key);
      ASSERT_EQ(sequence.rank_of(pos),
                static_cast<std::uint64_t>(std::distance(model.begin(), it)));
      ASSERT_EQ(pos.is_first, it == model.begin());
      ASSERT_EQ(pos.is_last, it == model.end());
      ASSERT_EQ(pos.found, it != model.end() && it->first == key);
      if (!pos.found) {
        const std::string value = random_item_value(random);
        sequence.insert(pos, {key, value});
        model[key] = value;
      } else if (random.chance(step < 2000 ? 1 : 3, 4)) {
        ASSERT_EQ(pos.item.value, it->second);
        sequence.erase(sequence.rank_of(pos), 1);
        model.erase(it);
      }
    }
    ASSERT_EQ(sequence.size(), model.size());
    std::vector<std::string> values;
    values.reserve(model.size());
    for (const auto& [key, value] : model) values.push_back(value);
    EXPECT_EQ(collect_values(sequence, Direction::kForward, 0), values);
    sequence.erase(0, sequence.size());
    purge();
  }
  EXPECT_LE(page_count(), 1U);
  expect_consistent_hash();
}

// Search compares the first 8 bytes of a key as an integer, padding short keys with zeros.
TEST_F(SequenceTest, OrdersNearlyIdenticalKeys) {
  Random random(1);
  MutableSequence sequence(keyspace, {});
  std::set<std::string> model;
  for (int step = 0; step < 20'000; ++step) {
    constexpr std::array kBytes = {'\0', '\0', '\0', '\x01', '\xFF'};
    std::string key(random.below(12), '\0');
    for (char& byte : key) byte = kBytes[random.below(kBytes.size())];
    const auto [it, is_new] = model.insert(key);
    const Sequence::Position pos = sequence.find(key);
    ASSERT_EQ(pos.found, !is_new) << step;
    if (step % 10 == 0) {
      ASSERT_EQ(sequence.rank_of(pos),
                static_cast<std::uint64_t>(std::distance(model.begin(), it)));
    }
    if (is_new) sequence.insert(pos, {key, random.chance(1, 2) ? "" : "\xFF\xFF\xFF"});
  }
}

TEST_F(SequenceTest, LargeItemIsNotRewritten) {
  MutableSequence sequence(keyspace, {});
  const std::string large(1U << 20U, 'x');
  sequence.insert(sequence.at(0), {{}, large});
  const std::uint64_t before = keyspace.records().write_cost();
  for (std::uint64_t i = 0; i < 100; ++i) {
    sequence.insert(sequence.at(i % 2 == 0 ? 0 : sequence.size()), {{}, "short"});
  }
  EXPECT_LT(keyspace.records().write_cost() - before, large.size());
}

TEST_F(SequenceTest, AppendAndPrependFillPages) {
  for (const bool at_end : {true, false}) {
    MutableSequence sequence(keyspace, {});
    const std::size_t before = page_count();
    const std::string text(27, 'x');  // 30 bytes per encoded item
    constexpr std::size_t kCount = 10'000;
    for (std::size_t i = 0; i < kCount; ++i) {
      sequence.insert(sequence.at(at_end ? sequence.size() : 0), {{}, text});
    }
    EXPECT_LT(page_count() - before, kCount * 30 / Sequence::kPageBytes * 11 / 10);
  }
}

TEST_F(SequenceTest, ErasedPagesAreFreedIncrementally) {
  MutableSequence sequence(keyspace, {});
  std::vector<std::string> values;
  values.reserve(100'000);
  for (int i = 0; i < 100'000; ++i) values.push_back("value " + std::to_string(i));
  std::vector<Item> items;
  items.reserve(values.size());
  for (const std::string& value : values) items.push_back({{}, value});
  sequence.assign_pages(items);
  EXPECT_EQ(collect_values(sequence, Direction::kForward, 0), values);
  sequence.erase(0, sequence.size());
  const std::size_t before = page_count();
  keyspace.reclaim(10, 64 * record_cost(0), MutableHash::purge);
  EXPECT_GT(page_count(), before - 64);
  EXPECT_LT(page_count(), before);
  purge();
  EXPECT_LE(page_count(), 1U);
}

// Dictionary tests.

TEST_F(SequenceTest, DictionaryMatchesMapModel) {
  for (std::uint64_t seed = 1; seed <= 8; ++seed) {
    Random random(seed);
    MutableSequence names(keyspace, {});
    std::map<std::string, std::string> model;
    const std::uint64_t name_count = seed % 2 == 0 ? 10 : 3000;
    for (int step = 0; step < 4000; ++step) {
      const std::string name = std::to_string(random.below(name_count));
      if (random.chance(2, 3)) {
        const std::string value = random_item_value(random);
        ASSERT_EQ(set_name(names, name, value), !model.contains(name));
        model[name] = value;
      } else {
        ASSERT_EQ(erase_name(names, name), model.erase(name) == 1);
      }
      const Sequence::Position pos = find_name(names, name);
      ASSERT_EQ(pos.found, model.contains(name));
      if (pos.found) {
        ASSERT_EQ(pos.item.value, model[name]);
      }
    }
    std::map<std::string, std::string> scanned;
    std::uint64_t cursor = 0;
    do {
      cursor = scan_names(names, cursor, 7, [&](BytesView name, const Item& item) {
        scanned[std::string(name)] = std::string(item.value);
        return true;
      });
    } while (cursor != 0);
    EXPECT_EQ(scanned, model);
    names.erase(0, names.size());
  }
  purge();
  EXPECT_LE(page_count(), 1U);
}

TEST_F(SequenceTest, ScanReturnsStableNamesOnce) {
  Random random(1);
  MutableSequence names(keyspace, {});
  for (int i = 0; i < 1000; ++i) set_name(names, "stays" + std::to_string(i), {});
  std::map<std::string, int> seen;
  std::uint64_t cursor = 0;
  do {
    cursor = scan_names(names, cursor, 10, [&](BytesView name, const Item&) {
      ++seen[std::string(name)];
      return true;
    });
    for (int i = 0; i < 20; ++i) {
      const std::string name = "passes" + std::to_string(random.below(500));
      if (!set_name(names, name, {})) erase_name(names, name);
    }
  } while (cursor != 0);
  for (int i = 0; i < 1000; ++i) EXPECT_EQ(seen["stays" + std::to_string(i)], 1) << i;
}

}  // namespace
}  // namespace kvcluster::kv
