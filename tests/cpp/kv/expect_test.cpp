// What is about to be applied is brought near, and nothing else comes of that.
#include <vector>

#include "base/random.hpp"
#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

struct WatchedTable final : MapTable {
  void prefetch(Space space, std::span<const BytesView> keys) const override {
    if (space == Space::kPage) pages.insert(pages.end(), keys.begin(), keys.end());
  }
  mutable std::vector<Bytes> pages;
};

class Expect : public testing::Test {
 protected:
  static constexpr int kNames = 5000;  // with a page of their own above the branches

  Expect() { state.apply_genesis({Index(1), Term(1)}, test_key(), "genesis"); }

  static Bytes name(int number) { return Bytes(100, 'n') + std::to_string(number); }
  Bytes entry(const Words& words) const {
    Bytes request;
    EXPECT_TRUE(encode_words(words, request));
    Bytes payload;
    StateMachine::encode_entry(kStartMs, request, payload);
    return payload;
  }
  void apply(const Words& words) { state.apply({state.applied().next(), Term(1)}, entry(words)); }
  // For each of two such commands.
  std::vector<Bytes> pages_brought_for(const Words& words) {
    const Bytes payload = entry(words);
    table.pages.clear();
    state.expect(std::vector<BytesView>{payload, payload});
    const auto half = table.pages.begin() + std::ssize(table.pages) / 2;
    EXPECT_TRUE(std::equal(table.pages.begin(), half, half, table.pages.end()));
    return {table.pages.begin(), half};
  }

  // Two keys of each type, one after the other, grow, shrink, go and come back. The names are long,
  // so that pages on all levels are split and joined all the time.
  static Words busy_command(Random& random, int round) {
    const int type = round % 3;
    const Bytes key = std::to_string(type) + (random.below(20) == 0 ? "other" : "");
    const Bytes member = name(static_cast<int>(random.below(1500)));
    const Words add[] = {{"HSET", key, member, Bytes(random.below(500), 'v')},
                         {"SADD", key, member},
                         {"ZADD", key, std::to_string(random.below(100)), member}};
    const Words remove[] = {{"HDEL", key, member}, {"SREM", key, member}, {"ZREM", key, member}};
    if (random.below(6000) == 0) return {"RENAME", key, std::to_string(type) + "other"};
    const bool grows = round / 240 % 2 == 0;
    return random.below(10) < (grows ? 9U : 1U) ? add[type] : remove[type];
  }

  // Gives the state hash at the end.
  std::string compare_with_a_machine_that_expects_nothing() {
    Machine plain;
    Random random(1);
    for (int round = 0; round < 900 && !HasFailure(); ++round) {
      std::vector<Bytes> payloads(StateMachine::kExpectedEntries);
      for (Bytes& payload : payloads) payload = entry(busy_command(random, round));
      state.expect(std::vector<BytesView>(payloads.begin(), payloads.end()));
      for (const Bytes& payload : payloads) {
        EXPECT_EQ(shown(state.apply({state.applied().next(), Term(1)}, payload)),
                  shown(plain.apply(payload)));
      }
      EXPECT_EQ(state.digests(), plain.state.digests()) << round;
    }
    EXPECT_GT(table.pages.size(), 10'000U);
    return state.digests().state.hex();
  }

  WatchedTable table;
  StateMachine state{table};
};

TEST_F(Expect, BringsTheLeafThatHoldsAName) {
  for (int i = 0; i < kNames; ++i) {
    apply({"HSET", "h", name(i), "v"});
    apply({"SADD", "s", name(i)});
    apply({"ZADD", "z", "1", name(i)});
  }
  for (const Words& words :
       {Words{"HSET", "h", name(7), "x"}, Words{"HINCRBY", "h", name(8), "1"},
        Words{"SADD", "s", name(kNames - 2)}, Words{"ZINCRBY", "z", "2", name(kNames - 2)}}) {
    for (int i = 0; i < 2; ++i) apply(words);  // from here on there are copies of its branches
    const Digests before = state.digests();
    const std::vector<Bytes> pages = pages_brought_for(words);
    ASSERT_EQ(pages.size(), 1U) << words[0];
    const BytesView leaf = table.get(Space::kPage, pages[0]).value();
    EXPECT_TRUE(Page(leaf).is_leaf()) << words[0];
    EXPECT_TRUE(leaf.contains(words[words[0] == "ZINCRBY" ? 3 : 2])) << words[0];
    EXPECT_EQ(state.digests(), before);
  }
}

TEST_F(Expect, BringsALeafThatHasJustBeenSplitOff) {
  for (int i = 0; i < kNames; ++i) apply({"HSET", "h", name(i), "v"});
  apply({"HSET", "h", name(7), "v"});  // from here on there are copies of its branches
  const Words splits = {"HSET", "h", name(7), Bytes(Page::kFullBytes, 'v')};
  apply(splits);
  EXPECT_EQ(pages_brought_for(splits).size(), 1U);
}

TEST_F(Expect, BringsAlsoTheLeafWhereANewScoreBelongs) {
  for (int i = 0; i < kNames; ++i) apply({"ZADD", "z", std::to_string(2 * i), name(i)});
  // The first splits a leaf; after the second there are copies of the branches again.
  for (const char* score : {"4002.25", "4002.5"}) apply({"ZADD", "z", score, name(7)});
  const std::vector<Bytes> pages = pages_brought_for({"ZADD", "z", "4002.5", name(7)});
  ASSERT_EQ(pages.size(), 2U);
  for (const Bytes& page : pages) {
    EXPECT_TRUE(table.get(Space::kPage, page).value().contains(name(7)));
  }
}

// Nodes of other versions must come to the same pages: another hash takes a feature level.
TEST_F(Expect, ChangesNeitherRepliesNorPages) {
  EXPECT_EQ(compare_with_a_machine_that_expects_nothing(),
            "368e857f3eb1a802b3e6ae2e10b9913606c82946a66ede30cc2bab5782a04d59");
}

TEST_F(Expect, KeepsNoWayThroughThePagesOfBeforeASnapshot) {
  Machine ahead;
  for (int i = 0; i < kNames; ++i) {
    apply({"HSET", "h", name(i), "v"});
    ahead.run({"HSET", "h", name(i), "v"});
  }
  const Words last = {"HSET", "h", name(7), Bytes(2 * Page::kFullBytes, 'v')};  // in another page
  ahead.run(last);
  apply({"HSET", "h", name(7), "v"});  // from here on there are copies of its branches
  ASSERT_EQ(pages_brought_for(last).size(), 1U);
  Bytes meta;
  ahead.state.encode_meta(meta);
  static_cast<MapTable&>(table) = ahead.table;
  ASSERT_TRUE(state.restore(meta));
  Bytes request;
  ASSERT_TRUE(encode_words({"HSTRLEN", "h", name(7)}, request));
  EXPECT_EQ(shown(state.read(request, kStartMs)), std::to_string(last[3].size()));
}

TEST_F(Expect, BringsNoPageWhereThereIsNone) {
  apply({"SET", "string", "v"});
  apply({"HSET", "short", "f", "v"});
  apply({"XADD", "stream", "*", "f", "v"});
  for (const char* key : {"missing", "string", "short", "stream"}) {
    EXPECT_TRUE(pages_brought_for({"HSET", key, "f", "v"}).empty()) << key;
  }
}

}  // namespace
}  // namespace kvcluster::kv
