// The streams that close instead of moving, and what a proxy cannot gain by a move.
#include "frontend/proxied/proxied_fixture.hpp"

namespace kvcluster::frontend {
namespace {

using ::testing::StartsWith;

class Closing : public ProxiedTest {
 protected:
  Closing() { call("ACL SETUSER ann on >pw +@all ~*; ACL SETUSER bob on >pw +@all -watch ~*"); }
};

TEST_F(Closing, StreamThatReliesOnItsNodeGetsItsAppliedWritesAndThenCloses) {
  const std::vector<std::pair<const char*, bool>> cases = {
      {"MONITOR", true},      {"REPLCONF CAPA EOF", true},  {"SUBSCRIBE +switch-master", true},
      {"SUBSCRIBE c", false}, {"PSUBSCRIBE c", false},      {"SSUBSCRIBE c", false},
      {"KV.WATCH p", false},  {"CLIENT TRACKING ON", false}};
  for (const auto& [command, has_new_proxy] : cases) {
    SCOPED_TRACE(command);
    call("DEL k");
    moves_listeners = has_new_proxy;
    Proxied& user = open("HELLO 3");
    call(user, command);
    EXPECT_TRUE(user.stream.ends_at_move());
    EXPECT_FALSE(user.stream.is_listening() && !has_new_proxy) << "0.8.0 could not decode that";
    lose(user, "INCR k");
    send(user, "INCR k");
    EXPECT_EQ(move(user), "1");
    expect_end(user);
    EXPECT_EQ(user.reason, wire::kTiedToNode);
    EXPECT_EQ(call("GET k"), "1");
  }
}

TEST_F(Closing, StreamCanMoveAgainOnceItNoLongerReliesOnItsNode) {
  Proxied& user = open("SUBSCRIBE +switch-master");
  call(user, "UNSUBSCRIBE");
  move(user);
  EXPECT_EQ(call(user, "INCR k"), "1");
}

TEST_F(Closing, StreamWithTooManyWatchedKeysCannotMove) {
  Proxied& user = open();
  for (int key = 0; key < 2000; key += 100) {
    Bytes command = "WATCH";
    for (int i = 0; i < 100; ++i) command += " key" + std::to_string(key + i);
    call(user, command);
    EXPECT_TRUE(key >= 1000 || !user.stream.ends_at_move()) << key;
  }
  EXPECT_TRUE(user.stream.ends_at_move());
  call(user, "UNWATCH");
  EXPECT_FALSE(user.stream.ends_at_move());
}

TEST_F(Closing, NodeWithoutTheRepliesDecidesNoWrite) {
  for (const char* const commands : {"INCR k", "GET k; INCR k", "BLPOP q 0", "ACL SETUSER c"}) {
    SCOPED_TRACE(commands);
    Proxied& user = open("SET k 0; RPUSH q a");
    lose(user, commands);
    forget_replies();
    const Index before = state.applied();
    EXPECT_EQ(move(user), "");
    expect_end(user, FrameKind::kUndecided);
    EXPECT_EQ(move(user), "") << "the first node must not have renewed the stream's index";
    EXPECT_EQ(state.applied().value(), before.value() + 2) << "only the fences are new";
  }
}

TEST_F(Closing, StreamWithoutAWriteInDoubtNeedsNoReplies) {
  Proxied& idle = open("INCR k");
  Proxied& reader = open();
  Proxied& blocked = open("BLPOP q 0");
  lose(reader, "GET k");
  call("SET other v");
  forget_replies();
  advance(std::chrono::seconds(2));
  replies(blocked);
  EXPECT_EQ(move(reader), "1");
  attach(idle);
  attach(blocked);
  EXPECT_EQ(call(idle, "INCR k; RPUSH q a"), "2 1");
  EXPECT_EQ(replies(blocked), "[q a]");
}

TEST_F(Closing, RetiredPasswordEndsTheStream) {
  Proxied& user = open("AUTH ann pw");
  send(user, "INCR k");
  user.socket->is_input_due = false;
  call("ACL SETUSER ann resetpass >new");
  EXPECT_EQ(move(user), "");
  advance(std::chrono::seconds(1));
  EXPECT_EQ(replies(user), "");
  expect_end(user);
  EXPECT_EQ(user.reason, "the next node refused its login or state");
  EXPECT_EQ(call("GET k"), "nil");
}

TEST_F(Closing, FramesSayWhetherTheNodeWouldStillAcceptTheLogin) {
  Proxied& named = open("AUTH ann pw");
  Proxied& anonymous = open();
  const auto is_outdated = [this](Proxied& user) {
    EXPECT_EQ(call(user, "PING"), "PONG");
    return user.stream.is_login_outdated();
  };
  call("ACL SETUSER ann >new");
  EXPECT_FALSE(is_outdated(named));
  call("ACL SETUSER ann <pw");
  EXPECT_TRUE(is_outdated(named));
  call(named, "AUTH ann new");
  EXPECT_FALSE(is_outdated(named));
  call("ACL SETUSER ann off");
  EXPECT_TRUE(is_outdated(named));
  EXPECT_FALSE(is_outdated(anonymous));
  options.password = "secret";
  clients.options_changed();
  EXPECT_TRUE(is_outdated(anonymous));
}

TEST_F(Closing, AppliedWriteIsNeverReportedAsRefused) {
  for (const bool has_replies : {true, false}) {
    Proxied& user = open("ACL SETUSER ann +incr; AUTH ann pw");
    lose(user, "INCR k");
    call("ACL SETUSER ann -incr");
    if (!has_replies) forget_replies();
    EXPECT_EQ(move(user), "");
    expect_end(user, has_replies ? FrameKind::kEnd : FrameKind::kUndecided);
  }
}

TEST_F(Closing, AppliedTransactionIsNeverReportedAsRefused) {
  Proxied& user = open("ACL SETUSER ann +incr +multi +exec; AUTH ann pw");
  lose(user, "MULTI; INCR k; EXEC");
  call("ACL SETUSER ann -incr");
  EXPECT_THAT(move(user), ::testing::Not(::testing::HasSubstr("NOPERM")));
  expect_end(user, FrameKind::kEnd);
  EXPECT_EQ(call("GET k"), "1");
}

TEST_F(Closing, StreamEndsInARestoredCluster) {
  Proxied& user = open();
  send(user, "INCR k");
  begin_cluster(2);
  EXPECT_EQ(move(user), "");
  expect_end(user);
  EXPECT_EQ(call("GET k"), "nil");
}

TEST_F(Closing, NodeBelowLevel6AcceptsNoStream) {
  Proxied& user = open();
  state.set_level(kFifthLevel);
  EXPECT_FALSE(stream_offer(view));
  move(user);
  expect_end(user, FrameKind::kMoveOrEnd);
}

TEST_F(Closing, QuitAndAProtocolErrorAreFinal) {
  Proxied& user = open();
  lose(user, "INCR k; QUIT; INCR k");
  EXPECT_EQ(move(user), "1 OK");
  expect_end(user);
  Proxied& broken = open();
  EXPECT_THAT(call(broken, "*x\r"), StartsWith("-ERR Protocol error"));
  expect_end(broken);
}

TEST_F(Closing, MalformedHelloGetsAnErrorAndAStreamCannotBeNested) {
  TestClient& direct = connect();
  EXPECT_THAT(call(direct, "KV.STREAM x"), StartsWith("-ERR Protocol error"));
  EXPECT_FALSE(direct.is_open);
  EXPECT_THAT(call(open(""), "KV.STREAM x"), StartsWith("-ERR unknown command"));
}

// --- what a proxy cannot gain ---

TEST_F(Closing, AnotherUserGetsNoSavedReply) {
  for (const char* const command : {"GETDEL k", "ACL DELUSER nobody"}) {
    Proxied& user = open("SET k secret; AUTH ann pw");
    lose(user, command);
    EXPECT_EQ(move(user, replacing("ann", "bob")), "") << command;
    expect_end(user);
  }
}

TEST_F(Closing, AnotherProxyGetsNoSavedReply) {
  Proxied& user = open("SET k secret");
  lose(user, "GETDEL k");
  user.identity.proxy.back() = 'q';
  EXPECT_EQ(move(user), "nil");
}

TEST_F(Closing, NothingWritesToTheLogBeforeALogin) {
  call("ACL SETUSER default resetpass >pw");
  const Index before = state.applied();
  Proxied& user = open("");
  EXPECT_THAT(call(user, "INCR k"), StartsWith("-NOAUTH"));
  move(user);
  EXPECT_THAT(call(user, "INCR k"), StartsWith("-NOAUTH"));
  EXPECT_EQ(state.applied(), before);
  lose(user, "AUTH pw; INCR k");
  EXPECT_EQ(move(user), "OK 1");
}

TEST_F(Closing, StateGainsNothingThatItsCommandsWouldNot) {
  const Bytes end_of_state = "*1\r\n$9\r\nKV.STREAM\r\n";
  call("RPUSH q a");
  for (const char* const forged :
       {"WATCH k", "AUTH ann wrong", "SELECT 99", "NOSUCHCOMMAND", "KV.STREAM xx", "SET k v",
        "BLPOP q 0", "ACL SETUSER c", "MULTI\nSET k v\nEXEC"}) {
    SCOPED_TRACE(forged);
    Proxied& user = open("AUTH bob pw");
    const Index before = state.applied();
    EXPECT_EQ(move(user, replacing(end_of_state, forged + ('\n' + end_of_state))), "");
    advance(std::chrono::seconds(1));
    EXPECT_FALSE(user.socket->is_open);
    EXPECT_EQ(state.applied(), before);
  }
}

TEST_F(Closing, AnsweredInputCannotRunAsAnOpenTransaction) {
  Proxied& user = open("MULTI; INCR k");
  EXPECT_EQ(move(user, replacing("MULTI\n INCR k", "INCR k\nMULTI ")), "");
  EXPECT_FALSE(user.socket->is_open);
  EXPECT_EQ(call("GET k"), "nil");
}

}  // namespace
}  // namespace kvcluster::frontend
