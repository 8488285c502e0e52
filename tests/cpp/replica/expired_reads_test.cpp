// A read that is sent after a key's deadline does not find the key.
#include <gtest/gtest.h>

#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

// The parameter is true if the client uses the leader.
class ExpiredReads : public testing::TestWithParam<bool> {
 protected:
  ExpiredReads() {
    cluster.call(leader, {"SET", "other", "v"});
    cluster.call(leader, {"SET", "token", "v", "PX", "100"});
  }

  // Nothing commits while the disks are held, but heartbeats still confirm reads.
  void hold_disks() {
    for (std::uint64_t id = 1; id <= 3; ++id) cluster.hold_disk(id);
  }
  void release_disks() {
    for (std::uint64_t id = 1; id <= 3; ++id) cluster.release_disk(id);
  }
  std::uint64_t start(const std::vector<std::string>& command, std::uint64_t connection) {
    const std::uint64_t id = cluster.submit(node, command, connection);
    cluster.iterate(node);
    cluster.run_ms(5);
    return id;
  }

  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  const std::uint64_t node = GetParam() ? leader : cluster.other_than(leader);
};
INSTANTIATE_TEST_SUITE_P(OnLeader, ExpiredReads, testing::Bool());

TEST_P(ExpiredReads, OnlyReadOfDueKeyWaits) {
  cluster.writes_must_wait = cluster.apply_must_wait = true;
  cluster.run_ms(100);
  const auto due = start({"GET", "token"}, 1);
  const auto other = start({"GET", "other"}, 2);
  EXPECT_FALSE(cluster.completions.contains(due));
  EXPECT_EQ(cluster.completions.at(other).reply, bulk("v"));
  cluster.writes_must_wait = cluster.apply_must_wait = false;
  EXPECT_EQ(cluster.finish(node, due).reply, kv::Reply::nil());
  EXPECT_EQ(cluster.state(node).counters().hits, 1);
}

TEST_P(ExpiredReads, ReadFailsIfExpiryCannotBeLogged) {
  cluster.writes_must_wait = cluster.apply_must_wait = true;
  cluster.run_ms(100);
  const auto due = start({"GET", "token"}, 1);
  cluster.run_ms(70'000);  // a stall extends the timeout by a minute
  EXPECT_EQ(cluster.completions.at(due).outcome, Completion::Outcome::kRefused);
}

TEST_P(ExpiredReads, PipelinedReadsShareOneTimeout) {
  cluster.writes_must_wait = cluster.apply_must_wait = true;
  cluster.run_ms(100);
  cluster.submit(node, {"GET", "token"});
  const auto second = start({"GET", "token"}, 1);
  cluster.run_ms(70'000);
  EXPECT_EQ(cluster.completions.at(second).outcome, Completion::Outcome::kRefused);
}

TEST_P(ExpiredReads, UncommittedRenewalKeepsKey) {
  hold_disks();
  start({"PEXPIRE", "token", "5000"}, 2);
  cluster.run_ms(100);
  const auto read = start({"GET", "token"}, 1);
  release_disks();
  EXPECT_EQ(cluster.finish(node, read).reply, bulk("v"));
}

TEST_P(ExpiredReads, ReadBeforeWriteUsesItsTimestamp) {
  cluster.advance_clock_ms(100);
  const auto read = cluster.submit(node, {"GET", "token"});
  cluster.submit(node, {"SET", "token", "new"});
  cluster.iterate(node);
  EXPECT_EQ(cluster.finish(node, read).reply, kv::Reply::nil());
}

TEST_P(ExpiredReads, KeyExpiresDuringWriteStall) {
  cluster.writes_must_wait = true;
  const auto write = start({"SET", "held", "v"}, 2);
  cluster.run_ms(100);
  EXPECT_EQ(cluster.completions.at(start({"GET", "token"}, 1)).reply, kv::Reply::nil());
  EXPECT_FALSE(cluster.completions.contains(write));
}

TEST_P(ExpiredReads, LocalReadHidesKeyWithoutLeader) {
  const auto read = [&](const char* key) {
    return cluster
        .finish(node, cluster.submit(node, {"GET", key}, 1, RequestBatch::Mode::kLocalRead))
        .reply;
  };
  cluster.call(leader, {"SET", "later", "v"});  // makes the token's commit durable
  cluster.isolate(node);
  EXPECT_EQ(read("token"), bulk("v"));
  cluster.run_ms(100);
  EXPECT_EQ(read("token"), kv::Reply::nil());
  cluster.crash(node);
  cluster.start(node);
  cluster.run_ms(1);
  EXPECT_EQ(read("token"), kv::Reply::nil());
}

class SingleVoterClock : public testing::Test {
 protected:
  SingleVoterClock() { cluster.call(cluster.wait_for_leader(), {"SET", "code", "v", "EX", "600"}); }
  kv::Reply ttl_with_skew(std::chrono::milliseconds skew) {
    cluster.set_clock_skew(1, skew);
    kv::Reply ttl = cluster.call(1, {"TTL", "code"}).reply;
    cluster.run_ms(1990);  // the leader logs the wall offset
    return ttl;
  }

  ReplicaCluster cluster{1};
};

TEST_F(SingleVoterClock, ForwardJumpAdvancesTtls) {
  EXPECT_EQ(ttl_with_skew(std::chrono::seconds(100)), kv::Reply::integer(500));
  EXPECT_EQ(ttl_with_skew(std::chrono::hours(8)), kv::Reply::integer(-2));
}

TEST_F(SingleVoterClock, ShortJumpIsIgnored) {
  EXPECT_EQ(ttl_with_skew(std::chrono::seconds(59)), kv::Reply::integer(600));
}

TEST_F(SingleVoterClock, CorrectionOfSlowClockCountsOnlyTheExcess) {
  EXPECT_EQ(ttl_with_skew(-std::chrono::years(50)), kv::Reply::integer(600));
  EXPECT_EQ(ttl_with_skew(std::chrono::seconds(30)), kv::Reply::integer(568));
}

TEST_F(SingleVoterClock, PartialCorrectionOfSlowClockIsIgnored) {
  EXPECT_EQ(ttl_with_skew(-std::chrono::years(50)), kv::Reply::integer(600));
  EXPECT_EQ(ttl_with_skew(-std::chrono::years(1)), kv::Reply::integer(598));
  EXPECT_EQ(ttl_with_skew(-std::chrono::years(1)), kv::Reply::integer(596));
}

}  // namespace
}  // namespace kvcluster::replica
