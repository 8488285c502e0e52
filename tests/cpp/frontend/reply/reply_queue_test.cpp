#include "frontend/reply/reply_queue.hpp"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "base/random.hpp"
#include "frontend/hash_slot.hpp"

namespace kvcluster::frontend {
namespace {

constexpr std::uint64_t kMask = 0xFF;

void fill(ReplyQueue& queue, std::uint64_t number, BytesView text) {
  ASSERT_NE(queue.find(number & kMask, kMask), nullptr);
  queue.fill(number & kMask, kMask).append(text);
  queue.flush_ready();
}

TEST(ReplyQueue, ReadyReplyIsSentImmediately) {
  wire::OutputBuffer out;
  ReplyQueue queue(out);
  queue.add_ready().append("a");
  EXPECT_EQ(out.tail(), "a");
  EXPECT_TRUE(queue.empty());
}

TEST(ReplyQueue, LargeRingIsFreedWhenEmpty) {
  wire::OutputBuffer out;
  ReplyQueue queue(out);
  const auto number = queue.add_pending({});
  for (int i = 0; i < 1000; ++i) queue.add_ready().append("b");
  queue.fill(number, kReplyNumberMask).append("a");
  queue.flush_ready();
  EXPECT_EQ(queue.memory_bytes(), 0U);
  EXPECT_EQ(queue.pending_at(number), nullptr);
}

TEST(ReplyQueue, FlushStopsAtTheGivenReply) {
  wire::OutputBuffer out;
  ReplyQueue queue(out);
  const auto number = queue.add_pending({});
  queue.add_ready().append("b");
  queue.fill(number, kMask).append("a");
  queue.flush_ready(number);
  EXPECT_EQ(out.tail(), "a");
}

TEST(ReplyQueue, MessageBehindADiscardedReplyIsDiscarded) {
  wire::OutputBuffer out;
  ReplyQueue queue(out);
  const auto number = queue.add_pending({});
  queue.hold_messages();
  queue.add_message({"message", nullptr});
  queue.discard_from(number, kMask);
  fill(queue, number, "a");
  EXPECT_EQ(out.size(), 0U);
  EXPECT_EQ(queue.held_bytes(), 0U);
}

TEST(ReplyQueue, SharedMessageWaitsBehindFenceWithoutCopy) {
  wire::OutputBuffer out;
  ReplyQueue queue(out);
  const auto number = queue.add_pending({});
  queue.hold_messages();
  const std::size_t memory = queue.memory_bytes();
  queue.add_message({"message", nullptr});
  EXPECT_EQ(queue.held_bytes(), 7U);
  EXPECT_EQ(queue.memory_bytes(), memory);
  queue.add_ready().append(">");
  fill(queue, number, "<");
  wire::OutputBuffer::Scratch scratch;
  EXPECT_EQ(out.front(scratch), "<message>");
  EXPECT_EQ(queue.held_bytes(), 0U);
}

TEST(ReplyQueue, ReadyReplyWaitsBehindPendingReply) {
  wire::OutputBuffer out;
  ReplyQueue queue(out);
  const auto number = queue.add_pending({});
  queue.add_ready().append("b");
  EXPECT_EQ(out.tail(), "");
  EXPECT_EQ(queue.held_bytes(), 1U);
  fill(queue, number, "a");
  EXPECT_EQ(out.tail(), "ab");
  EXPECT_EQ(queue.held_bytes(), 0U);
}

TEST(ReplyQueue, FindReturnsOnlyPendingEntries) {
  wire::OutputBuffer out;
  ReplyQueue queue(out);
  queue.add_pending({});
  const auto second = queue.add_pending({.hash_slot = 7});
  ASSERT_NE(queue.find(second, kMask), nullptr);
  EXPECT_EQ(queue.find(second, kMask)->hash_slot, 7);
  fill(queue, second, "b");
  EXPECT_EQ(queue.find(second, kMask), nullptr);
  EXPECT_EQ(queue.find(second + 1, kMask), nullptr);
}

TEST(ReplyQueue, RandomCompletionsPreserveCommandOrder) {
  const std::uint64_t seed = 20'251'120;
  Random random(seed);
  wire::OutputBuffer out;
  Bytes expected;
  ReplyQueue queue(out);
  std::vector<std::uint64_t> pending;
  for (int step = 0; step < 20'000; ++step) {
    if (queue.size() < 200 && random.chance(1, 2)) {
      const auto number = queue.add_pending({});
      pending.push_back(number);
      expected += std::to_string(number) + ",";
    } else if (!pending.empty()) {
      const std::size_t index = random.below(pending.size());
      fill(queue, pending[index], std::to_string(pending[index]) + ",");
      pending.erase(pending.begin() + static_cast<std::ptrdiff_t>(index));
    }
  }
  while (!pending.empty()) {
    fill(queue, pending.back(), std::to_string(pending.back()) + ",");
    pending.pop_back();
  }
  EXPECT_EQ(out.tail(), expected) << "seed " << seed;
  EXPECT_EQ(queue.held_bytes(), 0U);
}

TEST(HashSlot, MatchesClusterSpecification) {
  EXPECT_EQ(hash_slot("123456789"), 0x31C3 % kHashSlots);
  EXPECT_EQ(hash_slot("foo"), 12182);
  EXPECT_EQ(hash_slot(""), 0);
}

TEST(HashSlot, HashTags) {
  EXPECT_EQ(hash_slot("{user1000}.following"), hash_slot("user1000"));
  EXPECT_EQ(hash_slot("foo{bar}{zap}"), hash_slot("bar"));
  EXPECT_EQ(hash_slot("foo{{bar}}zap"), hash_slot("{bar"));
  EXPECT_NE(hash_slot("foo{}{bar}"), hash_slot("bar"));
  EXPECT_NE(hash_slot("foo{bar"), hash_slot("bar"));
}

}  // namespace
}  // namespace kvcluster::frontend
