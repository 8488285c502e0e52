#include "replica/routing/forwarder.hpp"

#include <gtest/gtest.h>

#include <chrono>

#include "replica/instant_at.hpp"

namespace kvcluster::replica {
namespace {

QueuedWrite command(std::uint64_t id, int leader_deadline_ms = 600) {
  return {Origin{kNoNode, id, 7, id}, Slice::copy_of("x"), at(leader_deadline_ms)};
}

TEST(Forwarder, MatchesReplyToRequest) {
  Forwarder forwarder;
  const Forward first = forwarder.send({NodeId(2)}, command(10), at(100));
  const Forward second = forwarder.send({NodeId(2)}, command(11), at(100));
  EXPECT_NE(first.id, second.id);
  EXPECT_EQ(forwarder.take_replied(NodeId(2), second.id)->origin.id, 11U);
  EXPECT_EQ(forwarder.take_replied(NodeId(2), first.id)->origin.id, 10U);
  EXPECT_EQ(forwarder.size(), 0U);
}

TEST(Forwarder, IgnoresReplyFromBeforeRestart) {
  Forwarder earlier(1000);
  const Forward sent = earlier.send({NodeId(2)}, command(10), at(100));
  Forwarder restarted(5'000'000);
  (void)restarted.send({NodeId(2)}, command(10), at(100));
  EXPECT_FALSE(restarted.take_replied(NodeId(2), sent.id));
  EXPECT_EQ(restarted.size(), 1U);
}

TEST(Forwarder, IgnoresReplyFromWrongNode) {
  Forwarder forwarder;
  const Forward sent = forwarder.send({NodeId(2)}, command(10), at(100));
  EXPECT_FALSE(forwarder.take_replied(NodeId(3), sent.id));
  EXPECT_TRUE(forwarder.take_replied(NodeId(2), sent.id));
}

TEST(Forwarder, IgnoresDuplicateReply) {
  Forwarder forwarder;
  const Forward sent = forwarder.send({NodeId(2)}, command(10), at(100));
  EXPECT_TRUE(forwarder.take_replied(NodeId(2), sent.id));
  EXPECT_FALSE(forwarder.take_replied(NodeId(2), sent.id));
}

TEST(Forwarder, ReturnsRequestsSentToOldLeaderInOrder) {
  Forwarder forwarder;
  (void)forwarder.send({NodeId(2)}, command(10), at(100));
  (void)forwarder.send({NodeId(3)}, command(11), at(100));
  (void)forwarder.send({NodeId(2)}, command(12), at(100));
  const auto requests = forwarder.take_sent_to_others({NodeId(3)});
  ASSERT_EQ(requests.size(), 2U);
  EXPECT_EQ(requests[0].origin.id, 10U);
  EXPECT_EQ(requests[1].origin.id, 12U);
  EXPECT_EQ(forwarder.size(), 1U);
}

TEST(Forwarder, ReturnsRequestsOnLostLinkInOrder) {
  Forwarder forwarder;
  (void)forwarder.send({NodeId(2)}, command(10), at(100));
  (void)forwarder.send({NodeId(3)}, command(11), at(100));
  (void)forwarder.send({NodeId(2)}, command(12), at(100));
  const auto lost = forwarder.take_sent_to(NodeId(2));
  ASSERT_EQ(lost.size(), 2U);
  EXPECT_EQ(lost[0].origin.id, 10U);
  EXPECT_EQ(lost[1].origin.id, 12U);
  EXPECT_EQ(forwarder.size(), 1U);
}

TEST(Forwarder, RequeuePreservesRequestOrder) {
  Forwarder forwarder;
  forwarder.enqueue(command(20));
  forwarder.enqueue(command(11));
  forwarder.enqueue(command(10));
  const auto waiting = forwarder.take_waiting({});
  ASSERT_EQ(waiting.size(), 3U);
  EXPECT_EQ(waiting[0].origin.id, 10U);
  EXPECT_EQ(waiting[1].origin.id, 11U);
  EXPECT_EQ(waiting[2].origin.id, 20U);
}

TEST(Forwarder, EarlierRequestExpiresWithLaterOne) {
  Forwarder forwarder;
  forwarder.enqueue(command(20, 600));
  forwarder.enqueue(command(10, 900));
  EXPECT_EQ(forwarder.next_leader_deadline(), at(600));
}

TEST(Forwarder, BlocksConnectionAwaitingOldLeader) {
  Forwarder forwarder;
  (void)forwarder.send({NodeId(2)}, command(10), at(100));
  forwarder.enqueue(command(20));
  const auto blocked = forwarder.blocked_connections({NodeId(3)});
  EXPECT_TRUE(blocked.contains(7));
  EXPECT_TRUE(forwarder.take_waiting(blocked).empty());
  EXPECT_TRUE(forwarder.blocked_connections({NodeId(2)}).empty());
  EXPECT_EQ(forwarder.take_waiting({}).size(), 1U);
}

// Rejections that the node sent between its two terms as leader may still be in flight.
TEST(Forwarder, ReelectedNodeCountsAsNewLeader) {
  Forwarder forwarder;
  const Forward sent = forwarder.send({NodeId(2), Term(5)}, command(10), at(100));
  EXPECT_EQ(sent.term, Term(5));
  EXPECT_TRUE(forwarder.blocked_connections({NodeId(2), Term(5)}).empty());
  EXPECT_EQ(forwarder.blocked_connections({NodeId(2), Term(7)}).size(), 1U);
}

TEST(Forwarder, DeadlineIsThatOfFirstWaitingRequest) {
  Forwarder forwarder;
  forwarder.enqueue(command(10, 600));
  forwarder.enqueue(command(11, 700));
  EXPECT_EQ(forwarder.next_leader_deadline(), at(600));
  const auto is_first = [](const QueuedWrite& write) { return write.origin.id == 10; };
  EXPECT_EQ(forwarder.take_waiting_if(is_first).size(), 1U);
  EXPECT_EQ(forwarder.next_leader_deadline(), at(700));
}

QueuedWrite tagged_write(std::uint64_t id) {
  QueuedWrite write = command(id);
  write.is_tagged = true;
  return write;
}

TEST(Forwarder, EntryFromBeforeRestartDoesNotResolveInDoubtWrite) {
  Forwarder forwarder(1000);
  (void)forwarder.send({NodeId(2), Term(5)}, tagged_write(10), at(100));
  EXPECT_TRUE(forwarder.take_sent_to(NodeId(2)).empty());
  EXPECT_TRUE(forwarder.take_skipped(Term(5), 5000).empty());
  const auto fence = forwarder.fence({NodeId(2), Term(5)});
  ASSERT_TRUE(fence);
  EXPECT_EQ(forwarder.take_skipped(Term(5), fence->id).size(), 1U);
  EXPECT_FALSE(forwarder.has_in_doubt());
}

TEST(Forwarder, LogCannotResolveWritesAfterSnapshot) {
  Forwarder forwarder;
  (void)forwarder.send({NodeId(2), Term(5)}, tagged_write(10), at(100));
  EXPECT_TRUE(forwarder.take_sent_to(NodeId(2)).empty());
  (void)forwarder.send({NodeId(2), Term(5)}, tagged_write(11), at(100));
  EXPECT_EQ(forwarder.on_snapshot_installed().size(), 1U);
  EXPECT_TRUE(forwarder.take_sent_before(Term(6)).empty());
  EXPECT_EQ(forwarder.take_sent_to(NodeId(2)).size(), 1U);
}

TEST(Forwarder, SentRequestExpires) {
  Forwarder forwarder;
  (void)forwarder.send({NodeId(2)}, command(10), at(100));
  EXPECT_TRUE(forwarder.take_expired_sent(at(99)).empty());
  EXPECT_EQ(forwarder.take_expired_sent(at(100)).size(), 1U);
  EXPECT_EQ(forwarder.next_reply_deadline(), Instant::max());
}

TEST(Forwarder, IgnoresOtherTermsAndNodes) {
  Forwarder forwarder;
  const Leadership leader{NodeId(2), Term(5)};
  QueuedWrite tagged = command(10);
  tagged.is_tagged = true;
  const std::uint64_t id = forwarder.send(leader, tagged, at(100)).id;
  ASSERT_TRUE(forwarder.mark_in_doubt(leader.node, id));
  const std::uint64_t fence = forwarder.fence(leader).value().id;

  EXPECT_FALSE(forwarder.fence({leader.node, Term(6)}));
  EXPECT_EQ(forwarder.find(Term(4), id), nullptr);
  EXPECT_FALSE(forwarder.take_applied(Term(4), id));
  EXPECT_TRUE(forwarder.take_skipped(Term(4), fence).empty());
  forwarder.set_execution_time(NodeId(3), {id, Duration(9)});
  EXPECT_EQ(forwarder.take_skipped(leader.term, fence).at(0).origin.execution_time, Duration{});
}

}  // namespace
}  // namespace kvcluster::replica
