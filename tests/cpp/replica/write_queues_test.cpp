#include <gtest/gtest.h>

#include <chrono>

#include "replica/instant_at.hpp"
#include "replica/routing/sent_writes.hpp"

namespace kvcluster::replica {
namespace {

QueuedWrite command(std::uint64_t id, int leader_deadline_ms = 600) {
  return {Origin{kNoNode, id, 7, id}, Slice::copy_of("x"), at(leader_deadline_ms)};
}

TEST(SentWrites, MatchesReplyToRequest) {
  SentWrites writes;
  const Forward first = writes.send({NodeId(2)}, command(10), at(100));
  const Forward second = writes.send({NodeId(2)}, command(11), at(100));
  EXPECT_NE(first.id, second.id);
  EXPECT_EQ(writes.take_replied(NodeId(2), second.id)->origin.id, 11U);
  EXPECT_EQ(writes.take_replied(NodeId(2), first.id)->origin.id, 10U);
  EXPECT_EQ(writes.size(), 0U);
}

TEST(SentWrites, IgnoresReplyFromBeforeRestart) {
  SentWrites earlier(1000);
  const Forward sent = earlier.send({NodeId(2)}, command(10), at(100));
  SentWrites restarted(5'000'000);
  (void)restarted.send({NodeId(2)}, command(10), at(100));
  EXPECT_FALSE(restarted.take_replied(NodeId(2), sent.id));
  EXPECT_EQ(restarted.size(), 1U);
}

TEST(SentWrites, IgnoresReplyFromWrongNode) {
  SentWrites writes;
  const Forward sent = writes.send({NodeId(2)}, command(10), at(100));
  EXPECT_FALSE(writes.take_replied(NodeId(3), sent.id));
  EXPECT_TRUE(writes.take_replied(NodeId(2), sent.id));
}

TEST(SentWrites, IgnoresDuplicateReply) {
  SentWrites writes;
  const Forward sent = writes.send({NodeId(2)}, command(10), at(100));
  EXPECT_TRUE(writes.take_replied(NodeId(2), sent.id));
  EXPECT_FALSE(writes.take_replied(NodeId(2), sent.id));
}

TEST(SentWrites, ReturnsRequestsSentToOldLeaderInOrder) {
  SentWrites writes;
  (void)writes.send({NodeId(2)}, command(10), at(100));
  (void)writes.send({NodeId(3)}, command(11), at(100));
  (void)writes.send({NodeId(2)}, command(12), at(100));
  const auto requests = writes.take_sent_to_others({NodeId(3)});
  ASSERT_EQ(requests.size(), 2U);
  EXPECT_EQ(requests[0].origin.id, 10U);
  EXPECT_EQ(requests[1].origin.id, 12U);
  EXPECT_EQ(writes.size(), 1U);
}

TEST(SentWrites, ReturnsRequestsOnLostLinkInOrder) {
  SentWrites writes;
  (void)writes.send({NodeId(2)}, command(10), at(100));
  (void)writes.send({NodeId(3)}, command(11), at(100));
  (void)writes.send({NodeId(2)}, command(12), at(100));
  const auto lost = writes.take_sent_to(NodeId(2));
  ASSERT_EQ(lost.size(), 2U);
  EXPECT_EQ(lost[0].origin.id, 10U);
  EXPECT_EQ(lost[1].origin.id, 12U);
  EXPECT_EQ(writes.size(), 1U);
}

TEST(WaitingWrites, RequeuePreservesRequestOrder) {
  WaitingWrites waiting;
  waiting.add(command(20));
  waiting.add(command(11));
  waiting.add(command(10));
  const auto taken = waiting.take_except({});
  ASSERT_EQ(taken.size(), 3U);
  EXPECT_EQ(taken[0].origin.id, 10U);
  EXPECT_EQ(taken[1].origin.id, 11U);
  EXPECT_EQ(taken[2].origin.id, 20U);
}

TEST(WaitingWrites, EarlierRequestExpiresWithLaterOne) {
  WaitingWrites waiting;
  waiting.add(command(20, 600));
  waiting.add(command(10, 900));
  EXPECT_EQ(waiting.next_deadline(), at(600));
}

TEST(SentWrites, BlocksConnectionAwaitingOldLeader) {
  SentWrites writes;
  WaitingWrites waiting;
  (void)writes.send({NodeId(2)}, command(10), at(100));
  waiting.add(command(20));
  const auto blocked = writes.blocked_connections({NodeId(3)}, waiting);
  EXPECT_TRUE(blocked.contains(7));
  EXPECT_TRUE(waiting.take_except(blocked).empty());
  EXPECT_TRUE(writes.blocked_connections({NodeId(2)}, waiting).empty());
  EXPECT_EQ(waiting.take_except({}).size(), 1U);
}

// Rejections that the node sent between its two terms as leader may still be in flight.
TEST(SentWrites, ReelectedNodeCountsAsNewLeader) {
  SentWrites writes;
  const Forward sent = writes.send({NodeId(2), Term(5)}, command(10), at(100));
  EXPECT_EQ(sent.term, Term(5));
  EXPECT_TRUE(writes.blocked_connections({NodeId(2), Term(5)}, {}).empty());
  EXPECT_EQ(writes.blocked_connections({NodeId(2), Term(7)}, {}).size(), 1U);
}

TEST(WaitingWrites, DeadlineIsThatOfFirstWaitingRequest) {
  WaitingWrites waiting;
  waiting.add(command(10, 600));
  waiting.add(command(11, 700));
  EXPECT_EQ(waiting.next_deadline(), at(600));
  const auto is_first = [](const QueuedWrite& write) { return write.origin.id == 10; };
  EXPECT_EQ(waiting.take_if(is_first).size(), 1U);
  EXPECT_EQ(waiting.next_deadline(), at(700));
}

QueuedWrite tagged_write(std::uint64_t id) {
  QueuedWrite write = command(id);
  write.is_tagged = true;
  return write;
}

TEST(SentWrites, EntryFromBeforeRestartDoesNotResolveInDoubtWrite) {
  SentWrites writes(1000);
  (void)writes.send({NodeId(2), Term(5)}, tagged_write(10), at(100));
  EXPECT_TRUE(writes.take_sent_to(NodeId(2)).empty());
  EXPECT_TRUE(writes.take_skipped(Term(5), 5000).empty());
  const auto fence = writes.fence({NodeId(2), Term(5)});
  ASSERT_TRUE(fence);
  EXPECT_EQ(writes.take_skipped(Term(5), fence->id).size(), 1U);
  EXPECT_FALSE(writes.has_in_doubt());
}

TEST(SentWrites, LogCannotResolveWritesAfterSnapshot) {
  SentWrites writes;
  (void)writes.send({NodeId(2), Term(5)}, tagged_write(10), at(100));
  EXPECT_TRUE(writes.take_sent_to(NodeId(2)).empty());
  (void)writes.send({NodeId(2), Term(5)}, tagged_write(11), at(100));
  EXPECT_EQ(writes.on_snapshot_installed().size(), 1U);
  EXPECT_TRUE(writes.take_sent_before(Term(6)).empty());
  EXPECT_EQ(writes.take_sent_to(NodeId(2)).size(), 1U);
}

TEST(SentWrites, SentRequestExpires) {
  SentWrites writes;
  (void)writes.send({NodeId(2)}, command(10), at(100));
  EXPECT_TRUE(writes.take_expired(at(99)).empty());
  EXPECT_EQ(writes.take_expired(at(100)).size(), 1U);
  EXPECT_EQ(writes.next_deadline(), Instant::max());
}

TEST(SentWrites, IgnoresOtherTermsAndNodes) {
  SentWrites writes;
  const Leadership leader{NodeId(2), Term(5)};
  QueuedWrite tagged = command(10);
  tagged.is_tagged = true;
  const std::uint64_t id = writes.send(leader, tagged, at(100)).id;
  ASSERT_TRUE(writes.mark_in_doubt(leader.node, id));
  const std::uint64_t fence = writes.fence(leader).value().id;

  EXPECT_FALSE(writes.fence({leader.node, Term(6)}));
  EXPECT_EQ(writes.find(Term(4), id), nullptr);
  EXPECT_FALSE(writes.take_applied(Term(4), id));
  EXPECT_TRUE(writes.take_skipped(Term(4), fence).empty());
  writes.set_execution_time(NodeId(3), {id, Duration(9)});
  EXPECT_EQ(writes.take_skipped(leader.term, fence).at(0).origin.execution_time, Duration{});
}

}  // namespace
}  // namespace kvcluster::replica
