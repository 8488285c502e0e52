#include "kv/machine/saved_replies.hpp"

#include "kv/machine_fixture.hpp"

namespace kvcluster::kv {
namespace {

class SavedRepliesTest : public testing::Test {
 protected:
  static constexpr std::size_t kSavedBytes = 64U << 10U;
  SavedRepliesTest() { saved.set_max_bytes(kSavedBytes); }

  // The position of each write is its index.
  Index add(BytesView proxy, std::uint64_t stream = 1, const Reply& reply = Reply::ok()) {
    last = last.next();
    saved.add({proxy, 1, stream, last.value()}, last, now, reply, {}, false);
    EXPECT_LE(saved.bytes(), kSavedBytes);
    return last;
  }
  void fill(BytesView proxy) {
    for (int i = 0; i < 2000; ++i) add(proxy);
  }
  [[nodiscard]] std::string positions(BytesView proxy, std::uint64_t stream,
                                      std::uint64_t from) const {
    std::string text;
    for (const SavedReply& reply : saved.find(proxy, stream, from))
      text += std::to_string(reply.position);
    return text;
  }

  SavedReplies saved;
  Index last;
  WallMillis now = kStartMs;
};

TEST_F(SavedRepliesTest, FindsTheLastAnsweredWriteOfAStreamAndAllLaterOnes) {
  for (std::uint64_t i = 0; i < 6; ++i) add("a", 1 + i % 2);
  add("b");
  EXPECT_EQ(positions("a", 1, 0), "135");
  EXPECT_EQ(positions("a", 1, 4), "35");
  EXPECT_EQ(positions("a", 2, 6), "6");
  EXPECT_EQ(positions("a", 3, 0) + positions("c", 1, 0), "");
  saved.erase(Index(3));
  EXPECT_EQ(positions("a", 1, 4), "15");
}

TEST_F(SavedRepliesTest, BusyProxyLosesOnlyItsOwnOldestReplies) {
  add("quiet");
  fill("busy");
  EXPECT_TRUE(saved.is_complete("quiet", Index{}));
  EXPECT_TRUE(saved.is_complete("new", Index{}));
  EXPECT_EQ(positions("quiet", 1, 0), "1");
  const std::uint64_t oldest = saved.find("busy", 1, 0).front().index.value();
  EXPECT_TRUE(saved.is_complete("busy", Index(oldest - 1)));
  EXPECT_FALSE(saved.is_complete("busy", Index(oldest - 2)));
}

TEST_F(SavedRepliesTest, IdleProxyGoesFirstAndStaysIncompleteWhenItReturns) {
  const Index write = add("idle");
  now += 61'000;
  fill("busy");
  EXPECT_EQ(positions("idle", 1, 0), "");
  EXPECT_FALSE(saved.is_complete("idle", Index{}));
  add("idle");
  EXPECT_FALSE(saved.is_complete("idle", Index{}));
  EXPECT_TRUE(saved.is_complete("idle", write));
}

TEST_F(SavedRepliesTest, ManyProxiesStayWithinTheBoundAndNoneSeemsCompleteWithoutItsReply) {
  for (int proxy = 0; proxy < 300; ++proxy) add(std::to_string(proxy));
  for (int proxy = 0; proxy < 300; ++proxy) {
    const Bytes id = std::to_string(proxy);
    EXPECT_TRUE(!saved.is_complete(id, Index{}) || saved.find(id, 1, 0).size() == 1) << id;
  }
}

TEST_F(SavedRepliesTest, RepliesAreIncompleteBeforeARestart) {
  add("a");
  saved.restart(Index(9));
  EXPECT_EQ(saved.bytes(), 0U);
  EXPECT_FALSE(saved.is_complete("a", Index(8)));
  EXPECT_TRUE(saved.is_complete("a", Index(9)));
}

TEST_F(SavedRepliesTest, ReplyOverHalfOfTheMemoryBecomesAnAppliedError) {
  const Reply large = Reply::bulk(Bytes(kSavedBytes / 2 - 100, 'x'));
  add("a", 1, large);
  add("a", 1, Reply::bulk(Bytes(kSavedBytes / 2 + 1, 'x')));
  const std::vector<SavedReply> found = saved.find("a", 1, 0);
  ASSERT_EQ(found.size(), 2U);
  EXPECT_TRUE(reply_string(found[0].reply) == reply_string(large));
  EXPECT_TRUE(reply_string(found[1].reply).starts_with("-APPLIED index=2 "));
}

}  // namespace
}  // namespace kvcluster::kv
