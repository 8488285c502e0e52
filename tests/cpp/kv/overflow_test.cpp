// Tests that long keys and values are stored once, in overflow pages, and that all other pages stay
// small.
#include "kv/state/overflow.hpp"

#include <map>
#include <set>

#include "base/digest.hpp"
#include "base/random.hpp"
#include "kv/big_endian.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

// Counts the bytes that are read and written.
struct TrafficTable : MapTable {
  [[nodiscard]] std::optional<BytesView> get(Space space, BytesView key) const override {
    const auto found = MapTable::get(space, key);
    if (found) traffic += found->size();
    return found;
  }
  void put(Space space, BytesView key, BytesView value) override {
    traffic += value.size();
    MapTable::put(space, key, value);
  }

  mutable std::size_t traffic = 0;
};

class OverflowPages : public testing::Test {
 protected:
  void TearDown() override {
    machine.run_line("DEL key copy");
    EXPECT_EQ(page_bytes(), 0U);
    EXPECT_TRUE(machine.hash_is_consistent());
  }

  // Frees all garbage, checks the size of each leaf and branch, and returns the size of all pages.
  std::size_t page_bytes() {
    while (machine.state.next_expiry()) machine.advance_time(1);
    std::size_t total = 0;
    machine.table.scan(Space::kPage, big_endian_bytes(1), [&](BytesView, BytesView stored) {
      EXPECT_TRUE(Page(stored).size() == 0 || stored.size() <= Page::kMaxBytes) << stored.size();
      total += stored.size();
      return true;
    });
    return total;
  }

  // Returns a run of one letter plus a short suffix. The length is close to one of the page
  // format's thresholds.
  static Bytes similar_text(Random& random) {
    constexpr std::size_t kLengths[] = {0, 118, 502, 976, 1020, 16'374};
    const std::size_t base = kLengths[random.below(std::size(kLengths))];
    Bytes text(base + random.below(6), 'm');
    for (auto remaining = random.below(3); remaining > 0; --remaining)
      text += "az"[random.below(2)];
    return text;
  }

  // Replaces the key with a copy of itself. The copy must not share pages with the original.
  void replace_with_copy() {
    machine.run_line("COPY key copy");
    machine.run_line("RENAME copy key");
    page_bytes();
  }

  const Bytes mebibyte = Bytes(1U << 20U, 'm');
  BasicMachine<TrafficTable> machine;
};

TEST_F(OverflowPages, SortedSetMatchesModel) {
  Random random(1);
  std::set<std::pair<std::uint64_t, Bytes>> model;
  for (int step = 1; step <= 3000; ++step) {
    SCOPED_TRACE(step);
    const Bytes member = similar_text(random);
    const auto existed =
        std::erase_if(model, [&](const auto& entry) { return entry.second == member; });
    if (random.chance(1, 4)) {
      ASSERT_EQ(machine.run({"ZREM", "key", member}), std::to_string(existed));
    } else {
      const auto added = model.emplace(random.below(2), member).first;
      ASSERT_EQ(machine.run({"ZADD", "key", std::to_string(added->first), member}),
                std::to_string(1 - existed));
      ASSERT_EQ(machine.run({"ZRANK", "key", member}),
                std::to_string(std::distance(model.begin(), added)));
    }
    if (step % 150 != 0) continue;
    const auto last = static_cast<std::ptrdiff_t>(3 + random.below(model.size() - 3));
    machine.run({"ZREMRANGEBYRANK", "key", "3", std::to_string(last)});
    model.erase(std::next(model.begin(), 3), std::next(model.begin(), last + 1));
    if (random.chance(1, 3)) machine.run_line("ZUNIONSTORE key 1 key");
    if (random.chance(1, 3)) replace_with_copy();
    page_bytes();
    const std::string scanned = machine.run_line("ZSCAN key 0 COUNT 9999");
    std::vector<Reply> members;
    for (const auto& [score, name] : model) {
      members.push_back(Reply::bulk(name));
      ASSERT_TRUE(scanned.contains(reply_string(members.back()) + " \"" + std::to_string(score)));
    }
    ASSERT_TRUE(machine.run_line("ZRANGE key 0 -1") == reply_string(Reply::array(members)));
  }
}

TEST_F(OverflowPages, HashMatchesModel) {
  Random random(2);
  std::map<Bytes, Bytes> model;
  for (int step = 1; step <= 3000; ++step) {
    SCOPED_TRACE(step);
    const Bytes field = similar_text(random);
    const bool existed = model.contains(field);
    ASSERT_TRUE(machine.run({"HGET", "key", field}) ==
                (existed ? '"' + model[field] + '"' : "nil"));
    ASSERT_EQ(machine.run({"HSTRLEN", "key", field}), std::to_string(model[field].size()));
    if (random.chance(1, 4)) {
      model.erase(field);
      ASSERT_EQ(machine.run({"HDEL", "key", field}), existed ? "1" : "0");
    } else {
      model[field] = similar_text(random);
      ASSERT_EQ(machine.run({"HSET", "key", field, model[field]}), existed ? "0" : "1");
    }
    if (step % 500 == 0) replace_with_copy();
  }
}

TEST_F(OverflowPages, LongMembersAreStoredOnce) {
  for (int i = 0; i < 20; ++i) machine.run({"ZADD", "key", "0", mebibyte + std::to_string(i)});
  EXPECT_LT(page_bytes(), 22 * mebibyte.size());
  EXPECT_EQ(machine.run({"ZLEXCOUNT", "key", "-", "(" + mebibyte + "2"}), "12");
}

TEST_F(OverflowPages, MemberDoesNotCollideWithItsDigest) {
  const Bytes digest(blake2b_256(mebibyte).view());
  EXPECT_EQ(machine.run({"ZADD", "key", "1", mebibyte, "2", digest}), "2");
}

TEST_F(OverflowPages, SmallDirectWriteSkipsOverflowPages) {
  const auto expect_cheap = [&](const Words& command) {
    machine.table.traffic = 0;
    machine.run(command);
    EXPECT_LT(machine.table.traffic, mebibyte.size() / 10) << command[0];
  };
  for (int i = 0; i < 20; ++i) machine.run({"ZADD", "key", "0", mebibyte + std::to_string(i)});
  for (std::size_t bytes = 100; bytes < 2000; bytes += 50)
    expect_cheap({"ZADD", "key", "0", Bytes(bytes, 'm')});
  const auto start_with = [&](const Words& command) {
    machine.run_line("DEL key");
    machine.run(command);
    page_bytes();
  };
  start_with({"RPUSH", "key", mebibyte});
  expect_cheap({"LPUSH", "key", "x"});
  start_with({"HSET", "key", "field", mebibyte});
  expect_cheap({"HSETNX", "key", "field", "x"});
  expect_cheap({"HINCRBY", "key", "field", "1"});
  start_with({"XADD", "key", "1-1", "field", mebibyte});
  machine.run_line("XGROUP CREATE key group 0");
  machine.run({"XREADGROUP", "GROUP", "group", mebibyte, "STREAMS", "key", ">"});
  expect_cheap(split_command("XACK key group 1-1"));
  expect_cheap(split_command("XADD key MINID 1-1 * field value"));
}

TEST(LeafEntries, ExpiryTimeRoundTrip) {
  const Bytes stored = encode_leaf_entry({.item = {"field", "value", kStartMs}});
  const Bytes leaf = Page::build(0, std::vector<BytesView>{stored});
  EXPECT_EQ(Page(leaf).item(0).expire_at_ms, kStartMs);
  EXPECT_EQ(Page(leaf).item(0).key, "field");
  EXPECT_EQ(Page(leaf).item(0).value, "value");
}

}  // namespace
}  // namespace kvcluster::kv
