// The order and the waits of writes that need more than one attempt.
#include <gtest/gtest.h>

#include "replica/context/outbox.hpp"
#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

constexpr std::uint64_t kClient = 7;       // waits for the end of an outage
constexpr std::uint64_t kOtherClient = 8;  // waits only for an election

kv::Reply value_if(bool has_run) { return has_run ? bulk("a") : kv::Reply::nil(); }

// Node 1 is the first leader. Each write appends a letter to one key.
class Appends : public ReplicaCluster {
 public:
  Appends() : ReplicaCluster(3) {
    make_leader(1);
    run_ms(1000);
    client_waits[kClient] = ClientWait::kOutage;
  }

  std::uint64_t append(std::uint64_t node, const char* letter, std::uint64_t client = kClient) {
    const std::uint64_t id = submit(node, {"APPEND", "k", letter}, client);
    iterate(node);
    return id;
  }
  // Node 2 forwards a write that stays in flight. Returns its forward ID.
  std::uint64_t forward(const char* letter, std::uint64_t client = kClient) {
    return intercept<ConnectionForward>([&] { append(2, letter, client); }).at(0).id;
  }
  void answer(std::uint64_t forward_id, ForwardOutcome outcome = ForwardOutcome::kNotLeader) {
    EXPECT_TRUE(at(2).receive(now(), NodeId(1), ForwardReply{forward_id, outcome, {}, {}}));
    iterate(2);
  }
  void hang_up() { client_waits[kClient] = ClientWait::kHungUp; }
  void pause_follower() {
    pause(2);
    run_ms(1000);
    resume(2);
  }
  void transfer_to(std::uint64_t id) {
    at(1).transfer_leadership(now(), NodeId(id));
    iterate(1);
    run_ms(1);
    EXPECT_EQ(at(id).core().leader(), NodeId(id));
  }
  void evict(std::uint64_t id) {
    table(id).evict();
    page_faults[id] = 1;
  }
  // Node 2 forwards a write that waits for the leader's disk.
  void forward_cold(const char* letter) {
    call(1, {"SET", "k", ""});
    evict(1);
    run_ms(100);
    append(2, letter);
    run_ms(10);
  }
  void restart(std::uint64_t id, std::function<void(Options&)> change) {
    configure = std::move(change);
    crash(id);
    start(id);
    make_leader(1);
    run_ms(1000);
  }
  kv::Reply final_value() {
    run_ms(1000);
    return call(3, {"GET", "k"}).reply;
  }
};

// --- order ---

TEST(Retries, DeposedLeaderForwardsItsQueuedWritesBeforeNewOnes) {
  Appends cluster;
  cluster.writes_must_wait = true;
  cluster.append(1, "a");
  cluster.pause(1);
  cluster.wait_for_leader();
  cluster.writes_must_wait = false;
  cluster.resume(1);
  cluster.submit(1, {"APPEND", "k", "b"}, kClient);
  cluster.read_input(1);
  cluster.deliver();
  EXPECT_EQ(cluster.final_value(), bulk("ab"));
}

// The leader declines the write before the acknowledgement, and would accept the one after it.
TEST(Retries, WriteAfterAReportWaitsForTheWritesBeforeIt) {
  Appends cluster;
  const ContactReport report =
      cluster.intercept<ContactReport>([&] { cluster.make_leader(3); }).back();
  cluster.append(2, "a");
  ASSERT_TRUE(cluster.at(2).receive(cluster.now(), NodeId(3), report));
  cluster.append(2, "b");
  EXPECT_EQ(cluster.final_value(), bulk("ab"));
}

TEST(Retries, WriteToAFormerLeaderHoldsOnlyItsOwnConnection) {
  for (const std::int64_t ms : {10, 300}) {  // before and after the former leader must have replied
    Appends cluster;
    cluster.forward("a");
    cluster.hold_apply(2);
    cluster.transfer_to(3);
    cluster.run_ms(ms);
    cluster.append(2, "b");
    cluster.append(2, "x", kOtherClient);
    cluster.run_ms(10);
    cluster.release_apply(2);
    EXPECT_EQ(cluster.final_value(), bulk("xab")) << ms;
  }
}

TEST(Retries, NewLeaderRunsItsQueuedWritesBeforeNewOnes) {
  Appends cluster;
  cluster.answer(cluster.forward("a"));
  cluster.at(1).transfer_leadership(cluster.now(), NodeId(2));
  cluster.iterate(1);
  for (const char* letter : {"b", "c", "d", "e", "f"}) {
    cluster.submit(2, {"APPEND", "k", letter}, kClient);
    cluster.run_hop(std::chrono::milliseconds(1));
  }
  EXPECT_EQ(cluster.final_value(), bulk("abcdef"));
}

// The snapshot may contain the second write.
TEST(Retries, WriteIsNotResentIfALaterOneMayHaveRun) {
  Appends cluster;
  const std::uint64_t first = cluster.forward("a");
  cluster.forward("b");
  cluster.answer(first);
  cluster.reset_link(1, 2);
  cluster.install_snapshot(2);
  EXPECT_EQ(cluster.final_value(), kv::Reply::nil());
}

TEST(Retries, WritesLargerThanABatchKeepTheirOrder) {
  Appends cluster;
  cluster.restart(1, [](Options& options) { options.max_iteration_bytes = 1; });
  cluster.submit(1, {"APPEND", "k", "a"}, kClient);
  cluster.append(1, "b");
  EXPECT_EQ(cluster.final_value(), bulk("ab"));
}

TEST(Retries, ColdWriteOfAnAbsentMemberIsNotOvertaken) {
  Appends cluster;
  cluster.forward_cold("a");
  cluster.append(2, "b");
  cluster.pause_follower();
  cluster.run_ms(10);
  cluster.table(1).complete_reads();
  EXPECT_EQ(cluster.final_value(), bulk("ab"));
}

// --- outcomes ---

TEST(Retries, AnswerWithoutAReplyDecidesWhetherTheWriteIsResent) {
  for (const auto& [answer, outcome] : {std::pair{ForwardOutcome::kNotLeader, Outcome::kReplied},
                                        {ForwardOutcome::kUncertain, Outcome::kReplied},
                                        {ForwardOutcome::kRefused, Outcome::kRefused},
                                        {ForwardOutcome::kReplied, Outcome::kUncertain}}) {
    Appends cluster;
    cluster.answer(cluster.forward("a"), answer);
    EXPECT_EQ(cluster.final_value(), value_if(outcome == Outcome::kReplied));
    EXPECT_EQ(cluster.completions.begin()->second.outcome, outcome);
  }
}

TEST(Retries, WriteOfAnotherNodeWithTheSameIdCompletesNothing) {
  Appends cluster;
  const auto sent = cluster.intercept<ConnectionForward>([&] { cluster.append(2, "a"); });
  ASSERT_TRUE(cluster.at(1).receive(cluster.now(), NodeId(3), sent.at(0)));
  EXPECT_EQ(cluster.final_value(), bulk("a"));
  EXPECT_EQ(cluster.at(2).pending_requests(), 1U);
}

TEST(Retries, LostFenceIsRepeatedOncePerHeartbeat) {
  Appends cluster;
  cluster.forward("a");
  cluster.reset_link(1, 2);
  const auto fences = cluster.intercept<Forward>([&] {
    for (int ms = 0; ms < 120; ms += 10) {
      cluster.iterate(2);
      cluster.run_ms(10);
    }
  });
  EXPECT_EQ(fences.size(), 3U);
  EXPECT_EQ(cluster.final_value(), bulk("a"));
}

// --- waits ---

TEST(Retries, EachWriteHasItsOwnWaitForAnElection) {
  for (const bool forwards : {true, false}) {
    Appends cluster;
    cluster.restart(2, [=](Options& options) { options.forward_to_leader = forwards; });
    cluster.isolate(2);
    cluster.run_ms(1000);
    const std::uint64_t first = cluster.append(2, "a", kOtherClient);
    cluster.run_ms(400);
    const std::uint64_t second = cluster.append(2, "b", kOtherClient);
    cluster.run_ms(300);
    EXPECT_EQ(cluster.completions.at(first).outcome, Outcome::kNoLeader);
    EXPECT_FALSE(cluster.completions.contains(second));
  }
}

TEST(Retries, NumberOfWaitingWritesIsBounded) {
  Appends cluster;
  cluster.restart(2, [](Options& options) { options.max_pending_requests = 1; });
  cluster.isolate(2);
  cluster.run_ms(1000);
  cluster.append(2, "a");
  EXPECT_EQ(cluster.completions.at(cluster.append(2, "b", kOtherClient)).outcome,
            Outcome::kRefused);
}

TEST(Retries, LostWriteIsNotResentAfterTheRequestTimeout) {
  Appends cluster;
  cluster.block_forwards(2);
  const std::uint64_t write = cluster.append(2, "a");
  cluster.run_ms(4000);
  cluster.unblock_forwards(2);
  cluster.intercept<ConnectionForward>([&] { cluster.run_ms(1500); });
  cluster.transfer_to(3);
  EXPECT_EQ(cluster.finish(2, write).outcome, Outcome::kNoLeader);
}

TEST(Retries, RequestTimeoutEndsAWaitOnlyIfThereIsALeader) {
  for (const bool has_leader : {true, false}) {
    Appends cluster;
    const std::uint64_t first = cluster.forward("a");
    cluster.run_ms(2000);
    cluster.forward("b");  // holds back the retry
    cluster.answer(first);
    if (!has_leader) cluster.isolate(2);
    cluster.run_ms(3100);
    EXPECT_EQ(cluster.completions.size(), has_leader ? 1U : 0U);
  }
}

TEST(Retries, LeaderThatDoesNotProxyKeepsAWriteThroughAFailedTransfer) {
  Appends cluster;
  cluster.restart(1, [](Options& options) { options.forward_to_leader = false; });
  cluster.pause(2);
  cluster.at(1).transfer_leadership(cluster.now(), NodeId(2));
  EXPECT_EQ(cluster.finish(1, cluster.append(1, "a")).reply, kv::Reply::integer(1));
}

// Only the follower knows how long its client waits. A client of the leader may have the same ID.
TEST(Retries, LeaderWithAFullLogReturnsAForwardedWriteAfterTheWaitForAnElection) {
  Appends cluster;
  cluster.restart(1, [](Options& options) { options.raft.max_uncommitted_bytes = 1000; });
  cluster.hold_disk(1);
  cluster.call(1, {"SET", "other", std::string(1000, 'v')});
  cluster.append(2, "a");
  EXPECT_TRUE(cluster.intercept<ForwardReply>([&] { cluster.run_ms(550); }).empty());
  const auto replies = cluster.intercept<ForwardReply>([&] { cluster.run_ms(100); });
  ASSERT_EQ(replies.size(), 1U);
  EXPECT_EQ(replies[0].outcome, ForwardOutcome::kNotLeader);
}

// --- clients that hang up ---

TEST(Retries, HangUpEndsTheWaitForALeader) {
  Appends cluster;
  cluster.isolate(2);
  cluster.run_ms(1000);
  const std::uint64_t write = cluster.append(2, "a");
  cluster.run_ms(1000);
  cluster.hang_up();
  cluster.run_ms(100);
  EXPECT_EQ(cluster.completions.at(write).outcome, Outcome::kNoLeader);
}

// The second write is still in flight, or already queued, when the first one is dropped.
TEST(Retries, RecentWritesAreDroppedWithALateOne) {
  for (const auto& [ms, answer] : {std::pair{50, ForwardOutcome::kNotLeader},
                                   {0, ForwardOutcome::kNotLeader},
                                   {50, ForwardOutcome::kRefused}}) {
    Appends cluster;
    const std::uint64_t first = cluster.forward("a");
    cluster.run_ms(500);
    const std::uint64_t second = cluster.forward("b");
    cluster.hang_up();
    cluster.answer(first);
    cluster.run_ms(ms);
    cluster.answer(second, answer);
    cluster.run_ms(50);
    cluster.append(2, "c");
    EXPECT_EQ(cluster.final_value(), kv::Reply::nil()) << ms;
  }
}

// The client of "b" hangs up only after its late write has run.
TEST(Retries, DroppedWriteMakesNoWriteOfAnotherConnectionLate) {
  Appends cluster;
  const std::uint64_t late = cluster.forward("a");
  const std::uint64_t dropped = cluster.forward("x", kOtherClient);
  cluster.run_ms(500);
  const std::uint64_t recent = cluster.forward("b");
  cluster.client_waits[kOtherClient] = ClientWait::kHungUp;
  cluster.answer(late);
  cluster.answer(dropped);
  cluster.run_ms(30);
  cluster.answer(recent);
  const auto resent = cluster.intercept<ConnectionForward>([&] { cluster.run_ms(30); });
  ASSERT_EQ(resent.size(), 2U);
  ASSERT_TRUE(cluster.at(1).receive(cluster.now(), NodeId(2), resent[0]));
  cluster.run_ms(100);
  cluster.hang_up();
  cluster.answer(resent[1].id);
  EXPECT_EQ(cluster.final_value(), bulk("ab"));
}

TEST(Retries, HangUpDropsTheWritesBehindAnUnknownOutcome) {
  Appends cluster;
  cluster.forward("a");
  cluster.hang_up();
  cluster.run_ms(5100);
  cluster.append(2, "b");
  EXPECT_EQ(cluster.final_value(), kv::Reply::nil());
}

// The leader's heartbeats have waited in their socket too, so the write need not wait for a leader.
TEST(Retries, InputOfAPauseIsDroppedEvenIfItCouldBeForwarded) {
  Appends cluster;
  cluster.pause_follower();
  cluster.hang_up();
  cluster.submit(2, {"APPEND", "k", "a"}, kClient);
  cluster.deliver();
  EXPECT_EQ(cluster.final_value(), kv::Reply::nil());
}

TEST(Retries, WriteJustAfterAnOutageIsDroppedOnlyIfItMustWait) {
  for (const auto& [ms, is_declined, runs] :
       {std::tuple{100, false, true}, {100, true, false}, {700, true, true}}) {
    Appends cluster;
    cluster.pause_follower();
    cluster.run_ms(ms);
    cluster.hang_up();
    if (is_declined) {
      cluster.answer(cluster.forward("a"));
    } else {
      cluster.append(2, "a");
    }
    EXPECT_EQ(cluster.final_value(), value_if(runs)) << ms << " " << is_declined;
  }
}

// The leader does not know whether the client of a follower has hung up.
TEST(Retries, ColdWriteIsDroppedOnlyByItsNodeAndJustAfterAnOutage) {
  for (const auto& [ms, is_local, runs] :
       {std::tuple{100, true, false}, {100, false, true}, {700, true, true}}) {
    Appends cluster;
    cluster.call(1, {"SET", "k", ""});
    for (const std::uint64_t id : {1U, 2U, 3U}) cluster.isolate(id);
    cluster.run_ms(1000);
    for (const std::uint64_t id : {1U, 2U, 3U}) cluster.heal(id);
    const std::uint64_t leader = cluster.wait_for_leader();
    cluster.evict(leader);
    cluster.run_ms(ms);
    cluster.hang_up();
    cluster.append(is_local ? leader : cluster.other_than(leader), "a");
    cluster.run_ms(600);
    cluster.table(leader).complete_reads();
    EXPECT_EQ(cluster.final_value(), bulk(runs ? "a" : "")) << ms << " " << is_local;
  }
}

TEST(Retries, LeaderReturnsTheColdWritesOfAnAbsentMember) {
  for (const bool is_removed : {false, true}) {
    Appends cluster;
    cluster.forward_cold("a");
    cluster.pause(2);
    if (is_removed) {
      ASSERT_TRUE(
          cluster.at(1).change_members(cluster.now(), raft::RemoveMember{NodeId(2)}, false));
    }
    cluster.run_ms(700);
    cluster.table(1).complete_reads();
    EXPECT_EQ(cluster.final_value(), bulk("")) << is_removed;
  }
}

TEST(Retries, LongRequestMakesAWriteLateOnlyTogetherWithAnElection) {
  for (const std::uint64_t next_leader : {1U, 2U, 3U}) {
    Appends cluster;
    cluster.block_forwards(2);
    cluster.append(2, "a");
    cluster.hang_up();
    cluster.run_long_request(1, 2000);
    if (next_leader != 1) cluster.transfer_to(next_leader);
    cluster.unblock_forwards(2);
    EXPECT_EQ(cluster.final_value(), value_if(next_leader == 1)) << next_leader;
  }
}

TEST(Retries, WriteThatWasLostDuringALongRequestIsLate) {
  Appends cluster;
  const std::uint64_t write = cluster.forward("a");
  cluster.hang_up();
  cluster.run_long_request(1, 2000);
  cluster.answer(write, ForwardOutcome::kUncertain);
  EXPECT_EQ(cluster.final_value(), kv::Reply::nil());
}

TEST(Retries, WriteIsLateOnANewLeaderAfterHalfASecond) {
  for (const auto& [ms, runs] : {std::pair{450, true}, {520, false}}) {
    Appends cluster;
    const std::uint64_t write = cluster.forward("a");
    cluster.run_ms(ms);
    cluster.hang_up();
    cluster.hold_apply(2);
    cluster.transfer_to(2);
    cluster.answer(write);
    cluster.release_apply(2);
    EXPECT_EQ(cluster.final_value(), value_if(runs)) << ms;
  }
}

TEST(Retries, LateWriteStaysLateWhenItsNodeIsElected) {
  Appends cluster;
  cluster.block_forwards(2);
  cluster.append(2, "a");
  cluster.run_ms(525);
  cluster.hang_up();
  cluster.transfer_to(2);
  EXPECT_EQ(cluster.final_value(), kv::Reply::nil());
}

}  // namespace
}  // namespace kvcluster::replica
