// What clients see on a node that cannot serve.
#include <fmt/format.h>

#include <set>

#include "frontend/clients_fixture.hpp"
#include "frontend/commands/command_docs.hpp"

namespace kvcluster::frontend {
namespace {

using node::Phase;
using std::chrono::milliseconds;
using ::testing::HasSubstr;
using ::testing::StartsWith;

// Takes a name from the command table. The lists are those of COMMAND in Redis 8.8.
bool redis_accepts_while_loading(BytesView command, BytesView subcommand) {
  static const std::set<BytesView> kCommands = {
      "acl",        "auth",      "client",       "cluster",     "command",    "config",
      "debug",      "discard",   "echo",         "exec",        "hello",      "info",
      "lastsave",   "latency",   "monitor",      "multi",       "psubscribe", "publish",
      "pubsub",     "quit",      "punsubscribe", "readonly",    "readwrite",  "replconf",
      "reset",      "role",      "select",       "shutdown",    "slowlog",    "spublish",
      "ssubscribe", "subscribe", "sunsubscribe", "unsubscribe", "time",       "unwatch",
      "watch"};
  return subcommand == "help" || kCommands.contains(command);
}

// In Phase::kServing, the node has had no leader for leader-wait-ms.
class UnavailableNode : public ClientsTest, public ::testing::WithParamInterface<Phase> {
 protected:
  void become_unavailable() {
    holds_requests = true;
    view.set_leader(0);
    if (GetParam() == Phase::kServing) view.time += options.leader_wait;
    if (GetParam() == Phase::kBootstrapping) {
      view.machine = nullptr;
      view.ring = nullptr;
    }
    view.node_status.phase = GetParam();
    run();
  }
  // Like call(), but fails each request as a replica without a leader does.
  std::string ask(TestClient& client, BytesView commands) {
    std::string text = call(client, commands);
    while (!held.empty()) {
      complete(Outcome::kNoLeader);
      text += replies(client);
    }
    return text;
  }
  void wait_ms(int ms) {
    for (; ms > 0; ms -= 250) advance(milliseconds(250));
  }
};

INSTANTIATE_TEST_SUITE_P(InPhase, UnavailableNode,
                         ::testing::Values(Phase::kServing, Phase::kBootstrapping,
                                           Phase::kRepairing, Phase::kFenced),
                         [](const auto& each) { return std::string(to_string(each.param)); });

TEST_P(UnavailableNode, CommandThatRedisAcceptsWhileLoadingWorksOrCloses) {
  std::vector<std::string> lines = {"AUTH bob secret",        "HELLO 3 AUTH bob secret",
                                    "CLIENT TRACKING ON",     "CONFIG GET session-timeout",
                                    "ACL SETUSER bob nopass", "CONFIG SET session-timeout 100"};
  for (const kv::Command* command : all_commands()) {
    if (command->name.starts_with("kv.")) continue;
    std::vector<Bytes> subcommands = kv::subcommands(*command);
    subcommands.emplace_back();
    for (const Bytes& subcommand : subcommands) {
      if (!redis_accepts_while_loading(command->name, subcommand)) continue;
      for (const char* arguments : {"", "1", "1 1"})
        lines.push_back(fmt::format("{} {} {}", command->name, subcommand, arguments));
    }
  }
  ASSERT_GT(lines.size(), 300U);
  call("ACL SETUSER bob on >secret +@all");
  options.cluster_enabled = true;
  become_unavailable();
  for (const std::string& line : lines) {
    TestClient& client = connect();
    std::string text = ask(client, line);
    advance(kUnavailableGrace);
    text += replies(client);
    EXPECT_THAT(text, ::testing::Not(::testing::ContainsRegex("-(LOADING|TRYAGAIN)"))) << line;
    EXPECT_TRUE(!text.empty() || !client.is_open) << line;
    disconnect(client);
  }
}

TEST_P(UnavailableNode, PipelineEndsAtTheCommandThatCannotWork) {
  become_unavailable();
  TestClient& client = connect();
  EXPECT_EQ(ask(client, "SELECT 1; SUBSCRIBE c; ECHO later"), "OK");
  EXPECT_TRUE(client.is_open);  // so that the client does not reconnect in a tight loop
  advance(kUnavailableGrace);
  EXPECT_EQ(replies(client), "");
  EXPECT_FALSE(client.is_open);
}

TEST_P(UnavailableNode, PingFailsAndInfoWorksAfterALogin) {
  options.password = "secret";
  clients.options_changed();
  become_unavailable();
  TestClient& client = connect();
  EXPECT_EQ(ask(client, "AUTH secret"), "OK");
  EXPECT_THAT(ask(client, "PING"), StartsWith("-LOADING "));
  wait_ms(500);
  EXPECT_THAT(ask(client, "INFO persistence"), HasSubstr("\nloading:1\r"));
}

TEST_P(UnavailableNode, IdleClientsAreClosedWithinTwoSeconds) {
  TestClient& old = connect_with("GET k");
  become_unavailable();
  wait_ms(750);
  TestClient& recent = connect();
  wait_ms(750);
  EXPECT_FALSE(old.is_open);
  EXPECT_TRUE(recent.is_open);
  wait_ms(500);
  EXPECT_FALSE(recent.is_open);
}

TEST_P(UnavailableNode, DataCommandGetsTheReasonBeforeTheClose) {
  become_unavailable();
  for (const char* command : {"GET k", "SET k v", "BLPOP k 0"}) {
    TestClient& client = connect();
    EXPECT_THAT(ask(client, command), StartsWith("-LOADING ")) << command;
    EXPECT_FALSE(client.is_open) << command;
  }
}

TEST_P(UnavailableNode, BlockedCommandGetsTheReasonBeforeTheClose) {
  TestClient& client = connect_with("BLPOP k 0");
  become_unavailable();
  wait_ms(2000);
  EXPECT_THAT(replies(client), HasSubstr(view.reason));
  EXPECT_FALSE(client.is_open);
}

TEST_P(UnavailableNode, ClientsThatChooseTheirNodeStay) {
  become_unavailable();
  for (const char* command : {"KV.UNWATCH", "READONLY", "SENTINEL MASTERS"}) {
    TestClient& client = connect();
    ask(client, command);
    wait_ms(3000);
    EXPECT_THAT(ask(client, "SUBSCRIBE c"), ::testing::ContainsRegex("^-(LOADING|CLUSTERDOWN) "));
    EXPECT_EQ(ask(client, "PING"), "PONG") << command;
    EXPECT_THAT(ask(client, "INFO persistence"),
                HasSubstr(GetParam() == Phase::kServing ? "\nloading:0\r" : "\nloading:1\r"));
  }
}

using AvailableNode = ClientsTest;

TEST_F(AvailableNode, LagOrAShorterOutageKeepsTheClients) {
  TestClient& client = connect();
  view.lagging = true;
  for (int outage = 0; outage < 2; ++outage) {
    view.set_leader(0);
    advance(options.leader_wait - milliseconds(1));
    EXPECT_EQ(call(client, "PING"), "PONG");
    EXPECT_THAT(call(client, "INFO persistence"), HasSubstr("\nloading:0\r"));
    view.set_leader(2);
    advance(milliseconds(3000));
  }
  EXPECT_TRUE(client.is_open);
}

TEST_F(AvailableNode, RecoveryEndsTheClosing) {
  TestClient& client = connect();
  view.node_status.phase = Phase::kRepairing;
  run();
  view.node_status.phase = Phase::kServing;
  advance(milliseconds(3000));
  EXPECT_EQ(call(client, "PING"), "PONG");
}

}  // namespace
}  // namespace kvcluster::frontend
