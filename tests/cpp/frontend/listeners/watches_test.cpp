// Tests for KV.WATCH and KV.UNWATCH.
#include "frontend/pipeline_fixture.hpp"

namespace kvcluster::frontend {
namespace {

class FrontendWatches : public FrontendTest {
 protected:
  static constexpr std::size_t kMaxBytes = 1U << 20U;

  FrontendWatches() { view.ring = &ring; }

  void hello() {
    send({"HELLO", "3"});
    (void)received();
  }
  void apply(const std::vector<kv::Change>& changes) {
    for (const kv::Change& change : changes) ring.changed(change);
    ring.applied(ring.last().next());
  }
  Bytes pushes(bool progress = false, std::size_t max_bytes = kMaxBytes,
               std::size_t revisions = 1000) {
    caught_up = connection().push_changes(ring, max_bytes, revisions, progress);
    return received();
  }

  node::ChangeRing ring{1U << 20U};
  bool caught_up = false;
};

constexpr auto kPut = kv::ChangeKind::kPut;

TEST_F(FrontendWatches, FiltersByPrefix) {
  hello();
  EXPECT_EQ(call_after_catch_up({"KV.WATCH", "a:"}), ":1\r\n");
  apply({{kPut, "a:1", "x"}, {kPut, "b:1", "y"}, {kv::ChangeKind::kDelete, "a:2", ""}});
  EXPECT_EQ(pushes(),
            ">4\r\n$8\r\nkv.watch\r\n$2\r\na:\r\n:1\r\n*2\r\n*3\r\n$3\r\nput\r\n$3\r\na:1\r\n$1\r\n"
            "x\r\n*3\r\n$6\r\ndelete\r\n$3\r\na:2\r\n_\r\n");
  EXPECT_TRUE(caught_up);
  EXPECT_EQ(pushes(), "");
}

TEST_F(FrontendWatches, ExpireAndStreamEvents) {
  hello();
  EXPECT_EQ(call_after_catch_up({"KV.WATCH", ""}), ":1\r\n");
  apply({{kv::ChangeKind::kExpire, "k", ""}, {kv::ChangeKind::kStream, "s", "7-0"}});
  EXPECT_EQ(pushes(),
            ">4\r\n$8\r\nkv.watch\r\n$0\r\n\r\n:1\r\n*2\r\n*3\r\n$6\r\nexpire\r\n$1\r\nk\r\n_\r\n"
            "*3\r\n$6\r\nstream\r\n$1\r\ns\r\n$3\r\n7-0\r\n");
}

TEST_F(FrontendWatches, StartsAtGivenRevision) {
  hello();
  apply({{kPut, "k", "1"}});
  apply({{kPut, "k", "2"}});
  EXPECT_EQ(call_after_catch_up({"KV.WATCH", "k", "FROM", "2"}), ":2\r\n");
  EXPECT_TRUE(pushes().find("$1\r\n2\r\n") != Bytes::npos);
  EXPECT_EQ(call_after_catch_up({"KV.WATCH", "", "from", "3"}), ":3\r\n");
}

TEST_F(FrontendWatches, RejectsFutureRevision) {
  hello();
  for (int attempt = 0; attempt < 2; ++attempt) {
    EXPECT_EQ(call({"KV.WATCH", "k", "FROM", "2"}), "");
    reply(only_request().id, kv::Reply::integer(0));
    resume();
    EXPECT_TRUE(received().starts_with("-ERR revision 2 is in the future"));
  }
}

TEST_F(FrontendWatches, LaggingNodeCatchesUpBeforeRevisionCheck) {
  hello();
  EXPECT_EQ(call({"KV.WATCH", "k", "FROM", "2"}), "");
  apply({{kPut, "k", "1"}});
  reply(only_request().id, kv::Reply::integer(1));
  resume();
  EXPECT_EQ(received(), ":2\r\n");
}

TEST_F(FrontendWatches, FailedCatchUpReturnsTryagain) {
  hello();
  EXPECT_EQ(call({"KV.WATCH", "k", "FROM", "2"}), "");
  fail(only_request().id, Outcome::kNotLeader);
  resume();
  EXPECT_TRUE(received().starts_with("-TRYAGAIN "));
}

TEST_F(FrontendWatches, StartsAtNextRevisionByDefault) {
  hello();
  apply({{kPut, "k", "1"}});
  EXPECT_EQ(call_after_catch_up({"KV.WATCH", "k"}), ":2\r\n");
  EXPECT_EQ(pushes(), "");
}

TEST_F(FrontendWatches, FollowerStartsAfterAcknowledgedChangesInEveryMode) {
  hello();
  view.set_leader(2);
  using enum settings::FollowerMode;
  for (const settings::FollowerMode mode : {kProxy, kReject}) {
    view.node_options.follower_mode = mode;
    EXPECT_EQ(call({"KV.WATCH", "k"}), "");
    apply({{kPut, "k", "before the watch"}});
    reply(only_request().id, kv::Reply::integer(1));
    resume();
    EXPECT_EQ(received(), ":" + std::to_string(ring.last().next().value()) + "\r\n");
    EXPECT_EQ(pushes(), "");
    call({"KV.UNWATCH"});
  }
}

TEST_F(FrontendWatches, BusyPrefixDoesNotStarveOthers) {
  hello();
  EXPECT_EQ(call_after_catch_up({"KV.WATCH", "busy"}), ":1\r\n");
  EXPECT_EQ(call_after_catch_up({"KV.WATCH", "calm"}), ":1\r\n");
  apply({{kPut, "calm", "1"}});
  Bytes output;
  for (int i = 0; i < 10; ++i) {
    for (int n = 0; n < 3; ++n) apply({{kPut, "busy", "2"}});
    output += pushes(false, 1);  // the byte budget allows only one push
  }
  EXPECT_NE(output.find("$4\r\ncalm\r\n:1"), Bytes::npos);
}

TEST_F(FrontendWatches, InfoCountsWatches) {
  const auto info_contains = [this](BytesView line) {
    return call({"INFO", "clients"}).find(line) != Bytes::npos;
  };
  hello();
  EXPECT_TRUE(info_contains("\r\nwatches:0\r\n"));
  call_after_catch_up({"KV.WATCH", "a"});
  call_after_catch_up({"KV.WATCH", "b"});
  EXPECT_TRUE(info_contains("\r\nwatches:2\r\n"));
  call({"KV.UNWATCH", "a"});
  EXPECT_TRUE(info_contains("\r\nwatches:1\r\n"));
}

TEST_F(FrontendWatches, SendsProgressNotifications) {
  hello();
  EXPECT_EQ(call_after_catch_up({"KV.WATCH", "k"}), ":1\r\n");
  EXPECT_EQ(pushes(true), "") << "nothing was applied";
  apply({{kPut, "other", "1"}});
  EXPECT_EQ(pushes(), "");
  EXPECT_EQ(pushes(true), ">4\r\n$8\r\nkv.watch\r\n$1\r\nk\r\n:1\r\n*0\r\n");
  EXPECT_EQ(pushes(true), "") << "this revision was already reported";
}

TEST_F(FrontendWatches, CompactionCancelsWatch) {
  hello();
  EXPECT_EQ(call_after_catch_up({"KV.WATCH", "k"}), ":1\r\n");
  ring.restored(Index(10));
  EXPECT_TRUE(pushes().starts_with(">4\r\n$10\r\nkv.unwatch\r\n$1\r\nk\r\n:11\r\n"));
  apply({{kPut, "k", "1"}});
  EXPECT_EQ(pushes(), "");
  EXPECT_TRUE(
      call_after_catch_up({"KV.WATCH", "k", "FROM", "3"}).starts_with("-COMPACTED oldest=11 "));
  EXPECT_EQ(call_after_catch_up({"KV.WATCH", "k", "FROM", "11"}), ":11\r\n");
}

TEST_F(FrontendWatches, RespectsByteBudget) {
  hello();
  EXPECT_EQ(call_after_catch_up({"KV.WATCH", "k"}), ":1\r\n");
  const Bytes value(1000, 'v');
  for (int i = 0; i < 10; ++i) apply({{kPut, "k", value}});
  EXPECT_LT(pushes(false, 2500).size(), 4000U);
  EXPECT_FALSE(caught_up);
  EXPECT_GT(pushes().size(), 6000U);
  EXPECT_TRUE(caught_up);
}

TEST_F(FrontendWatches, WatchesShareRevisionBudget) {
  hello();
  for (const char* prefix : {"a", "ab", "abc"})
    EXPECT_EQ(call_after_catch_up({"KV.WATCH", prefix}), ":1\r\n");
  for (int i = 0; i < 10; ++i) apply({{kPut, "abc", "1"}});
  Bytes output;
  int iterations = 0;
  for (caught_up = false; !caught_up && iterations < 100; ++iterations)
    output += pushes(false, kMaxBytes, 5);
  EXPECT_GE(iterations, 6) << "3 watches scan 10 revisions each, at 5 per iteration";
  EXPECT_TRUE(caught_up);
  EXPECT_NE(output.find(":10\r\n"), Bytes::npos);
}

TEST_F(FrontendWatches, CaughtUpWatchesNeedNoBudget) {
  hello();
  for (const char* prefix : {"a", "b", "c"})
    EXPECT_EQ(call_after_catch_up({"KV.WATCH", prefix}), ":1\r\n");
  EXPECT_EQ(pushes(false, kMaxBytes, 0), "");
  EXPECT_TRUE(caught_up) << "the node must go idle even if it has more watches than budget";
}

TEST_F(FrontendWatches, PushesInterleaveWithReplies) {
  hello();
  EXPECT_EQ(call_after_catch_up({"KV.WATCH", "k"}), ":1\r\n");
  send({"GET", "a"});
  send({"PING"});
  apply({{kPut, "k", "1"}});
  EXPECT_TRUE(pushes().starts_with(">4\r\n"));
  reply(only_request().id, kv::Reply::nil());
  EXPECT_EQ(received(), "_\r\n+PONG\r\n");
}

TEST_F(FrontendWatches, Unwatch) {
  hello();
  EXPECT_EQ(call_after_catch_up({"KV.WATCH", "a"}), ":1\r\n");
  EXPECT_EQ(call_after_catch_up({"KV.WATCH", "b"}), ":1\r\n");
  EXPECT_EQ(call({"KV.UNWATCH", "c"}), ":0\r\n");
  EXPECT_EQ(call({"KV.UNWATCH", "a"}), ":1\r\n");
  apply({{kPut, "a", "1"}});
  EXPECT_EQ(pushes(), "");
  EXPECT_EQ(call({"KV.UNWATCH"}), ":1\r\n");
  EXPECT_EQ(call({"KV.UNWATCH"}), ":0\r\n");
}

TEST_F(FrontendWatches, SwitchingToResp2StopsPushes) {
  hello();
  EXPECT_EQ(call_after_catch_up({"KV.WATCH", "k"}), ":1\r\n");
  send({"HELLO", "2"});
  (void)received();
  apply({{kPut, "k", "1"}});
  EXPECT_EQ(pushes(), "");
  hello();
  EXPECT_EQ(call_after_catch_up({"KV.WATCH", "k"}), ":2\r\n");
  EXPECT_EQ(call({"RESET"}), "+RESET\r\n");
  apply({{kPut, "k", "1"}});
  EXPECT_EQ(pushes(), "");
}

TEST_F(FrontendWatches, RejectsInvalidRequests) {
  EXPECT_TRUE(call({"KV.WATCH", "k"}).starts_with("-ERR KV.WATCH requires RESP3"));
  hello();
  EXPECT_TRUE(call({"KV.WATCH", "k", "FROM"}).starts_with("-ERR syntax error"));
  EXPECT_TRUE(call({"KV.WATCH", "k", "FROM", "0"}).starts_with("-ERR FROM revision must be"));
  EXPECT_EQ(call_after_catch_up({"KV.WATCH", "k"}), ":1\r\n");
  EXPECT_TRUE(call({"KV.WATCH", "k"}).starts_with("-ERR this connection is already watching"));
  for (int i = 1; i < 64; ++i)
    EXPECT_EQ(call_after_catch_up({"KV.WATCH", std::to_string(i)}), ":1\r\n");
  EXPECT_TRUE(call({"KV.WATCH", "x"}).starts_with("-ERR a connection can watch at most 64"));
  view.node_status.phase = node::Phase::kRepairing;
  EXPECT_TRUE(call({"KV.WATCH", "y"}).starts_with("-LOADING"));
}

}  // namespace
}  // namespace kvcluster::frontend
