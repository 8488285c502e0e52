#include "replica/pending_reads.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <vector>

#include "replica/instant_at.hpp"

namespace kvcluster::replica {
namespace {

// Answers every read with the index where the state stands.
class PendingReadsTest : public testing::Test {
 protected:
  PendingReads::Read read(std::uint64_t id, std::uint64_t index) {
    return {Origin{kNoNode, id, 1}, Slice::copy_of("get"), Index(index)};
  }
  void stand_at(std::uint64_t index) {
    standing = static_cast<std::int64_t>(index);
    reads.applied(Index(index));
  }
  std::vector<std::pair<std::uint64_t, std::int64_t>> answers() {
    std::vector<std::pair<std::uint64_t, std::int64_t>> list;
    for (const auto& answer : reads.take_answers()) {
      list.emplace_back(answer.origin.id, std::get<std::int64_t>(answer.reply.value));
    }
    return list;
  }
  using Answers = std::vector<std::pair<std::uint64_t, std::int64_t>>;

  PendingReads::Evaluated evaluate() const { return {kv::Reply::integer(standing), work_of_one}; }

  std::int64_t standing = 10;
  std::uint64_t work_of_one = 0;
  PendingReads reads{[this](BytesView) { return evaluate(); }};
};

// Dissertation, 6.4: the leader must hear from a majority after the read arrived.
TEST_F(PendingReadsTest, AnswersNothingBeforeItsRoundIsConfirmed) {
  reads.add(1, {read(1, 10)}, Index(10), at(100));
  EXPECT_EQ(answers(), Answers{});
  reads.confirmed(1);
  EXPECT_EQ(answers(), (Answers{{1, 10}}));
  EXPECT_EQ(reads.size(), 0U);
}

TEST_F(PendingReadsTest, NamesTheRequestsOfARoundAFewAtATimeBeforeTheyAreEvaluated) {
  std::vector<std::pair<std::size_t, std::size_t>> named;  // how many were evaluated, and named
  std::size_t evaluated = 0;
  PendingReads many(
      [&](BytesView) {
        ++evaluated;
        return evaluate();
      },
      SIZE_MAX,
      [&](std::span<const BytesView> next) { named.emplace_back(evaluated, next.size()); });
  many.add(1, std::vector(70, read(1, 10)), Index(10), at(100));
  EXPECT_EQ(named, (decltype(named){{0, 32}, {32, 32}, {64, 6}}));
}

TEST_F(PendingReadsTest, SeesTheStateAtItsIndexAndNotALaterOne) {
  reads.add(1, {read(1, 10), read(2, 12)}, Index(10), at(100));
  stand_at(11);
  stand_at(12);
  stand_at(13);
  reads.confirmed(1);
  EXPECT_EQ(answers(), (Answers{{1, 10}, {2, 12}}));
}

// At its index another leader's entry may come to stand, and after that what its connection wrote.
TEST_F(PendingReadsTest, WhatWaitsForAnIndexEndsWithTheLead) {
  reads.add(1, {read(1, 10), read(2, 12)}, Index(10), at(100));
  reads.add(PendingReads::kLocalRound, {read(3, 12)}, Index(10), at(100));
  reads.confirmed(1);
  const auto back = reads.lead_lost();
  ASSERT_EQ(back.size(), 1U);
  EXPECT_EQ(back[0].origin.id, 2U);
  stand_at(12);
  EXPECT_EQ(answers(), (Answers{{1, 10}, {3, 12}}));
  EXPECT_EQ(reads.size(), 0U);
}

TEST_F(PendingReadsTest, WaitsForItsIndexAlsoWhenConfirmedEarly) {
  reads.add(1, {read(1, 12)}, Index(10), at(100));
  reads.confirmed(1);
  stand_at(11);
  EXPECT_EQ(answers(), Answers{});
  stand_at(12);
  EXPECT_EQ(answers(), (Answers{{1, 12}}));
}

TEST_F(PendingReadsTest, GivesTheReadsOfARejectedRoundBackUnanswered) {
  reads.add(1, {read(1, 10), read(2, 12)}, Index(10), at(100));
  EXPECT_EQ(reads.rejected(1).size(), 2U);
  stand_at(12);
  EXPECT_EQ(answers(), Answers{});
  EXPECT_EQ(reads.size(), 0U);
}

TEST_F(PendingReadsTest, LocalReadsNeedNoRound) {
  reads.add(PendingReads::kLocalRound, {read(1, 0)}, Index(10), at(100));
  EXPECT_EQ(answers(), (Answers{{1, 10}}));
}

TEST_F(PendingReadsTest, ALocalReadWaitsForTheIndexItAsksFor) {
  reads.add(PendingReads::kLocalRound, {read(1, 11)}, Index(10), at(100));
  reads.add(PendingReads::kLocalRound, {read(2, 10)}, Index(10), at(100));
  EXPECT_EQ(answers(), (Answers{{2, 10}}));
  stand_at(11);
  EXPECT_EQ(answers(), (Answers{{1, 11}}));
}

TEST_F(PendingReadsTest, ExpiresAtItsDeadline) {
  reads.add(1, {read(1, 10)}, Index(10), at(100));
  EXPECT_EQ(reads.next_deadline(), at(100));
  EXPECT_TRUE(reads.expired(at(99)).empty());
  EXPECT_EQ(reads.expired(at(100)).size(), 1U);
  reads.confirmed(1);
  EXPECT_EQ(answers(), Answers{});
}

TEST_F(PendingReadsTest, ForgetsAStateThatNobodyWaitsForAnyMore) {
  reads.add(PendingReads::kLocalRound, {read(1, 1'000)}, Index(10), at(100));
  reads.add(PendingReads::kLocalRound, {read(2, 1'000)}, Index(10), at(200));
  EXPECT_EQ(reads.expired(at(100)).size(), 1U);
  EXPECT_EQ(reads.pinned(), 1U);
  EXPECT_EQ(reads.expired(at(200)).size(), 1U);
  EXPECT_EQ(reads.pinned(), 0U);
}

TEST_F(PendingReadsTest, LocalReadsExpireBesideRoundsAndEachInItsOrder) {
  constexpr std::uint64_t kEach = 100;
  const auto due = [](std::uint64_t id) { return at(static_cast<int>(10 * id)); };
  for (std::uint64_t id = 1; id <= kEach; ++id) {
    reads.add(PendingReads::kLocalRound, {read(id, 1'000)}, Index(10), due(id));
    reads.add(id, {read(1000 + id, 1'000)}, Index(10), due(id) + std::chrono::milliseconds(5));
  }
  for (std::uint64_t id = 1; id <= kEach; ++id) {
    EXPECT_EQ(reads.next_deadline(), due(id));
    EXPECT_EQ(reads.pinned(), 1U);
    const auto both = reads.expired(due(id) + std::chrono::milliseconds(5));
    ASSERT_EQ(both.size(), 2U);
    EXPECT_EQ(both[0].origin.id, 1000 + id);
    EXPECT_EQ(both[1].origin.id, id);
  }
  EXPECT_EQ(reads.next_deadline(), Instant::max());
  EXPECT_EQ(reads.pinned(), 0U);
}

TEST_F(PendingReadsTest, ThoseThatTakeLongAreSpreadOverTurns) {
  work_of_one = PendingReads::kMostWork / 2;
  reads.add(PendingReads::kLocalRound, {read(1, 10), read(2, 10), read(3, 10), read(4, 10)},
            Index(10), at(100));
  reads.add(1, {read(5, 10)}, Index(10), at(100));
  EXPECT_TRUE(reads.backlog()) << "the owner leaves the state as it is";
  EXPECT_EQ(answers(), (Answers{{1, 10}, {2, 10}}));
  EXPECT_TRUE(reads.work_off());
  EXPECT_EQ(answers(), (Answers{{3, 10}, {4, 10}}));
  EXPECT_FALSE(reads.work_off()) << "its round is not confirmed";
  EXPECT_FALSE(reads.backlog());
  reads.confirmed(1);
  EXPECT_EQ(answers(), (Answers{{5, 10}}));
}

// Replies of one integer each; there is room for two.
class PendingRepliesTest : public PendingReadsTest {
 protected:
  PendingRepliesTest() {
    reads = PendingReads([this](BytesView) { return evaluate(); },
                         memory_of(kv::Reply::integer(1)) + 1);
  }
};

TEST_F(PendingRepliesTest, MoreAreMadeWhenThoseBeforeThemHaveLeft) {
  reads.add(1, {read(1, 10), read(2, 10), read(3, 10), read(4, 10)}, Index(10), at(100));
  EXPECT_TRUE(reads.backlog()) << "the owner leaves the state as it is";
  EXPECT_FALSE(reads.work_off()) << "there is no room yet";
  reads.confirmed(1);
  EXPECT_EQ(answers(), (Answers{{1, 10}, {2, 10}}));
  EXPECT_TRUE(reads.work_off());
  EXPECT_FALSE(reads.backlog());
  EXPECT_EQ(answers(), (Answers{{3, 10}, {4, 10}}));
  EXPECT_EQ(reads.size(), 0U);
}

TEST_F(PendingRepliesTest, WhoIsGoneLeavesRoom) {
  reads.add(1, {read(1, 10), read(2, 10), read(3, 10)}, Index(10), at(100));
  reads.add(2, {read(4, 10)}, Index(10), at(200));
  EXPECT_EQ(reads.rejected(1).size(), 3U);
  EXPECT_FALSE(reads.work_off()) << "the second round is not confirmed";
  EXPECT_FALSE(reads.backlog());
  reads.confirmed(2);
  EXPECT_EQ(answers(), (Answers{{4, 10}}));
}

TEST_F(PendingRepliesTest, AReadThatComesWithItsIndexWaitsInLine) {
  reads.add(PendingReads::kLocalRound, {read(1, 10), read(2, 10), read(3, 10), read(4, 11)},
            Index(10), at(100));
  EXPECT_EQ(answers(), (Answers{{1, 10}, {2, 10}}));
  EXPECT_TRUE(reads.work_off());
  stand_at(11);
  EXPECT_EQ(answers(), (Answers{{3, 10}, {4, 11}}));
}

TEST_F(PendingReadsTest, AReadThatASnapshotCarriedPastItsIndexIsStillAnswered) {
  reads.add(1, {read(1, 12)}, Index(10), at(100));
  reads.confirmed(1);
  stand_at(50);
  EXPECT_EQ(answers(), (Answers{{1, 50}}));
}

}  // namespace
}  // namespace kvcluster::replica
