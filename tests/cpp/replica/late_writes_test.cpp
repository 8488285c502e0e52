// Writes and replies that an outage has delayed.
#include <gtest/gtest.h>

#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

// The parameter is the node of the client. Node 1 is the first leader.
class LateWrites : public testing::TestWithParam<std::uint64_t> {
 protected:
  using Words = std::vector<std::string>;
  static constexpr std::uint64_t kClient = 7;

  LateWrites() {
    cluster.make_leader(1);
    cluster.run_ms(1000);
    cluster.client_waits[kClient] = ClientWait::kOutage;
  }

  // Leaves the write in flight to the other nodes.
  std::uint64_t send(const Words& command, std::uint64_t connection = kClient) {
    const std::uint64_t id = cluster.submit(node, command, connection);
    cluster.iterate(node);
    return id;
  }
  void hang_up() { cluster.client_waits[kClient] = ClientWait::kHungUp; }
  void lose_majority() {
    for (const std::uint64_t id : {1U, 2U, 3U}) cluster.isolate(id);
    cluster.run_ms(1000);
  }
  void regain_majority() {
    for (const std::uint64_t id : {1U, 2U, 3U}) cluster.heal(id);
    cluster.run_ms(1000);
  }
  kv::Reply value() { return cluster.call(3, {"GET", "k"}).reply; }

  // Lets the write reach the other nodes, and then pauses the client's node.
  Completion reply_after_pause(std::uint64_t write, std::int64_t pause_ms) {
    cluster.iterate(node);
    cluster.deliver();
    cluster.pause(node);
    cluster.run_ms(pause_ms);
    EXPECT_FALSE(cluster.completions.contains(write));
    cluster.resume(node);
    cluster.deliver();
    const Completion completion = cluster.finish(node, write);
    cluster.run_ms(100);
    cluster.make_leader(1);
    return completion;
  }
  bool is_withheld(std::uint64_t write, std::int64_t pause_ms,
                   const std::string& code = "UNCERTAIN") {
    const Completion completion = reply_after_pause(write, pause_ms);
    EXPECT_EQ(completion.outcome, Completion::Outcome::kReplied);
    const auto* const error = std::get_if<kv::ErrorReply>(&completion.reply.value);
    if (error == nullptr) return false;
    const std::string prefix = code + " index=" + std::to_string(completion.index.value()) + " ";
    EXPECT_TRUE(error->text.starts_with(prefix)) << error->text;
    return true;
  }

  ReplicaCluster cluster;
  const std::uint64_t node = GetParam();
};

INSTANTIATE_TEST_SUITE_P(OnNode, LateWrites, testing::Values(1, 2),
                         testing::PrintToStringParamName());

// --- clients that hang up ---

TEST_P(LateWrites, ClientCanSendAndHangUpWithoutAnOutage) {
  hang_up();
  for (int i = 0; i < 1000; ++i) cluster.submit(node, {"INCR", "k"}, kClient);
  cluster.run_ms(1000);
  EXPECT_EQ(value(), bulk("1000"));
}

TEST_P(LateWrites, QueuedPipelineIsDroppedOnlyIfItsClientHasHungUp) {
  lose_majority();
  cluster.client_waits[kClient + 1] = ClientWait::kOutage;
  const std::uint64_t first = send({"APPEND", "k", "a"});
  send({"APPEND", "k", "b"}, kClient + 1);
  cluster.run_ms(510);
  send({"APPEND", "k", "c"});
  hang_up();
  regain_majority();
  EXPECT_EQ(cluster.completions.at(first).outcome, Completion::Outcome::kNoLeader);
  EXPECT_EQ(value(), bulk("b"));
}

TEST_P(LateWrites, WriteInTransitDoesNotOvertakeALaterOne) {
  cluster.delay_messages(node);
  send({"SET", "k", "100"});
  cluster.run_ms(1000);
  hang_up();
  EXPECT_EQ(cluster.call(3, {"SET", "k", "0"}).reply, kv::Reply::ok());
  cluster.resume(node);
  cluster.run_ms(1000);
  EXPECT_EQ(value(), bulk("0"));
}

TEST_P(LateWrites, WritesInTransitRunOnceAndInOrderIfTheClientWaits) {
  cluster.delay_messages(node);
  for (const char* part : {"a", "b", "c"}) send({"APPEND", "k", part});
  cluster.run_ms(1000);
  cluster.resume(node);
  send({"APPEND", "k", "d"});
  cluster.run_ms(1000);
  EXPECT_EQ(value(), bulk("abcd"));
}

TEST_P(LateWrites, InputThatLayUnreadInAPauseIsDropped) {
  cluster.pause(node);
  cluster.run_ms(1000);
  hang_up();
  cluster.resume(node);
  EXPECT_EQ(cluster.finish(node, send({"SET", "k", "100"})).outcome,
            Completion::Outcome::kNoLeader);
  EXPECT_EQ(value(), kv::Reply::nil());
}

TEST_P(LateWrites, LongRequestDropsNoWrite) {
  hang_up();
  send({"SET", "k", "v"});
  cluster.run_long_request(1, 3000);
  cluster.run_ms(1000);
  EXPECT_EQ(value(), bulk("v"));
}

// The node may have been paused before it had a replica, such as while it formed its cluster.
TEST_P(LateWrites, InputFromBeforeTheStartIsOverdue) {
  cluster.crash(node);
  const Instant sent_at = cluster.now();
  cluster.run_ms(1000);
  cluster.start(node);
  EXPECT_TRUE(cluster.at(node).service().is_overdue(sent_at));
  EXPECT_EQ(cluster.at(node).service().outage_ended_at(), cluster.now());
}

TEST(LateWritesOfALeader, WriteThatHasWaitedForADryRunIsNotSentToTheNextLeader) {
  for (const std::int64_t wait_ms : {100, 600}) {
    ReplicaCluster cluster;
    cluster.make_leader(1);
    cluster.run_ms(1000);
    cluster.hold_apply(1);
    cluster.submit(1, {"SET", "other", "v"});
    cluster.iterate(1);
    cluster.run_ms(10);
    cluster.submit(1, {"EVAL", "return redis.call('INCR', KEYS[1])", "1", "k"}, /*connection=*/7);
    cluster.iterate(1);
    cluster.client_waits[7] = ClientWait::kHungUp;
    cluster.run_ms(wait_ms);
    cluster.make_leader(2);
    cluster.release_apply(1);
    cluster.run_ms(1000);
    EXPECT_EQ(cluster.call(2, {"GET", "k"}).reply, wait_ms > 500 ? kv::Reply::nil() : bulk("1"));
  }
}

// The link fails just after the follower has announced that it cannot apply entries.
TEST(LateWritesOfAFollower, BacklogDoesNotHideAnOutage) {
  ReplicaCluster cluster;
  cluster.make_leader(1);
  cluster.run_ms(1000);
  bool has_announced = false;
  cluster.should_drop = [&](const PeerMessage& message) {
    has_announced |= std::holds_alternative<Busy>(message);
    return false;
  };
  cluster.apply_must_wait = true;
  for (int i = 0; i < 1000 && !has_announced; ++i) {
    cluster.run_ms(0);
    cluster.advance_clock_ms(1);
    for (const std::uint64_t id : {1U, 2U, 3U}) cluster.iterate(id);
  }
  ASSERT_TRUE(has_announced);
  cluster.deliver();
  cluster.apply_must_wait = false;
  cluster.delay_messages(2);
  cluster.submit(2, {"SET", "k", "100"}, /*connection=*/7);
  cluster.iterate(2);
  cluster.run_ms(1000);
  cluster.client_waits[7] = ClientWait::kHungUp;
  EXPECT_EQ(cluster.call(3, {"SET", "k", "0"}).reply, kv::Reply::ok());
  cluster.resume(2);
  cluster.run_ms(1000);
  EXPECT_EQ(cluster.call(3, {"GET", "k"}).reply, bulk("0"));
}

TEST(LateWritesOfAFollower, LeaderReturnsTheWritesThatWaitForADryRun) {
  for (const bool has_hung_up : {false, true}) {
    ReplicaCluster cluster;
    cluster.make_leader(1);
    cluster.run_ms(1000);
    cluster.hold_apply(1);
    cluster.submit(1, {"SET", "other", "v"});
    cluster.iterate(1);
    cluster.run_ms(10);
    cluster.submit(2, {"EVAL", "return redis.call('INCR', KEYS[1])", "1", "k"}, /*connection=*/7);
    cluster.iterate(2);
    cluster.run_ms(10);
    cluster.pause(2);
    cluster.client_waits[7] = has_hung_up ? ClientWait::kHungUp : ClientWait::kOutage;
    cluster.run_ms(1200);
    cluster.release_apply(1);
    EXPECT_EQ(cluster.call(1, {"GET", "k"}).reply, kv::Reply::nil());
    cluster.resume(2);
    cluster.run_ms(1000);
    EXPECT_EQ(cluster.call(1, {"GET", "k"}).reply, has_hung_up ? kv::Reply::nil() : bulk("1"));
  }
}

// The sender of a timed confirmation must first check for a majority again.
TEST_P(LateWrites, OwnWriteOfTheNodeIsNotSentAfterAnOutage) {
  lose_majority();
  cluster.client_waits[0] = ClientWait::kOutage;
  send({"SET", "k", "v"}, /*connection=*/0);
  cluster.run_ms(510);
  regain_majority();
  EXPECT_EQ(value(), kv::Reply::nil());
}

// --- locks ---

TEST_P(LateWrites, LockIsWithheldAfterASecondAndHalfItsTtl) {
  EXPECT_TRUE(is_withheld(send({"SET", "k", "v", "NX", "PX", "5000"}), 2600));
  EXPECT_EQ(value(), bulk("v"));
  EXPECT_FALSE(is_withheld(send({"SET", "long", "v", "NX", "PX", "5000"}), 2400));
  EXPECT_TRUE(is_withheld(send({"SET", "short", "v", "NX", "PX", "100"}), 1100));
  EXPECT_FALSE(is_withheld(send({"SET", "soon", "v", "NX", "PX", "100"}), 900));
}

TEST_P(LateWrites, LockOfAScriptIsWithheld) {
  const char* const script =
      "redis.call('hincrby', KEYS[1], 'owner', 1) redis.call('pexpire', KEYS[1], 2000)";
  EXPECT_TRUE(is_withheld(send({"EVAL", script, "1", "k"}), 1500));
}

TEST_P(LateWrites, LockOfATransactionIsWithheld) {
  std::vector<Bytes> commands(2);
  ASSERT_TRUE(kv::encode_request(std::vector<BytesView>{"SETNX", "k", "v"}, {}, commands[0]));
  ASSERT_TRUE(kv::encode_request(std::vector<BytesView>{"EXPIRE", "k", "2"}, {}, commands[1]));
  Bytes request;
  ASSERT_TRUE(kv::encode_transaction({}, commands, {}, request));
  EXPECT_TRUE(is_withheld(cluster.submit_encoded(node, request, RequestBatch::Mode::kWrite), 1500));
}

TEST_P(LateWrites, LockThatReplacesAnExpiredOneIsWithheld) {
  cluster.call(node, {"SET", "k", "old", "PX", "20"});
  cluster.advance_clock_ms(20);
  EXPECT_TRUE(is_withheld(send({"SET", "k", "v", "NX", "PX", "2000"}), 1500));
}

TEST_P(LateWrites, OtherWritesGetTheirLateReplies) {
  cluster.call(node, {"SET", "k", "old"});
  for (const Words& write : {Words{"SET", "new", "v"},
                             {"SET", "k", "v", "NX", "PX", "2000"},
                             {"SET", "k", "v", "PX", "2000"},
                             {"KV.ONCE", "c", "1", "SET", "lock", "v", "NX", "PX", "2000"}}) {
    EXPECT_FALSE(is_withheld(send(write), 1500)) << testing::PrintToString(write);
  }
}

TEST_P(LateWrites, RenewalIsWithheldAfterALongAbsenceAndItsTtl) {
  const auto renew = [this](const char* ttl_ms) {
    cluster.call(node, {"SET", "k", "v", "PX", "60000"});
    return send(
        {"EVAL", "redis.call('GET', 'k') return redis.call('PEXPIRE', 'k', ARGV[1])", "0", ttl_ms});
  };
  EXPECT_TRUE(is_withheld(renew("3000"), 3100));
  EXPECT_FALSE(is_withheld(renew("3000"), 2900));
  EXPECT_FALSE(is_withheld(renew("1000"), 1900)) << "a rate limiter must survive an election";
  cluster.call(node, {"SET", "n", "1", "PX", "1000"});
  EXPECT_FALSE(is_withheld(send({"INCR", "n"}), 3000)) << "the write keeps the TTL";
}

TEST_P(LateWrites, SessionWithholdsALockOnceItHasExpired) {
  EXPECT_FALSE(is_withheld(send({"KV.ONCE", "c", "1", "SET", "a", "v", "PX", "3000"}), 2900));
  EXPECT_TRUE(
      is_withheld(send({"KV.ONCE", "c", "2", "SET", "b", "v", "PX", "3000"}), 3100, "APPLIED"));
  cluster.call(node, {"SET", "k", "v"});
  EXPECT_TRUE(is_withheld(send({"KV.ONCE", "c", "3", "PEXPIRE", "k", "1000"}), 2100, "APPLIED"));
}

TEST_P(LateWrites, ReplayedReplyIsWithheldOnceTheLockHasExpired) {
  struct Case {
    Words write;
    std::int64_t limit_ms;
  };
  const char* const script = "redis.call('SET', 'b', 1) return redis.call('PEXPIRE', 'b', 1500)";
  cluster.call(node, {"SET", "k", "v"});
  for (auto [write, limit_ms] :
       {Case{{"SET", "a", "v", "NX", "PX", "3000"}, 3000},
        Case{{"SET", "short", "v", "PX", "50"}, 1000}, Case{{"EVAL", script, "0"}, 1500},
        Case{{"PEXPIRE", "k", "1000"}, 2000}}) {
    write.insert(write.begin(), {"KV.ONCE", write[1].substr(0, 5), "1"});
    const Completion first = cluster.call(3, write);
    ASSERT_FALSE(first.reply.is_error());
    cluster.run_ms(limit_ms - 100);
    EXPECT_EQ(cluster.call(node, write).reply, first.reply);
    cluster.run_ms(200);
    const std::string error = std::get<kv::ErrorReply>(cluster.call(node, write).reply.value).text;
    EXPECT_TRUE(error.starts_with("APPLIED index=" + std::to_string(first.index.value()) + " "))
        << error;
  }
  cluster.run_ms(200);
  cluster.expect_equal_states();
}

TEST_P(LateWrites, LockThatOnlyWaitedInAQueueHasAFreshTtl) {
  lose_majority();
  const std::uint64_t write = send({"SET", "k", "v", "NX", "PX", "2000"});
  cluster.run_ms(3000);
  regain_majority();
  EXPECT_EQ(cluster.completions.at(write).reply, kv::Reply::ok());
  EXPECT_EQ(value(), bulk("v"));
}

TEST_P(LateWrites, LongRequestWithholdsNoLock) {
  const std::uint64_t write = send({"SET", "k", "v", "NX", "PX", "2000"});
  cluster.deliver();
  cluster.run_long_request(1, 3000);
  EXPECT_EQ(cluster.finish(node, write).reply, kv::Reply::ok());
}

}  // namespace
}  // namespace kvcluster::replica
