// Tests for blocking and unblocking in XREAD BLOCK.
#include <initializer_list>

#include "frontend/pipeline_fixture.hpp"
#include "kv/commands/encode_request.hpp"
#include "kv/machine/state_machine.hpp"
#include "kv/table/map_table.hpp"

namespace kvcluster::frontend {
namespace {

class FrontendStreams : public FrontendTest {
 protected:
  FrontendStreams() {
    state.apply_genesis({.index = Index(1), .term = Term(1)}, {}, "");
    view.machine = &state;
  }

  // Applies a write from another client to this node's state.
  void apply(const std::vector<BytesView>& args) { apply_to(state, args); }
  void apply_to(kv::StateMachine& machine, const std::vector<BytesView>& args) {
    Bytes encoded;
    ASSERT_TRUE(kv::encode_request(args, {}, encoded));
    Bytes payload;
    kv::StateMachine::encode_entry(view.wall(), encoded, payload);
    machine.apply({.index = machine.applied().next(), .term = Term(1)}, payload);
  }
  // Completes the pending request by reading from the state machine.
  void reply_from_state() {
    const Submitted request = only_request();
    reply(request.id, state.read(request.encoded, view.wall()));
  }

  kv::MapTable table;
  kv::StateMachine state{table};
};

TEST_F(FrontendStreams, NonBlockingReadReturnsNilArray) {
  send({"XREAD", "STREAMS", "room", "0"});
  reply(only_request().id, kv::Reply::nil_array());
  EXPECT_EQ(received(), "*-1\r\n");
}

TEST_F(FrontendStreams, ExistingEntryReturnsImmediately) {
  apply({"XADD", "room", "0-*", "f", "v"});
  send({"XREAD", "BLOCK", "0", "STREAMS", "room", "0"});
  EXPECT_TRUE(connection().blocker().active());
  reply_from_state();
  EXPECT_EQ(received(),
            "*1\r\n*2\r\n$4\r\nroom\r\n*1\r\n*2\r\n$3\r\n0-1\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n");
  EXPECT_FALSE(connection().blocker().active());
}

TEST_F(FrontendStreams, NewEntryUnblocks) {
  send({"HELLO", "3"});
  (void)received();
  send({"XREAD", "BLOCK", "0", "STREAMS", "other", "room", "$", "$"});
  reply_from_state();
  EXPECT_EQ(received(), "");
  EXPECT_TRUE(connection().flow().is_paused());
  connection().blocker().wake();
  EXPECT_EQ(received(), "") << "the streams are still empty";
  apply({"XADD", "room", "0-*", "f", "v"});
  connection().blocker().wake();
  EXPECT_EQ(received(),
            "%1\r\n$4\r\nroom\r\n*1\r\n*2\r\n$3\r\n0-1\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n");
  EXPECT_TRUE(connection().queue().empty());
}

TEST_F(FrontendStreams, SeesEntryAddedBeforeBlocking) {
  send({"XREAD", "BLOCK", "0", "STREAMS", "room", "$"});
  const Submitted request = only_request();
  kv::Reply empty_read = state.read(request.encoded, view.wall());
  apply({"XADD", "room", "0-*", "f", "v"});
  reply(request.id, std::move(empty_read));
  EXPECT_TRUE(received().starts_with("*1\r\n*2\r\n$4\r\nroom"));
}

// A lagging node may still hold entries that were deleted before the read started.
TEST_F(FrontendStreams, LaggingNodeReturnsNoStaleEntries) {
  kv::MapTable leader_table;
  kv::StateMachine leader(leader_table);
  leader.apply_genesis({.index = Index(1), .term = Term(1)}, {}, "");
  const std::vector<std::vector<BytesView>> log = {{"XADD", "room", "0-*", "f", "deleted"},
                                                   {"XADD", "room", "0-*", "f", "deleted"},
                                                   {"DEL", "room"},
                                                   {"XADD", "room", "0-*", "f", "read"}};
  for (const auto& args : log) apply_to(leader, args);
  apply(log[0]);
  apply(log[1]);
  send({"XREAD", "BLOCK", "0", "STREAMS", "room", "$"});
  const Submitted request = only_request();
  reply(request.id, leader.read(request.encoded, view.wall()));
  EXPECT_EQ(received(), "");
  apply(log[2]);
  apply(log[3]);
  connection().blocker().wake();
  EXPECT_EQ(received(), "");
  apply({"XADD", "room", "0-*", "f", "new"});
  connection().blocker().wake();
  EXPECT_EQ(received(),
            "*1\r\n*2\r\n$4\r\nroom\r\n*1\r\n*2\r\n$3\r\n0-2\r\n*2\r\n$1\r\nf\r\n$3\r\nnew\r\n");
}

TEST_F(FrontendStreams, BlocksLaterPipelinedCommands) {
  send({"XREAD", "BLOCK", "0", "STREAMS", "room", "$"});
  reply_from_state();
  send({"PING"});
  EXPECT_EQ(received(), "");
  apply({"XADD", "room", "0-*", "f", "v"});
  connection().blocker().wake();
  resume();
  EXPECT_TRUE(received().ends_with("+PONG\r\n"));
}

TEST_F(FrontendStreams, EarlierPipelinedCommandsReplyFirst) {
  send({"GET", "a"});
  send({"XREAD", "BLOCK", "0", "STREAMS", "room", "$"});
  const auto both = requests();
  ASSERT_EQ(both.size(), 2U);
  reply(both[1].id, state.read(both[1].encoded, view.wall()));
  apply({"XADD", "room", "0-*", "f", "v"});
  connection().blocker().wake();
  EXPECT_EQ(received(), "");
  reply(both[0].id, kv::Reply::nil());
  EXPECT_TRUE(received().starts_with("$-1\r\n*1\r\n"));
}

TEST_F(FrontendStreams, TimeoutReturnsNilArray) {
  send({"XREAD", "BLOCK", "50", "STREAMS", "room", "$"});
  reply_from_state();
  EXPECT_EQ(received(), "");
  connection().blocker().unblock(kv::Reply::nil());
  EXPECT_EQ(received(), "*-1\r\n");
  EXPECT_FALSE(connection().flow().is_paused());
}

TEST_F(FrontendStreams, TimeoutIncludesInitialRead) {
  send({"XREAD", "BLOCK", "50", "STREAMS", "room", "$"});
  view.time += std::chrono::milliseconds(50);
  reply_from_state();
  EXPECT_EQ(received(), "*-1\r\n");
}

TEST_F(FrontendStreams, ErrorUnblocks) {
  send({"XREAD", "BLOCK", "0", "STREAMS", "room", "$"});
  const Submitted request = only_request();
  view.set_leader(0);
  fail(request.id, Outcome::kNoLeader);
  EXPECT_TRUE(received().starts_with("-LOADING no leader"));
  view.set_leader(1);
  EXPECT_FALSE(connection().blocker().active());
}

TEST_F(FrontendStreams, StaysBlockedOnWrongType) {
  send({"XREAD", "BLOCK", "0", "STREAMS", "room", "$"});
  reply_from_state();
  apply({"SET", "room", "x"});
  connection().blocker().wake();
  EXPECT_EQ(received(), "");
  EXPECT_TRUE(connection().blocker().active());
}

TEST_F(FrontendStreams, MalformedPeerReplyUnblocks) {
  send({"XREAD", "BLOCK", "0", "STREAMS", "room", "$"});
  reply(only_request().id, kv::Reply::array({}));
  EXPECT_EQ(received(), "-ERR malformed internal reply\r\n");
  EXPECT_FALSE(connection().blocker().active());
}

TEST_F(FrontendStreams, RepairUnblocksWithLoading) {
  send({"XREAD", "BLOCK", "0", "STREAMS", "room", "$"});
  reply_from_state();
  view.node_status.phase = node::Phase::kRepairing;
  connection().blocker().wake();
  EXPECT_TRUE(received().starts_with("-LOADING"));
}

TEST_F(FrontendStreams, StopEndsWaitWithoutReply) {
  send({"XREAD", "BLOCK", "0", "STREAMS", "room", "$"});
  reply_from_state();
  connection().close(CloseReason::kHangUp);
  EXPECT_EQ(received(), "");
  EXPECT_TRUE(connection().queue().empty());
}

TEST_F(FrontendStreams, StopDuringInitialReadPreventsBlocking) {
  send({"XREAD", "BLOCK", "0", "STREAMS", "room", "$"});
  connection().close(CloseReason::kHangUp);
  reply_from_state();
  EXPECT_EQ(received(), "");
  EXPECT_TRUE(connection().queue().empty());
}

TEST_F(FrontendStreams, DoesNotBlockInTransaction) {
  send({"MULTI"});
  send({"XREAD", "BLOCK", "0", "STREAMS", "room", "$"});
  EXPECT_EQ(received(), "+OK\r\n+QUEUED\r\n");
  EXPECT_FALSE(connection().blocker().active());
}

TEST_F(FrontendStreams, ReadonlyConnectionReadsLocally) {
  send({"READONLY"});
  (void)received();
  send({"XREAD", "BLOCK", "0", "STREAMS", "room", "$"});
  EXPECT_FALSE(connection().blocker().needs_quorum());
  EXPECT_EQ(only_request().mode, Mode::kLocalRead);
}

}  // namespace
}  // namespace kvcluster::frontend
