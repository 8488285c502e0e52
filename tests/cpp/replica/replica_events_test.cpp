// How a replica handles rare events from its node and its peers.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "kv/commands/queue/redelivery.hpp"
#include "replica/apply/apply_entry.hpp"
#include "replica/replica_cluster.hpp"

namespace kvcluster::replica {
namespace {

class ReplicaEvents : public testing::Test {
 protected:
  using enum Completion::Outcome;

  explicit ReplicaEvents(bool forwards = true) : cluster(3, forwards) { cluster.run_ms(200); }

  const raft::Core& core(std::uint64_t node) { return cluster.at(node).core(); }
  void inject(std::uint64_t from, std::uint64_t to, PeerMessage message) {
    ASSERT_TRUE(cluster.at(to).receive(cluster.now(), NodeId(from), std::move(message)));
    cluster.iterate(to);
  }
  std::uint64_t start(std::uint64_t node, const std::vector<std::string>& command,
                      std::uint64_t connection = 1) {
    const std::uint64_t id = cluster.submit(node, command, connection);
    cluster.iterate(node);
    return id;
  }
  // Moves the messages of one type from the network to `captured`.
  template <typename Message>
  void capture() {
    cluster.should_drop = [this](const PeerMessage& message) {
      if (std::holds_alternative<Message>(message)) captured.push_back(message);
      return std::holds_alternative<Message>(message);
    };
  }
  // The follower misses one INCR of "n", and then gets the leader's state as a snapshot.
  void install_snapshot() {
    cluster.isolate(follower);
    cluster.call(leader, {"INCR", "n"});
    const raft::EntryId last = core(leader).status().last_log;
    inject(leader, follower,
           raft::Message{NodeId(leader), NodeId(follower), last.term,
                         raft::InstallSnapshot{last, core(leader).configuration(), 0,
                                               Slice::copy_of("x"), true}});
    kv::StateMachine& state = cluster.state(follower);
    while (state.applied() < last.index)
      apply_entry(state, core(leader).entry(state.applied().next()).value());
    cluster.at(follower).snapshot_stored(cluster.now(),
                                         {.last = last, .next_offset = 1, .installed = true});
    cluster.heal(follower);
  }
  void leave_pending_pop(std::uint64_t owner) {
    cluster.call(leader, {"RPUSH", "jobs", "job"});
    const BytesView pop[] = {"BLPOP", "jobs", "0"};
    Bytes request;
    ASSERT_TRUE(kv::encode_blocking_request(pop, {}, request, {.node = NodeId(owner)}));
    cluster.finish(leader, cluster.submit_encoded(leader, request, RequestBatch::Mode::kWrite));
  }
  std::int64_t jobs_after_ms(std::int64_t ms) {
    cluster.run_ms(ms);
    return std::get<std::int64_t>(cluster.call(leader, {"LLEN", "jobs"}).reply.value);
  }

  ReplicaCluster cluster;
  const std::uint64_t leader = cluster.wait_for_leader();
  const std::uint64_t follower = cluster.other_than(leader);
  const std::uint64_t third = 6 - leader - follower;
  std::vector<PeerMessage> captured;
};

TEST_F(ReplicaEvents, PopIsRedeliveredOnceItsOwnerHasBeenSilentForFiveSeconds) {
  leave_pending_pop(follower);
  EXPECT_EQ(jobs_after_ms(7000), 0);
  cluster.crash(follower);
  EXPECT_EQ(jobs_after_ms(4000), 0);
  EXPECT_EQ(jobs_after_ms(3000), 1);
}

TEST_F(ReplicaEvents, PopOfRemovedMemberWaitsForTheMoveOfItsStream) {
  leave_pending_pop(follower);
  cluster.crash(follower);
  ASSERT_TRUE(cluster.at(leader).change_members(cluster.now(), raft::RemoveMember{NodeId(follower)},
                                                /*dry_run=*/false));
  EXPECT_EQ(jobs_after_ms(4000), 0);
  EXPECT_EQ(jobs_after_ms(1500), 1);
}

// A restored cluster has such pops.
TEST_F(ReplicaEvents, PopOfUnknownNodeWaitsOnlyForWriteStall) {
  leave_pending_pop(9);
  cluster.writes_must_wait = true;
  EXPECT_EQ(jobs_after_ms(3000), 0);
  cluster.writes_must_wait = false;
  EXPECT_EQ(jobs_after_ms(300), 1);
}

TEST_F(ReplicaEvents, EntriesInSnapshotAreNotAppliedAgain) {
  cluster.hold_apply(follower);
  cluster.call(leader, {"INCR", "n"});
  cluster.run_ms(200);
  install_snapshot();
  cluster.release_apply(follower);
  EXPECT_EQ(cluster.call(follower, {"GET", "n"}).reply, bulk("2"));
}

TEST_F(ReplicaEvents, WriteThatSnapshotMayContainIsNotResent) {
  capture<ConnectionForward>();
  const auto before = start(follower, {"INCR", "lost"}, 1);
  install_snapshot();
  const auto after = start(follower, {"INCR", "lost"}, 2);
  cluster.make_leader(follower);
  EXPECT_EQ(cluster.finish(follower, before).outcome, kUncertain);
  EXPECT_EQ(cluster.finish(follower, after).reply, kv::Reply::integer(1));
}

TEST_F(ReplicaEvents, UncertainReplyIsFinalAfterSnapshot) {
  capture<ConnectionForward>();
  const auto request = start(follower, {"INCR", "lost"});
  install_snapshot();
  const std::uint64_t id = as_forward(captured.at(0))->id;
  Bytes ok;
  kv::encode(kv::Reply::ok(), ok, kFirstLevel);
  inject(leader, follower, ForwardReply{id, ForwardOutcome::kUncertain, {}, Slice::copy_of(ok)});
  EXPECT_EQ(cluster.completions.at(request).outcome, kUncertain);
  cluster.at(follower).forward_not_sent(cluster.now(), NodeId(leader), id);
  EXPECT_EQ(cluster.at(follower).pending_requests(), 0U);
}

TEST_F(ReplicaEvents, SlowFollowerReplaysLongReplyFromItsOwnState) {
  const std::string value(10'000, 'v');
  cluster.call(leader, {"SET", "k", value});
  const std::vector<std::string> once = {"KV.ONCE", "client", "1", "GETDEL", "k"};
  cluster.call(leader, once);
  cluster.hold_apply(follower);
  const auto replay = start(follower, once);
  cluster.run_ms(100);
  cluster.release_apply(follower);
  EXPECT_EQ(cluster.finish(follower, replay).reply, bulk(value));
}

TEST_F(ReplicaEvents, DivergedNodeFailsPendingAndNewRequests) {
  const kv::Digests own = cluster.state(follower).digests();
  inject(leader, follower, ChecksumVerdict{own.index, own.history, own.state});
  ASSERT_FALSE(cluster.diverged(follower));
  const auto pending = start(follower, {"GET", "k"});
  inject(leader, follower, ChecksumVerdict{own.index, own.history, blake2b_256("other")});
  for (const auto request : {pending, start(follower, {"SET", "k", "v"}, 2)}) {
    const kv::Reply reply = cluster.finish(follower, request).reply;
    EXPECT_TRUE(std::get<kv::ErrorReply>(reply.value).text.starts_with("LOADING"));
  }
}

TEST_F(ReplicaEvents, PeerCannotSpeakForAnotherNode) {
  const Term term = core(follower).term();
  inject(third, follower,
         raft::Message{NodeId(leader), NodeId(follower), term.next(), raft::AppendEntries{}});
  EXPECT_EQ(core(follower).term(), term);
}

TEST_F(ReplicaEvents, LeaderRefusesForwardedReadAndOversizedRequest) {
  capture<ForwardReply>();
  const auto reply_to = [&](Bytes request) {
    captured.clear();
    inject(follower, leader, Forward{1, Slice::of(std::move(request)), core(leader).term()});
    return std::get<ForwardReply>(captured.at(0)).reply.view();
  };
  const BytesView get[] = {"GET", "k"};
  Bytes read;
  ASSERT_TRUE(kv::encode_request(get, {}, read));
  EXPECT_TRUE(reply_to(read).contains("malformed"));
  EXPECT_TRUE(reply_to(Bytes(kMaxRequestBytes + 1, 'x')).contains("exceeds the limit"));
}

TEST_F(ReplicaEvents, OnlyLeaderAwaitsHeartbeatsOfFollower) {
  EXPECT_EQ(cluster.at(follower).peers_awaiting_heartbeats(), std::vector{NodeId(leader)});
  EXPECT_EQ(cluster.at(leader).peers_awaiting_heartbeats().size(), 2U);
}

TEST_F(ReplicaEvents, StallWithoutLeaderDoesNotExtendTimeouts) {
  cluster.isolate(leader);
  const auto request = start(leader, {"SET", "k", "v"});
  cluster.run_ms(4000);
  cluster.at(leader).resumed(cluster.now(), std::chrono::milliseconds(100));
  cluster.run_ms(1100);
  EXPECT_EQ(cluster.completions.at(request).outcome, kUncertain);
}

TEST_F(ReplicaEvents, NeedlessBindingAndDryRunOfRemovalLogNothing) {
  const Index last = core(leader).last_index();
  Hello greeting;
  greeting.incarnation = core(leader).configuration().find(NodeId(follower))->incarnation;
  for (const NodeId from : {NodeId(follower), NodeId(9)}) {
    greeting.from = from;
    cluster.at(leader).bind_member(cluster.now(), greeting);
  }
  EXPECT_TRUE(cluster.at(leader).change_members(cluster.now(), raft::RemoveMember{NodeId(follower)},
                                                /*dry_run=*/true));
  EXPECT_EQ(core(leader).last_index(), last);
}

TEST_F(ReplicaEvents, DiagnosisNamesFullDisk) {
  for (const std::uint64_t node : {follower, leader}) {
    cluster.at(node).set_disk_space({.state = {.full = true}, .limit_bytes = 0});
    EXPECT_TRUE(cluster.at(node).diagnose(cluster.now()).message.contains("disk full"));
  }
}

TEST_F(ReplicaEvents, SlowRefusalsYieldToEventLoopAndResumeAtOnce) {
  struct SlowClock final : kv::ProgressReporter {
    Instant report_progress() override { return time += std::chrono::milliseconds(20); }
    Instant time;
  } slow;
  slow.time = cluster.now();
  cluster.state(leader).set_progress(&slow);
  cluster.at(leader).set_disk_space({.limit_bytes = 0});
  cluster.submit(leader, {"SET", "a", "v"});
  const auto second = start(leader, {"SET", "b", "v"});
  cluster.state(leader).set_progress(nullptr);
  EXPECT_EQ(cluster.completions.size(), 1U);
  cluster.run_ms(1);
  EXPECT_EQ(cluster.completions.at(second).outcome, kRefused);
}

class RedirectingReplicaEvents : public ReplicaEvents {
 protected:
  RedirectingReplicaEvents() : ReplicaEvents(/*forwards=*/false) {}
};

TEST_F(RedirectingReplicaEvents, DeclinedSettlementDoesNotDelayRedirects) {
  cluster.block_forwards(follower);
  Bytes settlement;
  kv::encode_settlement(NodeId(follower), std::vector<kv::SettledPop>{{Index(2)}}, settlement);
  cluster.submit_encoded(follower, settlement, RequestBatch::Mode::kWrite);
  cluster.iterate(follower);
  EXPECT_EQ(cluster.completions.at(start(follower, {"SET", "k", "v"}, 2)).outcome, kNotLeader);
}

// Dissertation, figure 3.7: a later leader commits entries of an earlier term.
TEST_F(RedirectingReplicaEvents, WriteThatOlderEntryReplacesFails) {
  const raft::EntryId common = core(leader).status().last_log;
  cluster.at(leader).transfer_leadership(cluster.now(), NodeId(follower));
  for (int i = 0; i < 20 && core(follower).role() != raft::Role::kLeader; ++i) cluster.run_hop({});
  const auto request = start(follower, {"SET", "k", "v"});
  ASSERT_EQ(core(follower).last_index(), common.index.plus(2));

  cluster.isolate(follower);
  const Term later = core(follower).term().next();
  raft::AppendEntries append;
  append.prev = common;
  append.commit_index = common.index;
  for (const Term term : {common.term, common.term, later}) {
    append.commit_index = append.commit_index.next();
    append.entries.push_back({term, append.commit_index, raft::EntryKind::kNoop, {}});
  }
  inject(leader, follower, raft::Message{NodeId(leader), NodeId(follower), later, append});
  EXPECT_EQ(cluster.finish(follower, request).outcome, kRefused);
}

TEST(RequestBatch, AbandonedRequestLeavesNoSpareCapacityInTheLog) {
  RequestBatch batch;
  batch.begin().append(4U << 20U, 'x');
  batch.cancel();
  batch.begin().append("small");
  batch.commit(1, 1, RequestBatch::Mode::kWrite);
  EXPECT_LT(batch.take_buffer().capacity(), 1000U);
}

}  // namespace
}  // namespace kvcluster::replica
