// Tests for the commands that list, close, pause and silence connections.
#include "frontend/clients_fixture.hpp"

namespace kvcluster::frontend {
namespace {

using std::chrono::milliseconds;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::MatchesRegex;
using ::testing::StartsWith;

class ClientControl : public ClientsTest {
 protected:
  using Kind = replica::PresenceRequest::Kind;
  static constexpr NodeId kPeer{2};

  void connect_peer() {
    clients.presence().peer_connected(kPeer);
    clients.presence().receive(kPeer, replica::PresenceRequest{1, Kind::kReset, {}});
    run();
  }
  // Runs a command whose query the peer answers with `answer`.
  std::string call_with_answer(BytesView command, const std::optional<kv::Reply>& answer) {
    TestClient& client = connect();
    EXPECT_EQ(call(client, command), "");
    Bytes encoded;
    if (answer) kv::encode(*answer, encoded);
    const auto sequence = std::get<replica::PresenceRequest>(to_peers.back().message).sequence;
    clients.presence().receive(
        kPeer, replica::PresenceReply{sequence, true, Slice::of(std::move(encoded))});
    return replies(client);
  }
  kv::Reply answer_to(Bytes query) {
    clients.presence().receive(
        kPeer, replica::PresenceRequest{2, Kind::kQuery, Slice::of(std::move(query))});
    run();
    const auto& reply = std::get<replica::PresenceReply>(to_peers.back().message);
    return kv::decode_reply(reply.answer.view()).value();
  }
};

TEST_F(ClientControl, InvalidFiltersCloseNothing) {
  const TestClient& other = connect();
  const std::pair<Bytes, Bytes> cases[] = {
      {"LIST TYPE x", "Unknown client type 'x'"},
      {"LIST ID", "syntax error"},
      {"LIST TYPE normal x", "syntax error"},
      {"LIST ID 1 x", "Invalid client ID"},
      {"LIST ID 0", "Invalid client ID"},
      {"KILL ID x", "client-id should be greater than 0"},
      {"KILL ID 0", "client-id should be greater than 0"},
      {"KILL MAXAGE x", "maxage is not an integer or out of range"},
      {"KILL SKIPME maybe", "syntax error"},
      {"KILL COLOR red", "syntax error"},
      {"KILL ID 1 TYPE", "syntax error"},
      {"KILL USER nobody", "No such user 'nobody'"},
      {"KILL b:1", "No such client"},
  };
  for (const auto& [command, error] : cases)
    EXPECT_EQ(call("CLIENT " + command), "-ERR " + error) << command;
  EXPECT_TRUE(other.is_open);
}

TEST_F(ClientControl, KillClosesTheSelectedConnections) {
  TestClient& admin = connect_with("ACL SETUSER bob on nopass +@all");
  const std::tuple<Bytes, bool, bool> cases[] = {
      {"ADDR a:2", true, false},
      {"TYPE normal", true, false},
      {"TYPE pubsub", false, true},
      {"TYPE master", false, false},
      {"TYPE replica", false, false},
      {"TYPE slave", false, false},
      {"USER bob", true, false},
      {"USER bob TYPE pubsub", false, false},
      {"LADDR 127.0.0.1:9001", true, true},
      {"LADDR 127.0.0.1:9002", false, false},
      {"SKIPME yes", true, true},
  };
  for (const auto& [filter, closes_bob, closes_subscriber] : cases) {
    SCOPED_TRACE(filter);
    TestClient& bob = connect_with("AUTH bob x");
    TestClient& subscriber = connect_with("SUBSCRIBE c");
    EXPECT_EQ(call(admin, "CLIENT KILL " + filter),
              std::to_string(int{closes_bob} + int{closes_subscriber}));
    EXPECT_NE(bob.is_open, closes_bob);
    EXPECT_NE(subscriber.is_open, closes_subscriber);
    disconnect(bob);
    disconnect(subscriber);
  }
}

TEST_F(ClientControl, ConnectionIsKilledOnlyOnce) {
  connect();
  EXPECT_EQ(call("CLIENT KILL a:1; CLIENT KILL ID 1"), "OK 0");
}

TEST_F(ClientControl, ListAndKillIncludeTheAnswersOfPeers) {
  connect_peer();
  EXPECT_THAT(call_with_answer("CLIENT LIST TYPE normal", kv::Reply::bulk("id=9\n")),
              MatchesRegex("id=1 .*\nid=9\n"));
  EXPECT_EQ(call_with_answer("CLIENT KILL TYPE normal", kv::Reply::integer(2)), "3");
  EXPECT_EQ(call_with_answer("CLIENT KILL b:1", kv::Reply::integer(1)), "OK");
  EXPECT_EQ(call_with_answer("CLIENT KILL b:1", kv::Reply::error("ERR failed")), "-ERR failed");
  EXPECT_EQ(call_with_answer("CLIENT KILL b:1", std::nullopt), "-ERR No such client");
}

TEST_F(ClientControl, QueriesOfPeersAreValidated) {
  connect_peer();
  const TestClient& client = connect();
  for (const char* const query : {"", "\4kill", "\4list\7id"})
    EXPECT_EQ(answer_to(query), kv::Reply::error("ERR syntax error"));
  EXPECT_EQ(answer_to("\7slowlog\3len"), kv::Reply::integer(0));
  EXPECT_TRUE(client.is_open);
  EXPECT_EQ(answer_to("\4kill\2id\0011"), kv::Reply::integer(1));
  EXPECT_FALSE(client.is_open);
}

TEST_F(ClientControl, ClientMayDisconnectWhileAPeerKillsIt) {
  connect_peer();
  TestClient& client = connect();
  clients.presence().receive(
      kPeer, replica::PresenceRequest{2, Kind::kQuery, Slice::of("\4kill\2id\0011")});
  disconnect(client);
  EXPECT_THAT(view.closed, ElementsAre(client.id));
}

TEST_F(ClientControl, ListShowsTheModesOfAConnection) {
  const TestClient& client = connect_with("HELLO 3; CLIENT TRACKING ON; READONLY");
  EXPECT_EQ(field(client, "flags"), "tr");
  EXPECT_EQ(field(client, "readonly"), "1");
  EXPECT_EQ(field(client, "redir"), "0");
}

TEST_F(ClientControl, MemoryStatsNeedsNoRequest) {
  holds_requests = true;
  EXPECT_THAT(call("MEMORY STATS"), HasSubstr("total.allocated"));
}

TEST_F(ClientControl, WritePauseDelaysOnlyWrites) {
  const std::pair<BytesView, bool> cases[] = {
      {"SET k v", true},
      {"PFCOUNT h", true},
      {"EVAL 'return 1' 0", true},
      {"EVAL 'return 1' x", false},
      {"SCRIPT LOAD 'return 1'", false},
      {"PING", false},
  };
  for (const auto& [command, waits] : cases) {
    SCOPED_TRACE(command);
    TestClient& client = connect_with("CLIENT PAUSE 100 WRITE");
    EXPECT_EQ(call(client, command).empty(), waits);
    EXPECT_EQ(field(client, "flags"), waits ? "b" : "N");
    advance(milliseconds(100));
    EXPECT_NE(replies(client).empty(), waits);
  }
}

TEST_F(ClientControl, FullPauseCannotBeShortenedOrWeakened) {
  TestClient& admin = connect();
  EXPECT_EQ(call(admin, "CLIENT PAUSE 100 WRITE; CLIENT PAUSE 1 ALL; CLIENT PAUSE 1 WRITE"),
            "OK OK");
  TestClient& reader = connect();
  advance(milliseconds(99));
  EXPECT_EQ(call(reader, "GET k"), "");
  advance(milliseconds(1));
  EXPECT_EQ(replies(reader), "nil");
}

TEST_F(ClientControl, ReplyModesSuppressRepliesAndErrors) {
  EXPECT_EQ(call("SET k v; CLIENT REPLY SKIP; LLEN k; GET k"), "OK v");
  EXPECT_EQ(call("CLIENT REPLY OFF; GET k; GET; CLIENT REPLY ON; PING"), "OK PONG");
}

TEST_F(ClientControl, UnsentLoadingErrorDoesNotFailThePipeline) {
  holds_requests = true;
  TestClient& client = connect_with("CLIENT REPLY SKIP; GET a; GET b");
  complete(Outcome::kReplied, kv::Reply::error("LOADING repairing"));
  EXPECT_EQ(call(client, "SET k v"), "");
  release();
  EXPECT_EQ(replies(client), "nil OK");
}

TEST_F(ClientControl, DeletedUserRunsNoFurtherCommand) {
  call("ACL SETUSER bob on nopass +@all");
  TestClient& bob = connect_with("AUTH bob x");
  kv::MapTable snapshot;
  kv::StateMachine without_bob(snapshot);
  view.machine = &without_bob;
  EXPECT_EQ(call(bob, "PING"), "");
  EXPECT_FALSE(bob.is_open);
  view.machine = &state;
}

TEST_F(ClientControl, NewPasswordClosesWaitingClientsWithAnUnconfirmedLogin) {
  const TestClient& tracking = connect_with("HELLO 3; CLIENT TRACKING ON BCAST");
  const TestClient& blocked = connect_with("READONLY; XREAD BLOCK 0 STREAMS s $");
  TestClient& idle = connect();
  call("ACL SETUSER default >secret");
  EXPECT_FALSE(tracking.is_open);
  EXPECT_FALSE(blocked.is_open);
  EXPECT_THAT(call(idle, "PING"), StartsWith("-NOAUTH"));
}

TEST_F(ClientControl, LeaderCatchesUpOnlyIfItsStateMayBeStale) {
  holds_requests = true;
  EXPECT_EQ(call("BGSAVE"), "Background saving started");
  const TestClient& writer = connect_with("SET k v; BGSAVE");
  view.node_status.core.commit_index = state.applied().next();
  const TestClient& saver = connect_with("BGSAVE");
  EXPECT_EQ(view.saves.size(), 1U);
  EXPECT_EQ(clients.client_wait(writer.id), replica::ClientWait::kOutage);
  EXPECT_EQ(clients.client_wait(saver.id), replica::ClientWait::kElection);
  release();
  EXPECT_EQ(view.saves.size(), 3U);
}

}  // namespace
}  // namespace kvcluster::frontend
