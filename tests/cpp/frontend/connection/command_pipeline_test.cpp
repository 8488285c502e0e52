// Tests for parsing, reply ordering, redirects and errors in Connection.
#include "frontend/pipeline_fixture.hpp"
#include "kv/commands/encode_request.hpp"

namespace kvcluster::frontend {
namespace {

using kv::Reply;

TEST_F(FrontendTest, WriteSubmitsOneRequest) {
  send({"SET", "k", "v"});
  const Submitted request = only_request();
  EXPECT_EQ(request.mode, Mode::kWrite);
  EXPECT_EQ(received(), "");
  reply(request.id, Reply::ok());
  EXPECT_EQ(received(), "+OK\r\n");
  EXPECT_TRUE(connection().queue().empty());
}

TEST_F(FrontendTest, RequestUsesStateMachineEncoding) {
  send({"SET", "k", "v"});
  Bytes expected;
  ASSERT_TRUE(kv::encode_request(Argv{"SET", "k", "v"}, view.node_options.limits, expected));
  EXPECT_EQ(only_request().encoded, expected);
}

TEST_F(FrontendTest, RepliesInCommandOrder) {
  send({"SET", "k", "v"});
  send({"GET", "k"});
  send({"PING"});
  send({"GET", "k"});
  const auto all = requests();
  ASSERT_EQ(all.size(), 3U);
  reply(all[2].id, Reply::bulk("third"));
  reply(all[1].id, Reply::bulk("second"));
  EXPECT_EQ(received(), "");
  reply(all[0].id, Reply::ok());
  EXPECT_EQ(received(), "+OK\r\n$6\r\nsecond\r\n+PONG\r\n$5\r\nthird\r\n");
}

TEST_F(FrontendTest, ParsesCommandByteByByte) {
  const BytesView bytes = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n";
  for (const char byte : bytes) send_bytes(BytesView(&byte, 1));
  EXPECT_EQ(requests().size(), 1U);
}

TEST_F(FrontendTest, HttpPostClosesConnection) {
  send_bytes("POST / HTTP/1.1\r\nHost: 127.0.0.1:9001\r\n\r\nFLUSHALL\r\n");
  EXPECT_TRUE(connection().client().is_closing());
  EXPECT_TRUE(requests().empty());
}

TEST_F(FrontendTest, HttpHostHeaderClosesConnection) {
  send_bytes("PUT / HTTP/1.1\r\nhost: 127.0.0.1:9001\r\n\r\nFLUSHALL\r\n");
  EXPECT_TRUE(connection().client().is_closing());
  EXPECT_TRUE(requests().empty());
}

TEST_F(FrontendTest, IgnoresCompletionForOtherConnection) {
  send({"GET", "k"});
  const Submitted request = only_request();
  reply(request.id + (std::uint64_t{1} << 24U), Reply::ok());
  EXPECT_EQ(received(), "");
  EXPECT_FALSE(connection().queue().empty());
}

TEST_F(FrontendTest, IgnoresDuplicateCompletion) {
  send({"GET", "k"});
  const Submitted request = only_request();
  reply(request.id, Reply::bulk("a"));
  reply(request.id, Reply::bulk("b"));
  EXPECT_EQ(received(), "$1\r\na\r\n");
}

TEST_F(FrontendTest, FullPipelineStopsReading) {
  view.node_options.client_limits.max_pipeline_depth = 2;
  send({"GET", "a"});
  send({"GET", "b"});
  send({"GET", "c"});
  const auto first = requests();
  EXPECT_EQ(first.size(), 2U);
  EXPECT_TRUE(connection().flow().is_paused());
  reply(first[0].id, Reply::nil());
  EXPECT_FALSE(connection().flow().is_paused());
  resume();
  EXPECT_EQ(requests().size(), 1U);
}

TEST_F(FrontendTest, ReplyNumbersWrapAround) {
  for (int i = 0; i < 1000; ++i) {
    send({"GET", "k"});
    reply(only_request().id, Reply::integer(i));
    EXPECT_EQ(received(), ":" + std::to_string(i) + "\r\n");
  }
}

TEST_F(FrontendTest, ProtocolErrorClosesConnection) {
  send_bytes("*1\r\n!3\r\nGET\r\n");
  EXPECT_TRUE(received().starts_with("-ERR Protocol error"));
  EXPECT_TRUE(connection().client().is_closing());
  EXPECT_EQ(counters().protocol_errors, 1U);
}

TEST_F(FrontendTest, RepliesToCommandsBeforeProtocolError) {
  send_bytes("*2\r\n$3\r\nGET\r\n$1\r\nk\r\n*-\r\n");
  const Submitted request = only_request();
  EXPECT_TRUE(connection().client().is_closing());
  EXPECT_FALSE(connection().queue().empty());
  reply(request.id, Reply::bulk("v"));
  EXPECT_TRUE(received().starts_with("$1\r\nv\r\n-ERR Protocol error"));
  EXPECT_TRUE(connection().queue().empty());
}

TEST_F(FrontendTest, IgnoresInputAfterQuit) {
  send_bytes("QUIT\r\nPING\r\n");
  EXPECT_EQ(received(), "+OK\r\n");
  EXPECT_TRUE(connection().client().is_closing());
}

TEST_F(FrontendTest, UnknownCommand) {
  EXPECT_EQ(call({"FOO", "a", "b"}),
            "-ERR unknown command 'FOO', with args beginning with: 'a' 'b' \r\n");
  EXPECT_TRUE(requests().empty());
}

TEST_F(FrontendTest, LocalCommandWrongArity) {
  EXPECT_EQ(call({"ECHO"}), "-ERR wrong number of arguments for 'echo' command\r\n");
}

TEST_F(FrontendTest, DataCommandWrongAritySubmitsNothing) {
  EXPECT_EQ(call({"GET"}), "-ERR wrong number of arguments for 'get' command\r\n");
  send({"GET", "k"});
  EXPECT_EQ(requests().size(), 1U);
}

TEST_F(FrontendTest, UncertainWriteClosesPlainClientAfterEarlierReplies) {
  send_bytes("INCR a\r\nINCR b\r\nPING\r\nINCR c\r\n");
  const std::vector<Submitted> submitted = requests();
  ASSERT_EQ(submitted.size(), 3U);
  reply(submitted[2].id, Reply::integer(3));
  fail(submitted[1].id, Outcome::kUncertain);
  EXPECT_FALSE(connection().queue().empty());
  reply(submitted[0].id, Reply::integer(1));
  EXPECT_EQ(received(), ":1\r\n");
  EXPECT_TRUE(connection().client().is_closing() && connection().queue().empty());
}

TEST_F(FrontendTest, PlainClientGetsLoadingOnlyIfRetryIsSafe) {
  send_bytes("GET a\r\nINCR b\r\n");
  std::vector<Submitted> submitted = requests();
  reply(submitted[0].id, Reply::nil());
  fail(submitted[1].id, Outcome::kNoLeader);
  EXPECT_TRUE(received().starts_with("$-1\r\n-LOADING "));
  send_bytes("INCR a\r\nINCR b\r\n");
  submitted = requests();
  reply(submitted[0].id, Reply::integer(1));
  fail(submitted[1].id, Outcome::kNoLeader);
  EXPECT_TRUE(received().starts_with(":1\r\n-TRYAGAIN "));
}

TEST_F(FrontendTest, PartialCommandExtendsPipeline) {
  send_bytes("INCR a\r\nINCR");
  reply(only_request().id, Reply::integer(1));
  send_bytes(" b\r\n");
  fail(only_request().id, Outcome::kNoLeader);
  EXPECT_TRUE(received().starts_with(":1\r\n-TRYAGAIN "));
}

TEST_F(FrontendTest, ScriptErrorIsNotRewritten) {
  send({"EVAL", "return {err='TRYAGAIN later'}", "0"});
  reply(only_request().id, Reply::error("TRYAGAIN later"));
  EXPECT_EQ(received(), "-TRYAGAIN later\r\n");
}

TEST_F(FrontendTest, UncertainErrorIncludesIndex) {
  call({"KV.WHY"});
  send({"INCR", "k"});
  fail(only_request().id, Outcome::kUncertain, 42);
  EXPECT_TRUE(received().starts_with("-UNCERTAIN index=42 the outcome is unknown"));
  EXPECT_EQ(counters().uncertain, 1U);
}

// Every read may return a large value, and all of them run before the first reply is sent.
// Without this limit, queued writes would time out even on a healthy cluster.
TEST_F(FrontendTest, PipelinedWritesLimitedByBytes) {
  const Bytes value(1U << 20U, 'v');
  for (int i = 0; i < 100; ++i) send({"SET", "k", value});
  auto pending = requests();
  EXPECT_GT(pending.size(), 30U);
  EXPECT_LE(pending.size(), 33U) << "each write is 1 MiB";
  for (std::size_t total = pending.size(); total < 100; total += pending.size()) {
    for (const Submitted& request : pending) reply(request.id, kv::Reply::ok());
    resume();
    pending = requests();
    ASSERT_FALSE(pending.empty());
  }
}

TEST_F(FrontendTest, UnreadAndQueuedRepliesShareOneLimit) {
  view.node_options.client_limits.max_output_buffer = 2000;
  const Bytes text(600, 'x');
  send({"ECHO", text});
  send({"GET", "a"});
  send({"ECHO", text});
  send({"GET", "b"});
  const Submitted first = only_request();
  EXPECT_EQ(connection().flow().socket_flow(), Flow::kPaused);
  EXPECT_FALSE(connection().flow().has_unread_replies()) << "the pending read must be able to run";
  reply(first.id, Reply::nil());
  EXPECT_EQ(connection().flow().socket_flow(), Flow::kBuffering)
      << "the client may still be sending";
  received();
  resume();
  EXPECT_EQ(requests().size(), 1U);
}

TEST_F(FrontendTest, UnreadRepliesDoNotShrinkRequestWindow) {
  view.node_options.client_limits.max_output_buffer = 2000;
  send({"ECHO", Bytes(980, 'x')});
  for (int i = 0; i < 5; ++i) send({"SET", "k", Bytes(100, 'v')});
  EXPECT_EQ(requests().size(), 5U);
}

TEST_F(FrontendTest, RangeReadsArePipelined) {
  send_bytes("KV.RANGE a b\r\nKEYS *\r\nXRANGE s - +\r\nSET k v\r\n");
  EXPECT_EQ(requests().size(), 4U);
}

TEST_F(FrontendTest, NoLeaderErrorIncludesReason) {
  call({"KV.WHY"});
  send({"INCR", "k"});
  view.set_leader(0);
  fail(only_request().id, Outcome::kNoLeader);
  EXPECT_EQ(received(), "-CLUSTERDOWN no leader: the others cannot be reached\r\n");
}

TEST_F(FrontendTest, RemovedNodeRedirectsClients) {
  send({"INCR", "k"});
  view.set_leader(0);
  view.removed_by = "10.0.0.3:9001";
  fail(only_request().id, Outcome::kNoLeader);
  EXPECT_TRUE(received().starts_with("-MOVED ")) << "expected a redirect to the leader";
}

TEST_F(FrontendTest, UnresponsiveLeaderReturnsTryagain) {
  call({"KV.WHY"});
  view.set_leader(2);
  send({"INCR", "k"});
  fail(only_request().id, Outcome::kNoLeader);
  EXPECT_EQ(
      received(),
      "-TRYAGAIN the leader (node 2) did not accept the command in time. Retry the command.\r\n");
}

TEST_F(FrontendTest, RejectionKeepsErrorMessage) {
  send({"SET", "k", "v"});
  connection().complete({.id = only_request().id,
                         .outcome = Outcome::kRefused,
                         .index = {},
                         .reply = Reply::error("OOM disk full on node 1")});
  EXPECT_EQ(received(), "-OOM disk full on node 1\r\n");
}

TEST_F(FrontendTest, ProxyFollowerSubmitsCommand) {
  view.set_leader(2);
  send({"SET", "k", "v"});
  EXPECT_EQ(requests().size(), 1U);
}

TEST_F(FrontendTest, ProxyReturnsTryagainOnLeaderChange) {
  call({"KV.WHY"});
  view.set_leader(2);
  send({"SET", "k", "v"});
  fail(only_request().id, Outcome::kNotLeader);
  EXPECT_TRUE(received().starts_with("-TRYAGAIN "));
}

class RejectTest : public FrontendTest {
 protected:
  RejectTest() { view.node_options.follower_mode = settings::FollowerMode::kReject; }
};

TEST_F(RejectTest, LeaderAcceptsCommand) {
  send({"SET", "foo", "v"});
  EXPECT_EQ(requests().size(), 1U);
}

TEST_F(RejectTest, CommandWaitsForLeader) {
  view.set_leader(0);
  send({"SET", "foo", "v"});
  const Submitted request = only_request();
  view.set_leader(3);
  fail(request.id, Outcome::kNotLeader);
  EXPECT_TRUE(received().starts_with("-READONLY leader=3 "));
}

TEST_F(RejectTest, FollowerServesReadonlyReads) {
  view.set_leader(2);
  EXPECT_EQ(call({"READONLY"}), "+OK\r\n");
  send({"GET", "foo"});
  const Submitted read = only_request();
  EXPECT_EQ(read.mode, Mode::kLocalRead);
  reply(read.id, Reply::bulk("v"));
  EXPECT_EQ(received(), "$1\r\nv\r\n");
  EXPECT_TRUE(call({"SET", "foo", "v"}).starts_with("-READONLY leader=2 "));
}

TEST_F(RejectTest, ErrorIncludesLeader) {
  view.set_leader(2);
  EXPECT_EQ(call({"GET", "k"}),
            "-READONLY leader=2 address=127.0.0.1:9002 node 1 is a follower. Send the command to "
            "the leader.\r\n");
}

TEST_F(FrontendTest, ReadsAreLinearizableByDefault) {
  send({"GET", "k"});
  EXPECT_EQ(only_request().mode, Mode::kRead);
  call({"READONLY"});
  send({"GET", "k"});
  EXPECT_EQ(only_request().mode, Mode::kLocalRead);
  call({"READWRITE"});
  send({"GET", "k"});
  EXPECT_EQ(only_request().mode, Mode::kRead);
}

TEST_F(FrontendTest, LocalReadWaitsForMinIndex) {
  call({"READONLY"});
  EXPECT_EQ(call({"KV.MININDEX", "77"}), "+OK\r\n");
  send({"GET", "k"});
  EXPECT_EQ(only_request().min_index, Index(77));
}

TEST_F(FrontendTest, RejectsInvalidMinIndex) {
  EXPECT_TRUE(call({"KV.MININDEX", "-1"}).starts_with("-ERR "));
  EXPECT_TRUE(call({"KV.MININDEX", "x"}).starts_with("-ERR "));
}

TEST_F(FrontendTest, HashIsLocalRead) {
  send({"KV.HASH"});
  EXPECT_EQ(only_request().mode, Mode::kLocalRead);
  send({"KV.HASH", "FULL"});
  const Submitted full = only_request();
  const std::vector<BytesView> args = {"KV.HASH", "FULL"};
  Bytes expected;
  ASSERT_TRUE(kv::encode_request(args, {}, expected));
  EXPECT_EQ(full.encoded, expected);
  EXPECT_EQ(full.mode, Mode::kLocalRead);
}

TEST_F(FrontendTest, HashRejectsUnknownOption) {
  EXPECT_TRUE(call({"KV.HASH", "HALF"}).starts_with("-ERR syntax error"));
}

TEST_F(FrontendTest, BootstrappingNodeReturnsLoading) {
  view.node_status.phase = node::Phase::kBootstrapping;
  view.reason = "node 2 has not been heard from";
  EXPECT_EQ(call({"GET", "k"}),
            "-LOADING node 1 is bootstrapping: node 2 has not been heard from\r\n");
  EXPECT_TRUE(call({"PING"}).starts_with("-LOADING "));
  EXPECT_TRUE(requests().empty());
}

TEST_F(FrontendTest, StoppingNodeReturnsLoading) {
  view.node_status.phase = node::Phase::kStopping;
  EXPECT_EQ(call({"SET", "k", "v"}), "-LOADING node 1 is stopping; connect to another node\r\n");
}

TEST_F(FrontendTest, OversizedRequestErrorNamesSetting) {
  EXPECT_EQ(call({"CONFIG", "SET", "max-request-bytes", "2000"}), "+OK\r\n");
  EXPECT_TRUE(call({"SET", "k", Bytes(2000, 'v')})
                  .starts_with("-ERR the request exceeded max-request-bytes (2000)"));
  EXPECT_EQ(call({"PING"}), "+PONG\r\n");
}

TEST_F(FrontendTest, LoweringLimitMidCommandKeepsConnection) {
  send_bytes("*2\r\n$3\r\nGET\r\n$3000\r\n");
  view.node_options.limits.max_request_bytes = 2000;
  send_bytes(Bytes(3000, 'k'));
  send_bytes("\r\n");
  EXPECT_TRUE(received().starts_with("-ERR the request exceeded"));
  EXPECT_FALSE(connection().client().is_closing());
}

TEST_F(FrontendTest, LargeRequestsAndRepliesAnnounceBusy) {
  const Bytes large(kv::kLongWorkBytes, 'v');
  send({"GET", "k"});
  EXPECT_EQ(view.long_work_announcements, 0);
  reply(only_request().id, Reply::bulk(large));
  EXPECT_EQ(view.long_work_announcements, 1);
  send({"SET", "k", large});
  EXPECT_EQ(view.long_work_announcements, 2);
}

TEST_F(FrontendTest, WriteBehindFullPipelineSuppressesLoading) {
  view.node_options.client_limits.max_pipeline_depth = 1;
  send_bytes("GET a\nINCR a\n");
  fail(only_request().id, Outcome::kNoLeader);
  EXPECT_TRUE(received().starts_with("-TRYAGAIN "))
      << "LOADING would make the client retry the INCR";
}

}  // namespace
}  // namespace kvcluster::frontend
