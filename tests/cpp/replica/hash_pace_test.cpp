// Under a load that changes many pages the state hashes are compared once a round, and nobody has
// much to hash at once.
#include "replica/hash_pace.hpp"

#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

using namespace std::chrono_literals;

// Each of its fields fills a page.
class BusyHash : public testing::Test {
 protected:
  static constexpr std::size_t kFields = 6000;
  static constexpr std::size_t kFieldsOfAWrite = 300;

  // Writes for so long, every 10 ms. Returns the most that the follower has settled between two
  // writes.
  std::size_t write_for(Duration time) {
    std::size_t most = 0;
    for (const Instant end = cluster.now() + time; cluster.now() < end;) {
      std::vector<std::string> words = {"HSET", "h"};
      for (std::size_t i = 0; i < kFieldsOfAWrite; ++i, ++written_) {
        words.push_back(std::to_string(written_ % kFields));
        words.push_back(std::to_string(written_) + std::string(600, 'v'));
      }
      const std::size_t before = cluster.state(follower).unsettled();
      last = cluster.call(leader, words).index;
      most = std::max(most, before - std::min(before, cluster.state(follower).unsettled()));
    }
    return most;
  }
  std::uint64_t comparisons() { return cluster.at(follower).roots().comparisons; }

  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  const std::uint64_t follower = cluster.other_than(leader);
  Index last;

 private:
  std::size_t written_ = 0;
};

TEST_F(BusyHash, IsComparedOnceARound) {
  write_for(200ms);
  const std::uint64_t before = comparisons();
  write_for(2 * HashPace::kRound);
  EXPECT_EQ(comparisons() - before, 2U);
  EXPECT_EQ(cluster.at(leader).roots().mismatches, 0U);
}

TEST_F(BusyHash, IsComparedWithEveryHeartbeatAgainWhenTheLoadHasEnded) {
  write_for(300ms);
  cluster.run_ms(1100);
  for (const std::uint64_t id : {1U, 2U, 3U}) EXPECT_GE(cluster.at(id).roots().verified, last);
  const Index small = cluster.call(leader, {"SET", "k", "v"}).index;
  cluster.run_ms(100);
  EXPECT_GE(cluster.at(leader).roots().verified, small);
  cluster.expect_equal_states();
}

// As KV.HASH does, or a checkpoint.
TEST_F(BusyHash, ALeaderThatSettlesForItselfDoesNotMakeTheOthersDoIt) {
  write_for(300ms);
  static_cast<void>(cluster.state(leader).digests());
  cluster.at(leader).settle_soon();
  EXPECT_EQ(write_for(200ms), 0U);
  EXPECT_FALSE(cluster.state(follower).nearly_settled());
}

TEST_F(BusyHash, AFollowerThatIsAskedTooEarlySettlesInSlicesBeforeItAnswers) {
  write_for(300ms);
  const std::size_t unsettled = cluster.state(follower).unsettled();
  const std::uint64_t before = comparisons();
  const RootReport question{cluster.state(follower).applied(), {}, {}};
  ASSERT_TRUE(cluster.at(follower).receive(cluster.now(), NodeId(leader), question));
  EXPECT_EQ(cluster.state(follower).unsettled(), unsettled);
  EXPECT_EQ(comparisons(), before);
  cluster.turn(follower);
  EXPECT_EQ(comparisons(), before + 1);
}

TEST_F(BusyHash, PagesWaitAgainOnceACheckpointHasGotItsHash) {
  write_for(300ms);
  cluster.at(follower).settle_soon();
  cluster.turn(follower);
  EXPECT_TRUE(cluster.state(follower).nearly_settled());
  write_for(100ms);
  EXPECT_FALSE(cluster.state(follower).nearly_settled());
}

TEST_F(BusyHash, ANodeThatDiffersIsFoundOutWhileTheLoadGoesOn) {
  cluster.call(leader, {"SET", "n", "1"});
  cluster.run_ms(100);
  write_for(200ms);
  cluster.table(follower).erase(kv::Space::kData, kv::TableKey({}, "n").view());
  cluster.call(leader, {"INCR", "n"});
  write_for(HashPace::kRound + 100ms);
  EXPECT_TRUE(cluster.diverged(follower));
  EXPECT_FALSE(cluster.diverged(leader));
}

TEST_F(BusyHash, IsSettledASliceAtATime) {
  write_for(300ms);
  kv::StateMachine& state = cluster.state(follower);
  ASSERT_GE(state.unsettled(), kFields);
  HashPace pace;
  pace.begin_round(cluster.now());
  EXPECT_FALSE(pace.go_on(cluster.now() + HashPace::kRound - 1ms, state));
  pace.hurry();
  for (std::size_t before = state.unsettled(); pace.go_on(cluster.now(), state);) {
    EXPECT_EQ(before - state.unsettled(), 512U);
    before = state.unsettled();
  }
  EXPECT_TRUE(state.nearly_settled());
  EXPECT_EQ(state.digests().state, state.recompute_state_digest());
}

}  // namespace
}  // namespace kvcluster::replica
