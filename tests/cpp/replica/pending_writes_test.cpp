#include "replica/writes/pending_writes.hpp"

#include <gtest/gtest.h>

#include <utility>
#include <vector>

#include "replica/instant_at.hpp"

namespace kvcluster::replica {
namespace {

PendingWrites::Write write(std::uint64_t index, std::uint64_t term, std::uint64_t id,
                           int deadline_ms = 1000) {
  return {Index(index), Term(term), Origin{kNoNode, id, 1}, at(deadline_ms)};
}

std::vector<std::pair<std::uint64_t, bool>> apply(PendingWrites& writes, std::uint64_t index,
                                                  std::uint64_t term) {
  std::vector<std::pair<std::uint64_t, bool>> outcomes;
  writes.on_applied(Index(index), Term(term), [&](const PendingWrites::Write& done, bool applied) {
    outcomes.emplace_back(done.origin.id, applied);
  });
  return outcomes;
}

using Outcomes = std::vector<std::pair<std::uint64_t, bool>>;

TEST(PendingWrites, SucceedsOnMatchingIndexAndTerm) {
  PendingWrites writes;
  writes.add(write(5, 2, 50));
  EXPECT_EQ(apply(writes, 4, 2), Outcomes{});
  EXPECT_EQ(apply(writes, 5, 2), (Outcomes{{50, true}}));
  EXPECT_EQ(writes.size(), 0U);
}

TEST(PendingWrites, FailsOnTermMismatch) {
  PendingWrites writes;
  writes.add(write(5, 2, 50));
  writes.seal();
  EXPECT_EQ(apply(writes, 5, 3), (Outcomes{{50, false}}));
}

// Dissertation, 3.6.2: an entry that this node truncated may still be committed by a later leader.
TEST(PendingWrites, StaysPendingWhenIndexIsReused) {
  PendingWrites writes;
  writes.add(write(5, 2, 50));
  writes.seal();
  writes.add(write(5, 4, 51));
  EXPECT_EQ(apply(writes, 5, 2), (Outcomes{{51, false}, {50, true}}));
}

TEST(PendingWrites, ReturnsWritesSkippedBySnapshot) {
  PendingWrites writes;
  writes.add(write(5, 2, 50));
  writes.add(write(9, 2, 90));
  const auto removed = writes.take_skipped(Index(7));
  ASSERT_EQ(removed.size(), 1U);
  EXPECT_EQ(removed[0].origin.id, 50U);
  EXPECT_EQ(writes.size(), 1U);
}

TEST(PendingWrites, ExpiresAtDeadline) {
  PendingWrites writes;
  writes.add(write(5, 2, 50, 100));
  writes.seal();
  writes.add(write(6, 3, 60, 200));
  EXPECT_EQ(writes.next_deadline(), at(100));
  EXPECT_TRUE(writes.take_expired(at(99)).empty());
  EXPECT_EQ(writes.take_expired(at(100)).size(), 1U);
  EXPECT_EQ(writes.next_deadline(), at(200));
  EXPECT_EQ(writes.take_expired(at(500)).size(), 1U);
  EXPECT_EQ(writes.next_deadline(), Instant::max());
}

TEST(PendingWrites, ExpiredWriteDoesNotBlockNext) {
  PendingWrites writes;
  writes.add(write(5, 2, 50, 100));
  writes.add(write(6, 2, 60, 200));
  ASSERT_EQ(writes.take_expired(at(150)).size(), 1U);
  EXPECT_EQ(apply(writes, 5, 2), Outcomes{});
  EXPECT_EQ(apply(writes, 6, 2), (Outcomes{{60, true}}));
}

TEST(PendingWrites, EntryOfEarlierTermDoesNotClaimOrFailLaterWrite) {
  PendingWrites writes;
  writes.add(write(5, 4, 50));
  EXPECT_EQ(writes.find(Index(5), Term(2)), nullptr);
  writes.seal();
  EXPECT_TRUE(writes.take_older_than(Term(4)).empty());
  EXPECT_EQ(writes.take_older_than(Term(5)).size(), 1U);
}

}  // namespace
}  // namespace kvcluster::replica
