// Tests for SCAN. A cursor is a position in the key order. It is valid on every node, regardless of
// later writes.
#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <set>

#include "base/random.hpp"
#include "kv/commands/generic/scan_cursor.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

struct ScanPage {
  std::string cursor;
  std::vector<std::string> keys;
};

ScanPage scan(Machine& machine, const std::string& cursor, const Words& options = {}) {
  Words words = {"SCAN", cursor};
  words.insert(words.end(), options.begin(), options.end());
  Bytes encoded;
  EXPECT_TRUE(encode_words(words, encoded));
  const Reply reply = machine.run_encoded(encoded, false);
  const auto& parts = std::get<Array>(reply.value).items;
  ScanPage page{.cursor = std::get<BulkString>(parts[0].value).bytes, .keys = {}};
  for (const Reply& key : std::get<Array>(parts[1].value).items) {
    page.keys.push_back(std::get<BulkString>(key.value).bytes);
  }
  return page;
}

// Runs a full scan and returns all keys. Calls `after_page` after each page.
std::vector<std::string> scan_all(Machine& machine, const Words& options = {},
                                  const std::function<void(const ScanPage&)>& after_page = {}) {
  std::vector<std::string> all;
  std::string cursor = "0";
  do {
    const ScanPage page = scan(machine, cursor, options);
    all.insert(all.end(), page.keys.begin(), page.keys.end());
    cursor = page.cursor;
    if (after_page) after_page(page);
  } while (cursor != "0" && all.size() < 1'000'000);
  return all;
}

Words all_keys(Machine& machine) { return scan_all(machine, {"COUNT", "10000"}); }

// Generates a key. `family` selects one of several realistic or pathological naming schemes.
std::string make_scan_key(int family, int number, Random& random) {
  switch (family) {
    case 0:
      return fmt::format("user:{}", number);
    case 1:
      return fmt::format("cache:v2:product:{:016x}{:016x}", random.next(), random.next());
    case 2:
      return fmt::format("user:{}:profile:settings:theme:{}", number / 50, number % 50);
    case 3:
      return std::string(1 + static_cast<std::size_t>(number) % kMaxShortKeyBytes, 'x');
    case 4: {
      Bytes key;
      for (std::uint64_t remaining = random.between(1, 4); remaining > 0; --remaining) {
        key.push_back(static_cast<char>(random.below(4) == 0 ? 0 : random.below(256)));
      }
      return key;
    }
    default:
      return fmt::format("{}", number);
  }
}

void fill(Machine& machine, int family, int count, Random& random) {
  for (int number = 0; number < count; ++number) {
    machine.run({"SET", make_scan_key(family, number, random), "v"});
  }
}

TEST(Scan, ReturnsEachKeyOnceInOrder) {
  for (int family = 0; family < 6; ++family) {
    Random random(7);
    Machine machine;
    fill(machine, family, 3000, random);
    const auto found = scan_all(machine);
    EXPECT_TRUE(std::ranges::is_sorted(found)) << family;
    EXPECT_EQ(std::set(found.begin(), found.end()).size(), found.size()) << family;
    EXPECT_EQ(found.size(), machine.state.key_count()) << family;
  }
}

TEST(Scan, PageSizeApproximatesCount) {
  for (int family = 0; family < 6; ++family) {
    Random random(8);
    Machine machine;
    fill(machine, family, 3000, random);
    std::size_t pages = 0;
    const std::size_t keys =
        scan_all(machine, {"COUNT", "50"}, [&](const ScanPage&) { ++pages; }).size();
    EXPECT_GE(50 * pages, keys / 2) << family;
  }
}

TEST(Scan, CursorIsValidOnAnyNode) {
  Random random(9);
  Machine node_a;
  Machine node_b;
  for (int number = 0; number < 2000; ++number) {
    const Words words = {"SET", make_scan_key(0, number, random), "v"};
    node_a.run(words);
    node_b.run(words);
  }
  std::vector<std::string> found;
  std::string cursor = "0";
  bool use_a = true;
  do {
    const ScanPage page = scan(use_a ? node_a : node_b, cursor, {"COUNT", "7"});
    use_a = !use_a;
    found.insert(found.end(), page.keys.begin(), page.keys.end());
    cursor = page.cursor;
  } while (cursor != "0");
  EXPECT_EQ(found, all_keys(node_a));
}

// A key that exists throughout the scan must be returned, even if other keys, including scan
// anchors, are added and deleted.
TEST(Scan, ReturnsAllStableKeys) {
  for (std::uint64_t seed = 0; seed < 20; ++seed) {
    Random random(seed);
    Machine machine;
    const int family = static_cast<int>(seed % 6);
    fill(machine, family, 1000, random);
    std::set<std::string> stable_keys;
    for (const std::string& key : all_keys(machine)) {
      if (random.chance(1, 3)) stable_keys.insert(key);
    }
    const auto found = scan_all(machine, {}, [&](const ScanPage& page) {
      for (const std::string& key : page.keys) {
        if (!stable_keys.contains(key) && random.chance(9, 10)) machine.run({"DEL", key});
      }
      for (int i = 0; i < 5; ++i) {
        machine.run(
            {"SET", make_scan_key(family, static_cast<int>(random.below(1000)), random), "v"});
      }
    });
    const std::set<std::string> seen(found.begin(), found.end());
    EXPECT_TRUE(std::ranges::includes(seen, stable_keys)) << "seed " << seed;
    EXPECT_LT(found.size(), 10'000U) << "seed " << seed;
    EXPECT_TRUE(machine.hash_is_consistent());
  }
}

TEST(Scan, DeleteWhileScanning) {
  Random random(10);
  Machine machine;
  fill(machine, 0, 5000, random);
  scan_all(machine, {"COUNT", "100"}, [&](const ScanPage& page) {
    Words words = {"DEL"};
    words.insert(words.end(), page.keys.begin(), page.keys.end());
    if (words.size() > 1) machine.run(words);
  });
  EXPECT_EQ(machine.state.key_count(), 0U);
}

TEST(Scan, ResumesAfterRestart) {
  Random random(11);
  Machine machine;
  fill(machine, 0, 1000, random);
  const ScanPage page = scan(machine, "0", {"COUNT", "100"});
  Bytes meta;
  machine.state.encode_meta(meta);
  StateMachine restored(machine.table);
  ASSERT_TRUE(restored.restore(meta));
  Bytes next;
  ASSERT_TRUE(encode_words({"SCAN", page.cursor, "COUNT", "100"}, next));
  EXPECT_EQ(restored.read(next, 0), machine.run_encoded(next, false));
}

TEST(Scan, NoDuplicatesWhenCursorKeyIsDeleted) {
  Random random(12);
  Machine machine;
  fill(machine, 1, 2000, random);
  const auto found = scan_all(machine, {"COUNT", "50"}, [&](const ScanPage& page) {
    machine.run({"DEL", scan(machine, page.cursor).keys.front()});
    for (int i = 0; i < 100; ++i) {
      const std::string key = make_scan_key(1, i, random);
      machine.run({"SET", key, "v"});
      machine.run({"DEL", key});
    }
  });
  EXPECT_EQ(std::ranges::adjacent_find(found, std::greater_equal()), found.end());
}

TEST(Scan, TerminatesDespiteInserts) {
  constexpr int kKeys = 1000;
  Machine machine;
  int created = 0;
  const auto replace_oldest = [&](int count) {
    for (; count > 0; --count, ++created) {
      machine.run({"SET", fmt::format("job:{:08}", created + kKeys), "v"});
      machine.run({"DEL", fmt::format("job:{:08}", created)});
    }
  };
  replace_oldest(kKeys);
  const auto found = scan_all(machine, {}, [&](const ScanPage&) {
    if (created < 20 * kKeys) replace_oldest(100);
  });
  EXPECT_LT(found.size(), 2U * kKeys);
}

TEST(Scan, LongCommonPrefix) {
  Machine machine;
  const std::string prefix(600, 'p');
  for (int i = 0; i < 1000; ++i) machine.run({"SET", prefix + std::to_string(i), "v"});
  const auto found = scan_all(machine, {"MATCH", prefix + "*"},
                              [](const ScanPage& page) { EXPECT_LT(page.keys.size(), 200U); });
  EXPECT_EQ(found.size(), 1000U);
  EXPECT_EQ(std::set(found.begin(), found.end()).size(), 1000U);
}

TEST(ScanAnchors, EvictsOldestTombstones) {
  constexpr std::size_t kTombstones = 8;
  MapTable table;
  Meter meter;
  MeteredTable metered(table, meter);
  ScanAnchors anchors(metered, kTombstones);
  std::vector<std::uint32_t> numbers;
  for (int i = 0; numbers.size() < 5 * kTombstones; ++i) {
    const Bytes position = std::to_string(i);
    for (std::size_t repeat = 0; repeat < 3; ++repeat) {
      anchors.key_added({}, position, 1);
      if (const auto anchor = anchors.at({}, position); anchor && repeat == 0)
        numbers.push_back(anchor->number);
      anchors.key_deleted({}, position, true);
    }
  }
  for (std::size_t i = 0; i < numbers.size(); ++i) {
    EXPECT_EQ(anchors.position_of({}, numbers[i]).has_value(), i + kTombstones >= numbers.size());
  }
}

class ScanTombstones : public testing::Test {
 protected:
  static constexpr WallMillis kPeriod = ScanAnchors::kSweepPeriodMs;

  static void set_and_delete(Machine& target, const std::string& prefix) {
    for (int i = 0; i < 500; ++i) {
      target.run({"SET", prefix + std::to_string(i), "v"});
      target.run({"DEL", prefix + std::to_string(i)});
    }
  }
  // Advances the clock, and applies the purge entries that a leader would propose meanwhile.
  static void wait(Machine& target, WallMillis duration) {
    const WallMillis end = target.clock_ms + duration;
    const auto due = [&] { return target.state.expiry_deadline(end).value_or(kNoDeadline); };
    while (due() <= end) target.advance_time(due() - std::min(due(), target.clock_ms));
    target.clock_ms = end;
  }
  static int records_with(const Machine& target, BytesView name) {
    int count = 0;
    for (const SpaceSpec& spec : kSpaces) {
      target.table.scan(spec.space, {}, [&](BytesView key, BytesView value) {
        count += key.contains(name) || value.contains(name) ? 1 : 0;
        return true;
      });
    }
    return count;
  }

  Machine machine;
};

TEST_F(ScanTombstones, LastForOneOrTwoPeriods) {
  for (int round = 0; round < 2; ++round) {
    set_and_delete(machine, "early");
    wait(machine, kPeriod - 1);
    set_and_delete(machine, "late");
    const int late = records_with(machine, "late");
    EXPECT_GT(late, 0);
    wait(machine, kPeriod);
    EXPECT_EQ(records_with(machine, "late"), late);
    wait(machine, 1);
    EXPECT_EQ(records_with(machine, "early") + records_with(machine, "late"), 0);
    EXPECT_EQ(machine.state.expiry_deadline(kNoDeadline), std::nullopt);
  }
}

TEST_F(ScanTombstones, AreRenewedByAnotherDeletion) {
  set_and_delete(machine, "lock");
  const int count = records_with(machine, "lock");
  wait(machine, 2 * kPeriod - 1);
  set_and_delete(machine, "lock");
  wait(machine, kPeriod);
  EXPECT_EQ(records_with(machine, "lock"), count);
}

TEST_F(ScanTombstones, FlushDropsOnlyThoseOfItsDatabases) {
  for (const std::size_t keys :
       {std::size_t{0}, std::size_t{500}, Keyspace::kSmallFlushRecords + 1}) {
    machine.database = 1;
    machine.run({"SET", "kept", "v"});
    set_and_delete(machine, "other");
    const int others = records_with(machine, "other");
    machine.database = 0;
    set_and_delete(machine, "gone");
    for (std::size_t i = 0; i < keys; ++i) machine.run({"SET", fmt::format("gone:{}", i), "v"});
    machine.run({"FLUSHDB"});
    wait(machine, 0);
    EXPECT_EQ(records_with(machine, "gone"), 0) << keys;
    EXPECT_EQ(records_with(machine, "other"), others) << keys;
    machine.run({"FLUSHALL"});
    wait(machine, 0);
    EXPECT_EQ(records_with(machine, "other"), 0) << keys;
  }
}

TEST_F(ScanTombstones, OfAnEarlierLevelGoAfterTheRaiseAndARestart) {
  Machine old(kFifthLevel);
  set_and_delete(old, "name");
  old.run({"FLUSHALL"});
  wait(old, 3 * kPeriod);
  EXPECT_GT(records_with(old, "name"), 0);
  old.state.set_level(kSixthLevel);
  for (int restart = 0; restart < 4; ++restart) {
    Bytes meta;
    old.state.encode_meta(meta);
    ASSERT_TRUE(old.state.restore(meta));
    wait(old, kPeriod / 4);
  }
  EXPECT_EQ(records_with(old, "name"), 0);
}

// Records which keys are read.
class ReadTrackingTable final : public MapTable {
 public:
  std::optional<BytesView> get(Space space, BytesView key) const override {
    if (space == Space::kData) keys_read.emplace(key);
    return MapTable::get(space, key);
  }

  mutable std::set<Bytes> keys_read;
};

// Each additional key could cost a random disk read.
TEST(Scan, WriteReadsNoOtherKeys) {
  ReadTrackingTable table;
  StateMachine state(table);
  state.apply_genesis({.index = Index(1), .term = Term(1)}, test_key(), "genesis");
  const auto run = [&](const Words& words) {
    Bytes encoded;
    ASSERT_TRUE(encode_words(words, encoded));
    Bytes payload;
    StateMachine::encode_entry(kStartMs, encoded, payload);
    table.keys_read.clear();
    state.apply({.index = state.applied().next(), .term = Term(1)}, payload);
    for (const Bytes& key : table.keys_read) EXPECT_EQ(key, TableKey({}, words[1]).view());
  };
  for (int number = 0; number < 2000; ++number) {
    run({"SET", fmt::format("key:{}", number), "v"});
    if (number % 2 == 1) run({"DEL", fmt::format("key:{}", number / 2)});
  }
}

TEST(Scan, UnknownCursorRestartsScan) {
  Machine machine;
  machine.run({"MSET", "a", "1", "b", "2"});
  for (const std::string cursor : {"12345", "9007199254740991", "18446744073709551615"}) {
    EXPECT_EQ(scan(machine, cursor).keys, (Words{"a", "b"})) << cursor;
  }
  EXPECT_EQ(machine.run({"SCAN", "x"}), "-ERR invalid cursor");
  EXPECT_EQ(machine.run({"SCAN", "-1"}), "-ERR invalid cursor");
}

TEST(Scan, SmallCollectionIgnoresCount) {
  for (const auto& [add, command] :
       {std::pair{"SADD", "SSCAN"}, std::pair{"HSET", "HSCAN"}, std::pair{"ZADD", "ZSCAN"}}) {
    const auto ends_at_once = [&](int members, std::size_t name_bytes) {
      Machine machine;
      for (int i = 0; i < members; ++i) {
        const std::string name = fmt::format("{:0{}}", i, name_bytes);
        machine.run({add, "k", command[0] == 'Z' ? "1" : name, name});
      }
      return machine.run({command, "k", "0", "COUNT", "5"}).starts_with(R"(["0" )");
    };
    const int limit = command[0] == 'H' ? 512 : 128;  // Redis's defaults
    EXPECT_TRUE(ends_at_once(limit, 64)) << command;
    EXPECT_FALSE(ends_at_once(limit + 1, 64)) << command;
    EXPECT_FALSE(ends_at_once(limit, 65)) << command;
  }
}

TEST(Scan, MatchPrefixLimitsRange) {
  Random random(13);
  Machine machine;
  fill(machine, 0, 300, random);
  machine.run({"MSET", "uses", "1", "v:1", "2", "v:2", "3", "w", "4"});
  EXPECT_EQ(scan_all(machine, {"MATCH", "v:*", "COUNT", "1"}), (Words{"v:1", "v:2"}));
  EXPECT_EQ(scan(machine, "0", {"MATCH", "v:*"}).cursor, "0");
  EXPECT_EQ(scan_all(machine, {"MATCH", "*:2?9"}).size(), 10U);
  EXPECT_TRUE(scan_all(machine, {"MATCH", ""}).empty());
}

TEST(Scan, InvalidOptions) {
  Machine machine;
  EXPECT_EQ(machine.run({"SCAN", "0", "COUNT", "0"}), "-ERR syntax error");
  EXPECT_EQ(machine.run({"SCAN", "0", "COUNT", "x"}),
            "-ERR value is not an integer or out of range");
  EXPECT_EQ(machine.run({"SCAN", "0", "MATCH"}), "-ERR syntax error");
  EXPECT_EQ(machine.run({"SCAN", "0", "FOO", "x"}), "-ERR syntax error");
  EXPECT_EQ(machine.run({"SCAN", "0", "TYPE", "nothing"}), "[\"0\" []]");
}

TEST(ScanCursor, FitsInDoubleAndEncodesStart) {
  constexpr std::uint64_t kStart = (std::uint64_t{1} << 52U) - 1;
  const std::uint64_t encoded = ScanCursor(0, kStart).continue_at(UINT32_MAX);
  EXPECT_LT(encoded, std::uint64_t{1} << 53U);
  const ScanCursor cursor(encoded, kStart + 1'000'000);
  EXPECT_EQ(cursor.anchor(), UINT32_MAX);
  EXPECT_FALSE(cursor.started_before(kStart));
  EXPECT_TRUE(cursor.started_before(kStart + 100));
}

}  // namespace
}  // namespace kvcluster::kv
