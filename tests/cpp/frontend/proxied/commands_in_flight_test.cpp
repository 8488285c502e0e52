// The table "Commands in flight" of docs/reference/proxy.md.
#include <fmt/format.h>

#include "frontend/proxied/proxied_fixture.hpp"
#include "kv/commands/queue/redelivery.hpp"

namespace kvcluster::frontend {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::MatchesRegex;
using ::testing::StartsWith;

class InFlight : public ProxiedTest {
 protected:
  // Returns the replies that arrive after a move, if the old node has run the commands.
  std::string after_loss(BytesView commands) {
    lose(user, commands);
    return move(user);
  }
  void return_pops() {
    Bytes request;
    kv::encode_redelivery(state.keyspace().pending_pops(), options.id, request);
    apply(request);
  }
  void stop_node() {
    view.node_status.phase = node::Phase::kStopping;
    for (int i = 0; i < 100 && user.socket->is_open; ++i) {
      (void)clients.stop_reading();
      advance(milliseconds(20));
    }
    EXPECT_EQ(replies(user), "");
    expect_end(user, FrameKind::kMoveOrEnd);
    view.node_status.phase = node::Phase::kServing;
  }
  [[nodiscard]] bool has_pending_pops() const {
    return !state.keyspace().pending_pops().counts().empty();
  }

  const std::string not_applied = "-ERR the command was not applied[^-]*";
  const std::string lost_read = "-ERR the reply to this read was lost[^-]*";
  Proxied& user = open();
};

// --- writes ---

TEST_F(InFlight, WriteIsAppliedOnceWhetherOrNotItsNodeRanIt) {
  lose(user, "INCR k; INCR k");
  send(user, "INCR k");
  EXPECT_EQ(move(user), "1 2 3");
  EXPECT_EQ(call(user, "INCR k"), "4");
  EXPECT_EQ(user.errors, 0U);
}

TEST_F(InFlight, SavedReplyComesFromTheOwnStream) {
  Proxied& other = open();
  lose(user, "INCR k");
  lose(other, "INCR k");
  EXPECT_EQ(move(other), "2");
  attach(user);
  EXPECT_EQ(replies(user), "1");
}

TEST_F(InFlight, TransactionScriptAndErrorGetTheirOwnReplies) {
  EXPECT_THAT(after_loss("MULTI; INCR k; ECHO e; EXEC; EVAL \"return redis.call('INCR','k')\" 0; "
                         "LPUSH k x; DEL k"),
              MatchesRegex(R"(OK QUEUED QUEUED \[1 e\] 2 -WRONGTYPE.* 1)"));
}

TEST_F(InFlight, AclChangesScriptsAndClusterSettingsAreWrites) {
  lose(user, "ACL SETUSER a; ACL DELUSER a; SCRIPT LOAD return; CONFIG SET session-timeout 70");
  call("ACL SETUSER a; SCRIPT FLUSH; CONFIG SET session-timeout 80");
  const Index before = state.applied();
  EXPECT_THAT(move(user), MatchesRegex("OK 1 [0-9a-f]{40} OK"));
  EXPECT_EQ(state.applied(), before.next()) << "only the fence is new";
}

TEST_F(InFlight, WriteOfTheOldNodeCountsOnlyBeforeTheFence) {
  call(user, "SET k 0");
  holds_requests = true;
  lose(user, "INCR k; INCR k");
  const std::deque<Request> delayed = held;
  begin_move(user);
  holds_requests = true;
  EXPECT_EQ(replies(user), "");
  apply(delayed.at(0).encoded);
  release();
  EXPECT_EQ(replies(user), "1 2");
  EXPECT_TRUE(apply(delayed.at(1).encoded).is_error());
  EXPECT_EQ(call("GET k"), "2");
}

TEST_F(InFlight, WriteBeforeTheLastAppliedOneNeverRuns) {
  call(user, "SET k -");
  holds_requests = true;
  lose(user, "APPEND k a; APPEND k b; APPEND k c; APPEND k d");
  apply(held.at(0).encoded);
  apply(held.at(2).encoded);
  EXPECT_THAT(move(user), MatchesRegex("2 " + not_applied + " 3 4"));
  EXPECT_EQ(call("GET k"), "-acd");
  EXPECT_EQ(user.errors, 1U);
}

TEST_F(InFlight, WritesOfTwoMovesInARowAreAppliedOnce) {
  lose(user, "INCR k");
  send(user, "INCR k");
  begin_move(user);
  lose(user, "INCR k");
  begin_move(user);  // this node never runs
  EXPECT_EQ(move(user), "1 2 3");
  EXPECT_EQ(call("GET k"), "3");
}

TEST_F(InFlight, CommandThatAMoveSplitsRunsOnce) {
  const Bytes commands = "*2\r\n$4\r\nINCR\r\n$1\r\nk\r\n\r\nINCR k\r\n";
  for (std::size_t split = 0; split < commands.size(); ++split) {
    call("DEL k");
    send_bytes(user, commands.substr(0, split));
    run();
    std::string text = move(user);
    send_bytes(user, commands.substr(split));
    text += replies(user);
    EXPECT_THAT(text, MatchesRegex("1 ?2")) << split;
  }
}

TEST_F(InFlight, BlankLinesAreAnsweredWithoutAReply) {
  EXPECT_EQ(call(user, "INCR k;;"), "1");
  EXPECT_FALSE(user.stream.has_unanswered_input());
  EXPECT_EQ(call(user, ";MULTI;;INCR k;"), "OK QUEUED");
  EXPECT_EQ(after_loss(";EXEC;;INCR k;"), "[2] 3");
  EXPECT_FALSE(user.stream.has_unanswered_input());
}

TEST_F(InFlight, OpenTransactionContinuesWithoutRepeatingItsReplies) {
  EXPECT_EQ(call(user, "MULTI; INCR k"), "OK QUEUED");
  EXPECT_EQ(after_loss("SELECT 1; INCR k"), "QUEUED QUEUED");
  EXPECT_EQ(after_loss("EXEC; INCR k"), "[1 OK 1] 2");
  EXPECT_EQ(move(user), "");
  EXPECT_EQ(call(user, "GET k; SELECT 0; GET k"), "2 OK 1");
}

TEST_F(InFlight, FailedTransactionStaysFailed) {
  call("ACL SETUSER a on nopass +@all -set ~*");
  call(user, "AUTH a x; MULTI; INCR k; SET k 1");
  call("ACL SETUSER a +set");
  EXPECT_EQ(move(user), "");
  EXPECT_THAT(call(user, "EXEC"), StartsWith("-EXECABORT"));
}

TEST_F(InFlight, EachWriteKeepsItsDatabase) {
  lose(user, "INCR k; SELECT 1; INCR k");
  send(user, "INCR k; SELECT 2; INCR k");
  EXPECT_EQ(move(user), "1 OK 1 2 OK 1");
  EXPECT_EQ(call("GET k; SELECT 1; GET k"), "1 OK 2");
}

TEST_F(InFlight, WriteWithoutAReplyIsAppliedOnceAndStaysSilent) {
  EXPECT_EQ(call(user, "CLIENT REPLY OFF; INCR k"), "");
  EXPECT_EQ(after_loss("INCR k; CLIENT REPLY ON; INCR k"), "OK 3");
  EXPECT_EQ(call(user, "CLIENT REPLY SKIP"), "");
  EXPECT_EQ(after_loss("INCR k; INCR k"), "5");
  EXPECT_EQ(call(user, "CLIENT REPLY SKIP; MULTI"), "");
  EXPECT_EQ(after_loss("INCR k; EXEC"), "QUEUED [6]");
}

TEST_F(InFlight, SessionWorksInsideAStream) {
  EXPECT_EQ(after_loss("KV.ONCE c 1 INCR k; KV.ONCE c 1 INCR k; KV.ONCE c 2 INCR k"), "1 1 2");
  EXPECT_EQ(after_loss("MULTI; INCR k; KV.ONCE c 3 EXEC"), "OK QUEUED [3]");
  EXPECT_EQ(call(user, "KV.ONCE c 4 INCR k"), "4");
}

TEST_F(InFlight, ReplyThatIsTooLargeToSaveBecomesApplied) {
  state.set_saved_reply_bytes(8000);
  call("SETRANGE k 5000 x");
  EXPECT_THAT(after_loss("GETDEL k; INCR k"), MatchesRegex("-APPLIED .* 1"));
}

TEST_F(InFlight, LateReplyDoesNotGrantALock) {
  lose(user, "SET short v NX PX 3000; SET long v NX PX 60000");
  view.time += seconds(2);
  EXPECT_THAT(move(user), MatchesRegex("-UNCERTAIN .*reason=ttl .* OK"));
}

// --- reads ---

TEST_F(InFlight, ReadRunsAgain) {
  lose(user, "INCR k; GET k; DBSIZE");
  call("MSET k new other v");
  EXPECT_EQ(move(user), "1 new 2");
}

TEST_F(InFlight, ReadBeforeAnAppliedWriteGetsItsOldValue) {
  call("SET session alice; XADD s 1-1 f v");
  lose(user,
       "GET session; TTL session; EXPIRE session 9; GET k; INCR k; GET k; XLEN s; "
       "MULTI; GET k; DBSIZE; EXEC; EVAL_RO \"return redis.call('GET','k')\" 0; DEL k s");
  call("MSET session bob k 7");
  EXPECT_EQ(move(user), "alice -1 1 nil 1 1 1 OK QUEUED QUEUED [1 3] 1 2");
  EXPECT_EQ(user.errors, 0U);
}

TEST_F(InFlight, ReadBeforeAnAppliedWriteNeverSeesALaterState) {
  for (const auto& [read, write] : std::initializer_list<std::pair<Bytes, Bytes>>{
           {"GET k", "INCR k"},
           {"GET k", "DEL k"},
           {"GET k", "RENAME k other"},
           {"GET k", "MOVE k 1"},
           {"GET k", "FLUSHDB"},
           {"GET k", "FLUSHALL"},
           {"GET k", "SWAPDB 0 1"},
           {"GET k", "SWAPDB 0 2"},
           {"GET other", "SWAPDB 0 2"},
           {"GET other", "SET other v"},
           {"TTL k", "EXPIRE k 100"},
           {"HTTL h FIELDS 1 f", "HEXPIRE h 100 FIELDS 1 f"},
           {"XPENDING s g", "XREADGROUP GROUP g c STREAMS s >"},
           {"XREAD BLOCK 0 STREAMS s 0", "XADD s * f v"},
           {"MEMORY USAGE k", "SETRANGE k 99 v"},
           {"DBSIZE", "SET other v"},
           {"KEYS *", "SET other v"},
           {"SORT_RO l GET *", "INCR k"},
           {"EVAL_RO \"return redis.call('GET','k')\" 1 h", "INCR k"},
       }) {
    for (const bool has_old_versions : {true, false}) {
      state.set_old_version_bytes(has_old_versions ? 1U << 20U : 0);
      call(
          "FLUSHALL; SELECT 2; MSET k 2 other 2; SELECT 0; SET k 1; HSET h f v; RPUSH l 1; "
          "XADD s * f v; XGROUP CREATE s g 0");
      const std::string before = call(user, read);
      const std::uint64_t errors = user.errors;
      EXPECT_THAT(after_loss(fmt::format("{};{}", read, write)),
                  StartsWith(has_old_versions ? before + " " : "-ERR the reply to this read"))
          << read << write;
      EXPECT_EQ(user.errors - errors, has_old_versions ? 0U : 1U) << read << write;
    }
  }
}

TEST_F(InFlight, ReadWithoutOldVersionsRunsAgainIfItsKeysAreUnchanged) {
  state.set_old_version_bytes(0);
  call("MSET a 1 changed 1; HSET h f v; SET expiring 1 PX 100");
  lose(user, "GET a; HGET h f; GET changed; GET expiring; INCR k");
  call("INCR changed");
  view.time += milliseconds(200);
  EXPECT_THAT(move(user), MatchesRegex("1 v " + lost_read + lost_read + "1"));
}

TEST_F(InFlight, ReadBeforeAnAppliedWriteHasTheTimeOfThatWrite) {
  call("SET early 1 PX 50; SET late 1 PX 150");
  view.time += milliseconds(100);
  lose(user, "GET early; GET late; PTTL late; INCR k");
  view.time += milliseconds(200);
  EXPECT_EQ(move(user), "nil 1 50 1");
}

TEST_F(InFlight, XreadThatHasTimedOutBeforeAnAppliedWriteIsNilUnlessItUsesDollar) {
  lose(user, "XREAD BLOCK 1 STREAMS s 0; XREAD BLOCK 1 STREAMS s $; XADD s 1-1 f v");
  for (int i = 0; i < 2; ++i) advance(seconds(1));
  EXPECT_THAT(move(user), MatchesRegex("nil " + lost_read + "1-1"));
  EXPECT_EQ(user.errors, 1U);
}

TEST_F(InFlight, ExecCommitsOnlyIfTheWatchedKeysAreUnchanged) {
  call(user, "WATCH k");
  move(user);
  EXPECT_EQ(call(user, "MULTI; INCR k; EXEC; WATCH k"), "OK QUEUED [1] OK");
  call("INCR k");
  move(user);
  EXPECT_EQ(call(user, "MULTI; INCR k; EXEC"), "OK QUEUED nil");
  EXPECT_EQ(after_loss("WATCH k; MULTI; INCR k; EXEC"), "OK OK QUEUED [3]");
}

TEST_F(InFlight, RepeatedWatchNoticesTheWritesThatFollowedIt) {
  for (const auto& [write, bytes] : {std::pair("INCR k", 0U), std::pair("DEL k", 0U),
                                     std::pair("INCR k", 9000U), std::pair("DEL k", 9000U)}) {
    state.set_old_version_bytes(bytes);
    EXPECT_THAT(after_loss(Bytes("WATCH k;") + write), StartsWith("OK "));
    move(user);
    EXPECT_EQ(call(user, "MULTI; INCR n; EXEC"), "OK QUEUED nil") << write;
  }
  after_loss("WATCH k; INCR other");
  EXPECT_EQ(call(user, "MULTI; INCR n; EXEC"), "OK QUEUED [1]");
}

// --- blocking commands ---

TEST_F(InFlight, BlockingCommandWaitsForTheRestOfItsTime) {
  for (const char* const command : {"BLPOP q 10", "XREAD BLOCK 10000 STREAMS s $"}) {
    EXPECT_EQ(call(user, command), "");
    for (int i = 0; i < 3; ++i) {
      advance(seconds(3));
      EXPECT_EQ(replies(user), "");
      EXPECT_EQ(move(user), "");
    }
    advance(milliseconds(900));
    EXPECT_EQ(replies(user), "");
    advance(milliseconds(200));
    EXPECT_EQ(replies(user), "nil") << command;
  }
}

TEST_F(InFlight, WaitWaitsForTheRestOfItsTime) {
  EXPECT_EQ(call(user, "WAIT 5 10000"), "");
  advance(seconds(9));
  EXPECT_EQ(move(user), "");
  advance(milliseconds(1100));
  EXPECT_EQ(replies(user), "0");
}

TEST_F(InFlight, PopWhoseReplyIsTooLargeToSaveIsNotConfirmed) {
  state.set_saved_reply_bytes(8000);
  EXPECT_EQ(call(user, "BLPOP q 0"), "");
  call("RPUSH q " + Bytes(5000, 'x'));
  EXPECT_EQ(move(user), "");
  expect_end(user, FrameKind::kUndecided);
  EXPECT_TRUE(has_pending_pops());
}

TEST_F(InFlight, XreadKeepsTheMeaningOfDollar) {
  call("XADD s 1-1 f old");
  EXPECT_EQ(call(user, "XREAD BLOCK 0 STREAMS s $"), "");
  EXPECT_EQ(move(user), "");
  call("XADD s 2-1 f new");
  begin_move(user);
  run();
  EXPECT_EQ(move(user), "[[s [[2-1 [f new]]]]]");
  EXPECT_EQ(call(user, "XREAD BLOCK 0 STREAMS s $"), "");
}

TEST_F(InFlight, PoppedElementArrivesOnce) {
  EXPECT_EQ(call(user, "BLPOP q 0"), "");
  call("RPUSH q a b");
  ASSERT_TRUE(has_pending_pops());
  EXPECT_EQ(move(user), "[q a]");
  EXPECT_FALSE(has_pending_pops());
  EXPECT_EQ(call("LRANGE q 0 -1"), "[b]");
}

TEST_F(InFlight, PopThatTheClientHasReceivedIsConfirmed) {
  EXPECT_EQ(call(user, "RPUSH q a; BLPOP q 0"), "1 [q a]");
  ASSERT_TRUE(has_pending_pops());
  EXPECT_EQ(move(user), "");
  EXPECT_FALSE(has_pending_pops());
  EXPECT_EQ(call("LLEN q"), "0");
}

TEST_F(InFlight, ReturnedPopRunsAgain) {
  call("RPUSH q a b");
  lose(user, "BLPOP q 0");
  return_pops();
  EXPECT_EQ(call("LPOP q"), "a");
  EXPECT_EQ(move(user), "[q b]");
}

TEST_F(InFlight, PopThatIsReturnedDuringItsConfirmationRunsAgain) {
  call("RPUSH q a b");
  lose(user, "BLPOP q 0");
  Bytes redelivery;
  kv::encode_redelivery(state.keyspace().pending_pops(), options.id, redelivery);
  begin_move(user);
  holds_requests = true;
  for (run(); kv::peek_operation(held.at(0).encoded) != *kv::peek_operation(redelivery); run())
    release_one();
  apply(redelivery);
  release();
  EXPECT_EQ(replies(user), "[q a]");
  EXPECT_EQ(call("LRANGE q 0 -1"), "[b]");
}

TEST_F(InFlight, BlockingMoveAndGroupReadAreAppliedOnce) {
  call("RPUSH q a b; XGROUP CREATE s g 0 MKSTREAM");
  lose(user, "BLMOVE q r LEFT LEFT 0; XREADGROUP GROUP g c BLOCK 0 STREAMS s >");
  call("XADD s 1-1 f v");
  EXPECT_EQ(move(user), "a [[s [[1-1 [f v]]]]]");
  EXPECT_EQ(call("LLEN q"), "1");
}

TEST_F(InFlight, PopThatHasTimedOutBeforeAnAppliedWriteDoesNotRunAgain) {
  lose(user, "BLPOP q 1; RPUSH q a");
  advance(seconds(2));
  EXPECT_THAT(move(user), MatchesRegex(not_applied + "1"));
  EXPECT_EQ(call("LLEN q"), "1");
}

// --- commands that do not run again ---

TEST_F(InFlight, CommandOfOneNodeIsUncertain) {
  send(user, "CLIENT KILL TYPE normal; SHUTDOWN; CONFIG SET maxclients 50; INCR k");
  EXPECT_THAT(move(user), MatchesRegex("(-UNCERTAIN[^-]*){3}1"));
  EXPECT_FALSE(view.stop_requested);
  EXPECT_EQ(user.errors, 3U);
  EXPECT_EQ(call(user, "CONFIG SET maxclients 50"), "OK");
}

TEST_F(InFlight, CommandThatTwoFailedNodesWereRunningIsNotGivenToAThird) {
  lose(user, "INCR k");
  send(user, "INCR k; GET k");
  user.stream.on_node_lost();
  begin_move(user);
  holds_requests = true;
  for (run(); user.stream.is_waiting(); replies(user)) release_one();
  user.stream.on_node_lost();
  EXPECT_THAT(move(user), MatchesRegex("1 (" + not_applied + "Two nodes[^-]*){2}"));
  EXPECT_EQ(call(user, "INCR k"), "2");
}

TEST_F(InFlight, CommandBeforeAnAppliedWriteHasKilledNoNode) {
  lose(user, "WATCH w; MULTI; INCR k; EXEC");
  user.stream.on_node_lost();
  begin_move(user);
  holds_requests = true;
  for (run(); user.stream.is_waiting(); replies(user)) release_one();
  user.stream.on_node_lost();
  EXPECT_EQ(move(user), "OK OK QUEUED [1]");
}

TEST_F(InFlight, WaitingIsNotRunning) {
  EXPECT_EQ(call(user, "BLPOP q 0"), "");
  for (int i = 0; i < 3; ++i) {
    user.stream.on_node_lost();
    EXPECT_EQ(move(user), "");
  }
  call("RPUSH q a");
  EXPECT_EQ(replies(user), "[q a]");
}

TEST_F(InFlight, CommandOfAClientThatHasHungUpDoesNotRun) {
  send(user, "INCR k");
  begin_move(user);
  user.socket->has_hung_up = true;
  EXPECT_EQ(replies(user), "");
  EXPECT_EQ(call("GET k"), "nil");
}

// --- outages ---

TEST_F(InFlight, NodeSaysMoveInsteadOfReportingAnUnknownOutcome) {
  call(user, "SET k 0");
  holds_requests = true;
  lose(user, "INCR k");
  apply(held.at(0).encoded);
  complete(Outcome::kUncertain);
  EXPECT_EQ(replies(user), "");
  expect_end(user, FrameKind::kMoveOrEnd);
  EXPECT_EQ(move(user), "1");
}

TEST_F(InFlight, IndexThatNoNodeHasReachedCausesNoMove) {
  for (const auto& [index, signal] :
       {std::pair("1000000", FrameKind::kOutput), std::pair("1", FrameKind::kMove)}) {
    Proxied& reader = open(Bytes("READONLY; KV.MININDEX ") + index);
    holds_requests = true;
    lose(reader, "GET k");
    complete(Outcome::kRefused, kv::Reply::error("TRYAGAIN this node is behind"));
    release();
    replies(reader);
    EXPECT_EQ(reader.signal, signal) << index;
  }
}

TEST_F(InFlight, ErrorReplyCausesAMoveOnlyIfTheNodeHasDiverged) {
  for (const bool has_diverged : {false, true}) {
    Proxied& reader = open();
    holds_requests = true;
    lose(reader, "GET k");
    view.node_status.hash_status.diverged = has_diverged;
    complete(Outcome::kReplied, kv::Reply::error("TRYAGAIN later"));
    release();
    replies(reader);
    EXPECT_EQ(reader.signal, has_diverged ? FrameKind::kMove : FrameKind::kOutput);
  }
}

TEST_F(InFlight, ResultDoesNotDependOnWhereTheProxysOutputIsSplit) {
  for (std::size_t split = 1, size = 2; split < size; ++split) {
    Proxied& each = open("CLIENT SETNAME a-b; SET k 0; WATCH w; MULTI; INCR k");
    lose(each, "EXEC");
    send(each, "CLIENT GETNAME");
    begin_move(each);
    size = each.socket->input.size();
    const Bytes rest = each.socket->input.substr(split);
    each.socket->input.resize(split);
    const std::string first = replies(each);
    each.socket->input += rest;
    each.socket->is_input_due = true;
    ASSERT_THAT(first + replies(each), MatchesRegex(R"(\[1\] ?a-b)")) << split;
  }
}

TEST_F(InFlight, InputThatAStoppingNodeHasNotRunIsNotInDoubt) {
  call(user, "BLPOP q 0; CONFIG SET maxclients 50");
  stop_node();
  call("RPUSH q a");
  forget_replies();
  EXPECT_EQ(move(user), "[q a] OK");
}

TEST_F(InFlight, StoppingNodeDoesNotVouchForWhatAnEarlierNodeRan) {
  lose(user, "BLPOP q 1; CONFIG SET maxclients 50");
  advance(seconds(2));
  send(user, "PING");  // The proxy no longer knows how long BLPOP has waited.
  EXPECT_EQ(move(user), "");
  stop_node();
  call("RPUSH q a");
  EXPECT_THAT(move(user), StartsWith("[q a] -UNCERTAIN"));
}

TEST_F(InFlight, StreamOfAnOldEpochDoesNotResume) {
  send(user, "INCR k");
  Bytes fence;
  kv::encode_proxy_fence(user.identity.proxy, 3, fence);
  apply(fence);
  EXPECT_EQ(move(user), "");
  expect_end(user, FrameKind::kMoveOrEnd);
  EXPECT_EQ(move(user), "1");
}

}  // namespace
}  // namespace kvcluster::frontend
