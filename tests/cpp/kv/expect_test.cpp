// What is about to be applied is brought near, and nothing else comes of that.
#include <vector>

#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

struct WatchedTable final : MapTable {
  void prefetch(Space space, std::span<const BytesView> keys) const override {
    if (space == Space::kStream) pages.insert(pages.end(), keys.begin(), keys.end());
  }
  mutable std::vector<Bytes> pages;
};

class Expect : public testing::Test {
 protected:
  static constexpr int kNames = 5000;  // with a page of their own above the branches

  Expect() { state.apply_genesis({Index(1), Term(1)}, test_key(), "genesis"); }

  static Bytes name(int number) { return Bytes(100, 'n') + std::to_string(number); }
  static Bytes entry(const Words& words) {
    Bytes request;
    EXPECT_TRUE(encode_words(words, request));
    Bytes payload;
    StateMachine::encode_entry(kStartMs, request, payload);
    return payload;
  }
  void apply(const Words& words) { state.apply({state.applied().next(), Term(1)}, entry(words)); }
  // For the second of two such commands.
  std::vector<Bytes> pages_brought_for(const Words& words) {
    const Bytes payload = entry(words);
    table.pages.clear();
    state.expect(std::vector<BytesView>{payload, payload});
    return table.pages;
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
        Words{"SADD", "s", name(kNames - 2)}, Words{"ZADD", "z", "2", name(kNames - 2)}}) {
    for (int i = 0; i < 2; ++i) apply(words);  // from here on there are copies of its branches
    const Digests before = state.digests();
    const std::vector<Bytes> pages = pages_brought_for(words);
    ASSERT_EQ(pages.size(), 1U) << words[0];
    const BytesView leaf = table.get(Space::kStream, pages[0]).value();
    EXPECT_TRUE(Page(leaf).is_leaf()) << words[0];
    EXPECT_TRUE(leaf.contains(words[words[0] == "ZADD" ? 3 : 2])) << words[0];
    EXPECT_EQ(state.digests(), before);
  }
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
