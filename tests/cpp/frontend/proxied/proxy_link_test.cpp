// The channels of a link must behave like connections.
#include <fmt/format.h>

#include <array>

#include "base/random.hpp"
#include "frontend/clients_fixture.hpp"
#include "wire/link_ends.hpp"

namespace kvcluster::frontend {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::HasSubstr;
using Channel = wire::RecordingChannel;

class ProxyLinkTest : public ClientsTest {
 protected:
  // The node reads what the proxy has sent, and the proxy reads nothing.
  void upload() {
    socket.input += proxy.take_all();
    socket.is_input_due = true;
    run();
    while (socket.is_flush_due && socket.is_open && socket.reads) run();
  }
  void settle() {
    for (upload(); !socket.received.empty(); upload())
      ASSERT_TRUE(proxy.receive(std::exchange(socket.received, {})));
  }
  Bytes ask(Channel& channel, BytesView command) {
    channel.send(Bytes(command) + '\n');
    settle();
    return std::exchange(channel.received, {});
  }
  void wait(int count) {
    for (int step = 0; step < 10 * count; ++step) {
      view.time += std::chrono::milliseconds(100);
      static_cast<void>(view.service());  // records the contact
      view.service_state.on_majority_heard(view.time);
      view.service_state.check(view.time);
      settle();
    }
  }
  void pause() {
    view.time += seconds(3);
    view.service_state.check(view.time);
  }
  // Returns the answer to a probe that is sent after `pause`.
  wire::ProbeReport probe_after(Duration pause) {
    view.time += pause;
    proxy.probe();
    settle();
    return wire::decode_probe_report(std::exchange(proxy.last_report, {})).value();
  }
  [[nodiscard]] std::uint64_t open_connections() const {
    return clients.parts().stats.counters.connections_open;
  }

  wire::RecordingLink proxy;
  TestClient& socket = connect("proxy");
};

TEST_F(ProxyLinkTest, EachChannelIsAClientWithItsOwnAddress) {
  Channel& first = proxy.open();
  Channel& second = proxy.open();
  EXPECT_EQ(ask(first, "SELECT 1\nSET k v"), "+OK\r\n+OK\r\n");
  EXPECT_EQ(ask(second, "EXISTS k"), ":0\r\n");
  EXPECT_EQ(open_connections(), 2U);
  const Bytes info = ask(first, "CLIENT INFO");
  const std::size_t begin = info.find(" addr=proxy:") + 6;
  EXPECT_EQ(ask(second, "CLIENT KILL ADDR " + info.substr(begin, info.find(' ', begin) - begin)),
            ":1\r\n");
  EXPECT_TRUE(first.has_ended && first.is_final());
  EXPECT_FALSE(second.has_ended);
}

TEST_F(ProxyLinkTest, HalfClosedChannelGetsItsReplies) {
  Channel& channel = proxy.open();
  channel.send("INCR k\nINCR k\n");
  channel.end_output();
  settle();
  EXPECT_EQ(channel.received, ":1\r\n:2\r\n");
  EXPECT_TRUE(channel.output().is_closed());
}

TEST_F(ProxyLinkTest, StoppingProxyGetsNoMoreJobs) {
  Channel& waiting = proxy.open();
  ask(waiting, "BLPOP jobs 0");
  proxy.announce_stop();
  settle();
  TestClient& direct = connect();
  call(direct, "BLPOP jobs 0");
  EXPECT_EQ(ask(proxy.open(), "RPUSH jobs a b"), ":2\r\n");
  EXPECT_EQ(replies(direct), "[jobs a]");
  EXPECT_EQ(ask(proxy.open(), "RESET\nBLPOP jobs 0"), "+RESET\r\n");
  EXPECT_EQ(ask(proxy.open(), "BLPOP jobs 0.1"), "");
  wait(1);
  EXPECT_EQ(waiting.received, "");
  EXPECT_EQ(call("LLEN jobs"), "1");
}

TEST_F(ProxyLinkTest, CloseByAFailingNodeIsNotFinal) {
  Channel& channel = proxy.open();
  ask(channel, "PING");
  clients.close_all();
  settle();
  EXPECT_TRUE(channel.has_ended && !channel.is_final());
}

TEST_F(ProxyLinkTest, InputThatHasArrivedRunsAfterAReset) {
  Channel& channel = proxy.open();
  channel.send("INCR k\n");
  proxy.close(channel);
  settle();
  EXPECT_EQ(open_connections(), 0U);
  EXPECT_EQ(call("GET k"), "1");
}

TEST_F(ProxyLinkTest, EndOfTheLinkClosesItsChannels) {
  ask(proxy.open(), "BLPOP jobs 0");
  ask(proxy.open(), "SUBSCRIBE c");
  disconnect(socket);
  run();
  EXPECT_EQ(open_connections(), 0U);
  EXPECT_EQ(call("RPUSH jobs a; LLEN jobs"), "1 1");
}

TEST_F(ProxyLinkTest, ClientThatDoesNotReadDelaysNoOther) {
  Channel& slow = proxy.open();
  slow.reads = false;
  ask(slow, "SETRANGE big 8999999 x");
  EXPECT_LE(ask(slow, "GET big\nQUIT").size(), wire::Link::kMaxWindowBytes);
  EXPECT_EQ(ask(proxy.open(), "GET big").size(), 9'000'012U);
  wait(4);
  EXPECT_TRUE(slow.has_ended) << "a closing client gets only some time to read";
}

TEST_F(ProxyLinkTest, ChannelThatPausesOftenSlowsDownItsSender) {
  Channel& channel = proxy.open();
  holds_requests = true;
  for (int i = 0; i < 100'000; ++i) channel.send("WATCH k\nMULTI\nINCR k\nEXEC\n");
  const std::size_t total = channel.output().size();
  settle();
  for (int i = 0; i < 50; ++i) {
    release_one();
    settle();
  }
  EXPECT_GT(channel.output().size(), total - 2 * wire::Link::kWindowBytes);
}

TEST_F(ProxyLinkTest, LimitOnClientsCountsChannels) {
  options.client_limits.max_connections = 2;
  ask(proxy.open(), "PING");
  ask(proxy.open(), "PING");
  EXPECT_TRUE(clients.is_full());
  Channel& third = proxy.open();
  EXPECT_EQ(ask(third, "PING"), "-ERR max number of clients reached\r\n");
  EXPECT_TRUE(third.has_ended);
}

TEST_F(ProxyLinkTest, ProtectedModeAppliesToEachNewChannel) {
  EXPECT_EQ(ask(proxy.open(), "PING"), "+PONG\r\n");
  clients.denial_for = [](const std::string&) { return BytesView("DENIED"); };
  EXPECT_EQ(ask(proxy.open(), "PING"), "-DENIED\r\n");
}

TEST_F(ProxyLinkTest, EachChannelMustLogInOnTime) {
  options.password = "secret";
  clients.options_changed();
  Channel& user = proxy.open();
  Channel& silent = proxy.open();
  Channel& flooding = proxy.open();
  ask(user, "AUTH secret");
  EXPECT_THAT(ask(silent, "GET k"), HasSubstr("NOAUTH"));
  ask(flooding, Bytes(8 * options.client_limits.max_unauthenticated_bytes, 'x'));
  EXPECT_TRUE(flooding.has_ended);
  advance(options.client_limits.handshake_timeout);
  settle();
  EXPECT_TRUE(silent.has_ended);
  EXPECT_FALSE(user.has_ended);
}

TEST_F(ProxyLinkTest, IdleTimeoutSparesAWaitingChannel) {
  options.client_limits.idle_timeout = seconds(2);
  Channel& idle = proxy.open();
  Channel& blocked = proxy.open();
  ask(blocked, "BLPOP jobs 0");
  wait(1);
  EXPECT_FALSE(idle.has_ended);
  wait(4);
  EXPECT_TRUE(idle.has_ended);
  EXPECT_FALSE(blocked.has_ended);
}

TEST_F(ProxyLinkTest, LinkWithoutChannelsTimesOut) {
  proxy.close(proxy.open());
  settle();
  wait(1);
  EXPECT_TRUE(socket.is_open);
  wait(3);
  EXPECT_FALSE(socket.is_open);
}

TEST_F(ProxyLinkTest, ProbesNeedNoLoginAndKeepALinkOpen) {
  options.password = "secret";
  clients.options_changed();
  clients.client_check = [] { return BytesView("none"); };
  for (int i = 0; i < 20; ++i) EXPECT_EQ(probe_after(seconds(1)).client_check, "none");
  EXPECT_EQ(open_connections(), 0U);
}

TEST_F(ProxyLinkTest, ProbesShareOneReadAndReportItsWait) {
  probe_after({});
  holds_requests = true;
  EXPECT_EQ(probe_after(milliseconds(100)).read_wait, milliseconds(0));
  EXPECT_EQ(probe_after(milliseconds(100)).read_wait, milliseconds(100));
  EXPECT_EQ(held.size(), 1U);
  complete(Outcome::kNoLeader);
  EXPECT_EQ(probe_after(milliseconds(100)).read_wait, milliseconds(200));
  release();
  EXPECT_EQ(probe_after(milliseconds(80)).read_wait, milliseconds(200));
  EXPECT_EQ(probe_after(milliseconds(80)).read_wait, milliseconds(0));
}

TEST_F(ProxyLinkTest, ReportSaysThatTheNodeIsStopping) {
  EXPECT_FALSE(probe_after({}).is_stopping);
  std::ignore = clients.stop_reading();
  EXPECT_TRUE(probe_after({}).is_stopping);
}

TEST_F(ProxyLinkTest, LongWorkIsAnnouncedOnlyToAProxyThatProbes) {
  ask(proxy.open(), "PING");
  clients.announce_busy();
  probe_after(seconds(1));
  EXPECT_EQ(proxy.busy_messages, 0);
  clients.announce_busy();
  settle();
  EXPECT_EQ(proxy.busy_messages, 1);
}

TEST_F(ProxyLinkTest, AddressWithMostIdleLinksLosesOneAtTheLimit) {
  probe_after({});
  for (int i = 0; i < 2050; ++i) {
    Bytes probe;
    wire::encode(wire::LinkMessage::kOpen, 0, 0, probe);
    EXPECT_EQ(clients.on_input(connect("crowd").id, probe), probe.size());
  }
  EXPECT_TRUE(socket.is_open);
  EXPECT_EQ(std::ranges::count(all_clients, true, &TestClient::is_open), 2048);
}

TEST_F(ProxyLinkTest, LinkWithoutChannelsMakesRoomForAClient) {
  proxy.close(proxy.open());
  settle();
  EXPECT_TRUE(clients.evict_for("a"));
  EXPECT_FALSE(socket.is_open);
}

TEST_F(ProxyLinkTest, ChannelCannotBecomeALink) {
  wire::RecordingLink nested;
  nested.open();
  EXPECT_THAT(ask(proxy.open(), nested.take_all()), ::testing::StartsWith("-ERR"));
}

TEST_F(ProxyLinkTest, DelayedInputWaitsForTheHangUpsBehindIt) {
  Channel& gone = proxy.open();
  Channel& waiting = proxy.open();
  settle();
  pause();
  gone.send("APPEND k a\n");
  waiting.send("APPEND k b\n");
  upload();
  Channel& late = proxy.open();
  late.send("APPEND k c\n");
  proxy.close(late);
  gone.end_output();
  EXPECT_EQ(call("GET k"), "nil");
  // These messages arrive together with the echo.
  ASSERT_TRUE(proxy.receive(std::exchange(socket.received, {})));
  settle();
  EXPECT_EQ(call("GET k"), "b");
}

// The proxy sees such a hang-up only when it has read the whole write.
TEST_F(ProxyLinkTest, DelayedLargeWriteWaitsForAHangUpThatFollowsTheEcho) {
  socket.round_trip = std::chrono::milliseconds(1);
  Channel& old = proxy.open();
  Channel& waiting = proxy.open();
  settle();
  pause();
  Channel& opened_meanwhile = proxy.open();
  const Bytes value(2 * wire::Link::kWindowBytes, 'v');
  for (Channel* const channel : {&old, &waiting, &opened_meanwhile})
    channel->send(
        fmt::format("*3\r\n$5\r\nRPUSH\r\n$1\r\nk\r\n${}\r\n{}\r\n", value.size(), value));
  settle();
  old.end_output();
  opened_meanwhile.end_output();
  settle();
  wait(1);
  EXPECT_EQ(waiting.received, ":1\r\n");
  EXPECT_EQ(call("LLEN k"), "1");
}

TEST_F(ProxyLinkTest, ClientMaySendAndCloseAfterAnOutage) {
  ask(proxy.open(), "PING");
  pause();
  wait(5);
  Channel& channel = proxy.open();
  channel.send("SET k v\n");
  proxy.close(channel);
  settle();
  EXPECT_EQ(call("GET k"), "v");
}

TEST_F(ProxyLinkTest, LinkThatIsNotReadStopsReading) {
  ask(proxy.open(), "PING");
  socket.reads = false;
  for (int round = 0; round < 10; ++round) {
    for (int i = 0; i < 10'000; ++i) proxy.request_echo();
    upload();
  }
  EXPECT_EQ(socket.flow, Flow::kPaused);
  socket.reads = true;
  settle();
  settle();
  EXPECT_FALSE(proxy.awaits_echo());
}

TEST_F(ProxyLinkTest, AnyOrderOfMessagesLeavesNothingBehind) {
  using enum wire::LinkMessage;
  const auto commands = std::to_array<BytesView>(
      {"INCR k\n", "BLPOP q 0\n", "RPUSH q a\n", "QUIT\n", "CLIENT KILL SKIPME no\n", "*1\r\n$4",
       "SUBSCRIBE c\n", "PUBLISH c m\n", "CLIENT KILL TYPE normal\n", "MULTI\n", "EXEC\n"});
  options.client_limits.max_connections = 5;
  disconnect(socket);
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    Random random(seed);
    TestClient& link = connect();
    wire::encode(kOpen, 1, 0, link.input);
    for (std::uint64_t last = 1, step = 0; step < 60 && link.is_open; ++step) {
      const std::uint64_t id = last - random.below(std::min<std::uint64_t>(last, 4));
      const BytesView command = commands.at(random.below(commands.size()));
      const auto kind =
          std::array{kOpen, kData, kData, kData, kWindow, kEnd, kReset, kEchoRequest}.at(
              random.below(8));
      wire::encode(kind, kind == kOpen ? ++last : id, command.size(), link.input);
      if (kind == kData) link.input += command;
      link.is_input_due = random.chance(1, 2);
      if (random.chance(1, 30)) pause();
      run();
    }
    if (link.is_open) disconnect(link);
    advance(seconds(3));
    ASSERT_EQ(open_connections(), 0U) << "seed " << seed;
  }
}

}  // namespace
}  // namespace kvcluster::frontend
