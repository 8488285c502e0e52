// A client that resends its pipeline on LOADING must not apply a write twice.
#include "frontend/users_fixture.hpp"

namespace kvcluster::frontend {
namespace {

using FrontendLoading = FrontendUsers;

constexpr BytesView kWrites[] = {"INCR n\r\n",
                                 "BLPOP list 0\r\n",
                                 "MULTI\r\nINCR n\r\nEXEC\r\n",
                                 "EVAL \"return redis.call('incr', 'n')\" 0\r\n",
                                 "PUBLISH channel message\r\n",
                                 "CONFIG SET session-timeout 100\r\n"};

TEST_F(FrontendLoading, WriteThatWaitedBehindLoadingIsNotSubmitted) {
  for (const BytesView first : {"SUBSCRIBE c\r\n", "AUTH default x\r\n", "WATCH k\r\n",
                                "BLPOP other 0\r\n", "WAIT 1 0\r\n"}) {
    for (const BytesView write : kWrites) {
      call({"RESET"});
      choose_node();
      send_bytes(Bytes(first) + Bytes(write));
      fail(only_request().id, Outcome::kNoLeader);
      resume();
      EXPECT_TRUE(received().starts_with("-LOADING ")) << first << write;
      ASSERT_TRUE(requests().empty()) << first << write;
    }
  }
}

TEST_F(FrontendLoading, PipelineOutlastsStartupAndNextPipelineIsServed) {
  view.node_status.phase = node::Phase::kBootstrapping;
  send_bytes("INCR n\r\n*2\r\n$4\r\nIN");
  EXPECT_TRUE(received().starts_with("-LOADING "));
  view.node_status.phase = node::Phase::kServing;
  send_bytes("CR\r\n$1\r\nn\r\n");
  send_bytes("INCR n\r\n");  // the previous reply has not been sent yet
  EXPECT_TRUE(requests().empty());
  EXPECT_TRUE(received().starts_with("-LOADING "));
  EXPECT_EQ(execute({"INCR", "n"}), ":1\r\n");
}

TEST_F(FrontendLoading, StoppingNodeDoesNotSendLoadingAfterWrite) {
  choose_node();
  for (const BytesView write : kWrites) {
    for (const BytesView next : {"GET k\r\n", "INCR n\r\n", "SUBSCRIBE c\r\n", "WATCH k\r\n",
                                 "SAVE\r\n", "MULTI\r\nGET k\r\nEXEC\r\n"}) {
      view.node_status.phase = node::Phase::kServing;
      execute({"UNWATCH"});  // an earlier WATCH has failed
      execute({"RPUSH", "list", "element"});
      send_bytes(write);
      view.node_status.phase = node::Phase::kStopping;
      send_bytes(next);
      const Bytes replies = execute_pending();
      EXPECT_TRUE(has_substr(replies, "-TRYAGAIN node 1 is stopping")) << write << next << replies;
    }
  }
}

TEST_F(FrontendLoading, BlockedPopCountsAsWrite) {
  send_bytes("GET k\r\nBLPOP list 0\r\n");
  fail(requests().at(0).id, Outcome::kNoLeader);
  EXPECT_TRUE(received().starts_with("-TRYAGAIN "));
}

TEST_F(FrontendLoading, LoadingFromReplicaIsReplacedAfterWrite) {
  send_bytes("INCR n\r\nGET k\r\n");
  const std::vector<Submitted> submitted = requests();
  run_and_reply(submitted.at(0));
  reply(submitted.at(1).id, kv::Reply::error("LOADING being repaired"));
  EXPECT_EQ(received(), ":1\r\n-TRYAGAIN being repaired\r\n");
}

TEST_F(FrontendLoading, IgnoredCatchUpFailureDoesNotFailWrites) {
  view.set_leader(0);
  send_bytes("AUTH default x\r\nINCR n\r\n");
  fail(only_request().id, Outcome::kNoLeader);
  resume();
  EXPECT_EQ(execute_pending(), "+OK\r\n:1\r\n");
}

}  // namespace
}  // namespace kvcluster::frontend
