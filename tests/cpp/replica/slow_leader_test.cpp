// The voters find a slow leader by their probes, and it transfers leadership.
#include <gtest/gtest.h>

#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

class SlowLeader : public testing::Test, public ReplicaCluster {
 protected:
  explicit SlowLeader(FeatureLevel level = kSupportedLevels.newest)
      : ReplicaCluster(3, true, 0, Options{}.max_reply_bytes, level) {
    configure = [this](Options& options) {
      options.raft.election_timeout_min = std::chrono::seconds(1);
      options.raft.election_timeout_max = std::chrono::seconds(2);
      options.load = [this] { return load; };
    };
    for (std::uint64_t id = 1; id <= 3; ++id) {
      crash(id);
      start(id);
    }
    make_leader(1);
    run_ms(500);
  }

  // The node runs for a twentieth of the time. `added` is its load in each period of 100 ms.
  void throttle(std::uint64_t id, int time_s, Load added = {}, int stopped_ms = 95) {
    for (int ms = 0; ms < 1000 * time_s; ms += stopped_ms + 5) {
      pause(id);
      run_ms(stopped_ms);
      load = {load.processor_us + added.processor_us, load.peer_bytes + added.peer_bytes};
      resume(id);
      run_ms(5);
    }
  }

  // Each request is announced, and takes 600 ms.
  void run_long_requests(std::uint64_t id, std::uint64_t processor_us_each) {
    for (int i = 0; i < 8; ++i) {
      load.processor_us += processor_us_each;
      run_long_request(id, 600);
      run_ms(5);
    }
  }

  Load load;
};

TEST_F(SlowLeader, TransfersLeadershipAndSaysWhy) {
  throttle(1, 3);
  EXPECT_NE(wait_for_leader(), 1);
  EXPECT_EQ(at(1).slowness(),
            "Node 1 is slow. Nodes 2, 3 wait much longer for it than for each other. It is a "
            "follower, and its priority is ignored.");
  EXPECT_EQ(at(2).slowness(), "");
}

TEST_F(SlowLeader, StaysAfterASinglePause) {
  pause(1);
  run_ms(400);
  resume(1);
  run_ms(3000);
  EXPECT_EQ(wait_for_leader(), 1);
}

TEST_F(SlowLeader, StaysIfItUsesHalfACore) {
  throttle(1, 5, {.processor_us = 95'000});
  EXPECT_EQ(wait_for_leader(), 1);
}

TEST_F(SlowLeader, StaysIfLongRequestsGetAFifthOfACore) {
  run_long_requests(1, 120'000);
  EXPECT_EQ(wait_for_leader(), 1);
  EXPECT_EQ(at(1).slowness(), "");
}

TEST_F(SlowLeader, LongRequestsDoNotExcuseATenthOfACore) {
  run_long_requests(1, 60'000);
  EXPECT_NE(wait_for_leader(), 1);
}

TEST_F(SlowLeader, StaysIfItsLinksAreLoaded) {
  throttle(1, 5, {.peer_bytes = 300'000});
  EXPECT_EQ(wait_for_leader(), 1);
}

TEST_F(SlowLeader, StaysIfTheLoadHasFollowed) {
  throttle(1, 3);
  const std::uint64_t next = wait_for_leader();
  throttle(next, 20);
  EXPECT_EQ(wait_for_leader(), next);
  EXPECT_TRUE(at(next).slowness().contains("It stays the leader"));
}

TEST_F(SlowLeader, LongPausesAreNotMistakenForLoadThatHasFollowed) {
  throttle(1, 3);
  const std::uint64_t next = wait_for_leader();
  throttle(next, 5, {}, /*stopped_ms=*/850);
  EXPECT_NE(wait_for_leader(), next);
}

TEST_F(SlowLeader, VerdictEndsTenSecondsAfterTheRecovery) {
  throttle(1, 3);
  run_ms(9000);
  EXPECT_NE(at(1).slowness(), "");
  run_ms(5000);
  EXPECT_EQ(at(1).slowness(), "");
}

TEST_F(SlowLeader, VerdictEndsWithARestart) {
  throttle(1, 3);
  for (std::uint64_t id = 2; id <= 3; ++id) {
    Hello hello;
    hello.from = NodeId(1);
    hello.run_id = 7;
    at(id).peer_connected(now(), hello);
  }
  run_ms(300);
  EXPECT_EQ(at(1).slowness(), "");
}

class SlowLeaderAtLevelSix : public SlowLeader {
 protected:
  SlowLeaderAtLevelSix() : SlowLeader(kSixthLevel) {}
};

TEST_F(SlowLeaderAtLevelSix, IsNotProbed) {
  EXPECT_TRUE(intercept<DelayProbe>([this] { run_ms(1000); }).empty());
}

}  // namespace
}  // namespace kvcluster::replica
