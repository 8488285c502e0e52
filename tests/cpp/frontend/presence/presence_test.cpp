#include "frontend/presence/presence.hpp"

#include <gtest/gtest.h>

#include <array>
#include <functional>
#include <map>

#include "base/random.hpp"
#include "frontend/fake_node_view.hpp"
#include "frontend/pipeline_fixture.hpp"

namespace kvcluster::frontend {
namespace {

// Three nodes, connected by a network that can lose messages.
class PresenceTest : public ::testing::Test {
 protected:
  struct Node {
    FakeNodeView view;
    Parts parts{view, kPartsCallbacks};
    Presence& presence = parts.presence;
    std::map<std::uint64_t, kv::Reply> completed;
  };
  static constexpr std::array<std::uint64_t, 3> kIds = {1, 2, 3};

  PresenceTest() {
    for (const auto id : kIds) {
      for (const auto peer : kIds) {
        if (peer != id) at(id).presence.peer_connected(NodeId(peer));
      }
    }
    run();
  }

  Node& at(std::uint64_t id) { return nodes[id - 1]; }
  void step(std::uint64_t id) {
    const Presence::Output output = at(id).presence.poll(now);
    for (const auto& completion : output.completions)
      EXPECT_TRUE(at(id).completed.emplace(completion.id, completion.reply).second);
    for (const auto& [to, message] : output.messages) {
      if (is_link_stalled && id == 1 && to == NodeId(3)) {
        stalled.push_back(message);
      } else if (!loses(id, to.value())) {
        at(to.value()).presence.receive(NodeId(id), message);
      }
    }
  }
  // Delivers the messages of the stalled link until none follow. Returns the size of their bodies.
  std::size_t drain_link() {
    std::size_t bytes = 0;
    for (run(); !stalled.empty(); run()) {
      for (const replica::PeerMessage& message : std::exchange(stalled, {})) {
        if (const auto* request = std::get_if<replica::PresenceRequest>(&message))
          bytes += request->body.size();
        at(3).presence.receive(NodeId(1), message);
      }
    }
    return bytes;
  }
  // Exchanges messages without advancing the clock.
  void run() {
    const auto has_work = [this](const Node& each) { return each.presence.next_poll() <= now; };
    while (std::ranges::any_of(nodes, has_work)) {
      for (const auto id : kIds) step(id);
    }
  }
  void heartbeats(int number) {
    for (int i = 0; i < number; ++i) {
      now += Presence::kHeartbeatInterval;
      run();
    }
  }
  void time_out() { heartbeats(Presence::kMaxMissedHeartbeats + 1); }
  void isolate(std::uint64_t id) {
    loses = [id](std::uint64_t from, std::uint64_t to) { return from == id || to == id; };
  }
  void heal() { isolate(0); }
  // Returns the id of a request that waits for the change.
  std::uint64_t set(std::uint64_t id, BytesView channel, std::uint64_t subscribers) {
    at(id).parts.listeners.subscriptions.counts().set_local(ChannelKind::kChannel, channel,
                                                            subscribers);
    at(id).presence.await_counts(++last_request);
    return last_request;
  }
  std::int64_t count(std::uint64_t id, BytesView channel) {
    return at(id).parts.listeners.subscriptions.counts().total(ChannelKind::kChannel, channel);
  }

  std::array<Node, 3> nodes;
  Instant now{};
  bool is_link_stalled = false;  // from node 1 to node 3
  std::vector<replica::PeerMessage> stalled;
  std::uint64_t last_request = 0;
  std::function<bool(std::uint64_t, std::uint64_t)> loses = [](auto, auto) { return false; };
};

TEST_F(PresenceTest, SubscriptionWaitsForEveryPeerDespiteALostUpdate) {
  isolate(3);
  const auto request = set(1, "c", 2);
  run();
  EXPECT_FALSE(at(1).completed.contains(request));
  heal();
  heartbeats(1);
  EXPECT_TRUE(at(1).completed.contains(request));
  EXPECT_EQ(count(3, "c"), 2);
}

TEST_F(PresenceTest, SilentPeerDelaysSubscriptionsOnlyOnce) {
  isolate(3);
  const auto first = set(1, "c", 1);
  time_out();
  EXPECT_TRUE(at(1).completed.contains(first));
  const auto second = set(1, "c", 2);
  run();
  EXPECT_TRUE(at(1).completed.contains(second));
}

TEST_F(PresenceTest, CountsOfASilentPeerDisappearAndReturn) {
  set(3, "c", 1);
  run();
  isolate(3);
  time_out();
  EXPECT_EQ(count(1, "c"), 0);
  heal();
  heartbeats(1);
  EXPECT_EQ(count(1, "c"), 1);
}

TEST_F(PresenceTest, HeartbeatCarriesTheDurableIndex) {
  at(3).view.node_status.core.durable_index = Index(7);
  heartbeats(1);
  EXPECT_EQ(at(1).presence.log_position(NodeId(3)).value().durable, Index(7));
}

TEST_F(PresenceTest, SilentPeerHasNoReport) {
  const Presence& presence = at(1).presence;
  at(1).presence.receive(NodeId(3), replica::PresenceRequest{.body = Slice::of("7 healthy")});
  at(1).view.time += std::chrono::seconds(3);
  EXPECT_EQ(presence.report(NodeId(3)), "healthy");
  EXPECT_EQ(presence.silence(NodeId(3)), Duration{});
  isolate(3);
  time_out();
  EXPECT_EQ(presence.report(NodeId(3)), "");
  EXPECT_EQ(presence.silence(NodeId(3)), std::chrono::seconds(3));
}

TEST_F(PresenceTest, BusyPeerKeepsItsCounts) {
  set(3, "c", 1);
  run();
  isolate(3);
  for (int i = 0; i < 20; ++i) {
    at(1).presence.receive(NodeId(3), replica::Busy{});
    heartbeats(1);
  }
  EXPECT_EQ(count(1, "c"), 1);
}

TEST_F(PresenceTest, OwnStallDoesNotExpirePeers) {
  set(3, "c", 1);
  run();
  now += std::chrono::minutes(1);
  step(1);
  EXPECT_EQ(count(1, "c"), 1);
}

TEST_F(PresenceTest, PeerThatConnectsLastGetsTheCountsWithoutAHeartbeat) {
  at(2).presence.peer_lost(NodeId(1));
  at(1).presence.peer_connected(NodeId(2));
  set(1, "c", 1);
  run();
  at(2).presence.peer_connected(NodeId(1));
  run();
  EXPECT_EQ(count(2, "c"), 1);
}

TEST_F(PresenceTest, LargeTransferIsPaced) {
  const Bytes prefix(Presence::kMaxInFlightBytes / 10, 'c');
  for (int i = 0; i < 100; ++i) set(1, prefix + std::to_string(i), 1);
  step(1);
  EXPECT_EQ(count(2, prefix + "20"), 0);
  run();
  EXPECT_EQ(count(2, prefix + "99"), 1);
  EXPECT_EQ(at(1).completed.size(), 100U);
}

TEST_F(PresenceTest, ShortSubscriptionsDoNotQueueUpBehindASlowLink) {
  const Bytes prefix(Presence::kMaxInFlightBytes / 10, 'c');
  is_link_stalled = true;
  for (int i = 0; i < 100; ++i) {
    set(1, prefix + std::to_string(i), 1);
    run();
    set(1, prefix + std::to_string(i), 0);
  }
  const auto request = set(1, "kept", 2);
  EXPECT_LT(drain_link(), 2 * Presence::kMaxInFlightBytes);
  EXPECT_TRUE(at(1).completed.contains(request));
  for (const auto id : kIds) {
    EXPECT_EQ(count(id, "kept"), 2);
    for (int i = 0; i < 100; ++i) EXPECT_EQ(count(id, prefix + std::to_string(i)), 0);
  }
}

TEST_F(PresenceTest, EmptyUpdatesDoNotQueueUpBehindASlowLink) {
  is_link_stalled = true;
  for (int i = 0; i < 10'000; ++i) {
    at(1).presence.await_counts(++last_request);
    step(1);
  }
  EXPECT_LT(stalled.size(), 5000U);
  drain_link();
  EXPECT_EQ(at(1).completed.size(), last_request);
}

TEST_F(PresenceTest, ClosedConnectionStopsWaitingForPeers) {
  for (const std::uint64_t connection : {1U, 2U, 3U}) {
    at(1).presence.await_counts(connection << kReplyNumberBits);
    at(1).presence.await_counts((connection << kReplyNumberBits) + kReplyNumberMask);
  }
  at(1).presence.connection_closed(2);
  run();
  EXPECT_EQ(at(1).completed.size(), 4U);
  for (const auto& [request, reply] : at(1).completed) EXPECT_NE(connection_of(request), 2U);
}

TEST_F(PresenceTest, PeerThatReconnectsDuringABacklogGetsExactCounts) {
  set(1, "old", 1);
  is_link_stalled = true;
  for (const char letter : {'a', 'b'}) set(1, Bytes(Presence::kMaxInFlightBytes, letter), 1);
  run();
  set(1, "old", 0);
  set(1, "new", 1);
  at(1).presence.peer_connected(NodeId(2));
  run();
  set(1, "old", 1);
  set(1, "new", 0);
  drain_link();
  EXPECT_EQ(count(2, "old"), 1);
  EXPECT_EQ(count(2, "new"), 0);
}

TEST_F(PresenceTest, QueriesOmitASilentPeer) {
  isolate(3);
  for (const std::uint64_t request : {1U, 2U}) at(1).presence.query(request, Slice::of("\4list"));
  time_out();
  for (const std::uint64_t request : {1U, 2U})
    EXPECT_EQ(at(1).completed[request], kv::Reply::array({kv::Reply::bulk("")}));
}

TEST_F(PresenceTest, QueryThatOutlastsAPartitionIsIgnored) {
  const Slice change = Slice::of("\12config-set\17slowlog-max-len\0017");
  isolate(1);
  at(1).presence.query(1, change);
  const Presence::Output delayed = at(1).presence.poll(now);
  time_out();
  for (const auto& [to, message] : delayed.messages)
    at(to.value()).presence.receive(NodeId(1), message);
  EXPECT_EQ(at(2).view.node_options.slow_log_entries, 128U);
  heal();
  heartbeats(1);
  at(1).presence.query(2, change);
  run();
  EXPECT_EQ(at(2).view.node_options.slow_log_entries, 7U);
}

TEST_F(PresenceTest, CountsConvergeAfterRandomFaults) {
  for (std::uint64_t seed = 0; seed < 100; ++seed) {
    SCOPED_TRACE(seed);
    Random random(seed);
    std::array<std::uint64_t, 3> local{};
    const Bytes channel = std::to_string(seed);
    loses = [&](auto, auto) { return random.chance(1 + seed % 3, 4); };
    for (int i = 0; i < 100; ++i) {
      const std::uint64_t id = random.between(1, 3);
      if (random.chance(1, 4)) set(id, channel, local[id - 1] = random.below(3));
      if (random.chance(1, 20)) at(id).presence.peer_connected(NodeId(id % 3 + 1));
      if (random.chance(1, 5)) now += Presence::kHeartbeatInterval;
      step(id);
    }
    heal();
    heartbeats(2);
    for (const auto id : kIds)
      ASSERT_EQ(count(id, channel), static_cast<std::int64_t>(local[0] + local[1] + local[2]));
    ASSERT_EQ(at(1).completed.size() + at(2).completed.size() + at(3).completed.size(),
              last_request);
  }
}

TEST(SubscriberCounts, RejectsMalformedUpdates) {
  SubscriberCounts counts;
  kv::Meter meter;
  EXPECT_TRUE(counts.apply(NodeId(2), "\2\1c\1", meter));
  EXPECT_FALSE(counts.apply(NodeId(2), "\3\1c\1", meter));
  EXPECT_FALSE(counts.apply(NodeId(2), "\2\5c", meter));
  EXPECT_FALSE(counts.apply(NodeId(2), "\2\1c\x80\x80\x80\x80\x10", meter)) << "a count of 2^32";
}

TEST(ClientIds, IdOfAnotherProcessIsRefused) {
  ClientIds ids(1U << 20U);
  const std::int64_t id = ids.of(ids.next_connection());
  EXPECT_EQ(ids.local_connection(id).value(), 1U);
  EXPECT_FALSE(ids.local_connection(id + 1));
  EXPECT_FALSE(ids.local_connection(ClientIds(0).of(1)));
}

TEST(ClientIds, LargestIdIsExactAsADouble) {
  EXPECT_LT(ClientIds(UINT64_MAX).of(connection_of(UINT64_MAX)), std::int64_t{1} << 53U);
}

TEST_F(FrontendTest, ClientKillMaxageSparesYoungerConnections) {
  EXPECT_EQ(call({"CLIENT", "KILL", "MAXAGE", "0"}), "-ERR maxage should be greater than 0\r\n");
  view.time += std::chrono::seconds(5);
  EXPECT_EQ(call({"CLIENT", "KILL", "MAXAGE", "6", "SKIPME", "no"}), ":0\r\n");
  EXPECT_EQ(call({"CLIENT", "KILL", "MAXAGE", "5", "SKIPME", "no"}), ":1\r\n");
}

}  // namespace
}  // namespace kvcluster::frontend
