// A fixture that gives a Proxy fake sockets and a manual clock.
#pragma once

#include <gmock/gmock.h>

#include <array>
#include <chrono>

#include "proxy/frames.hpp"
#include "proxy/proxy.hpp"

namespace kvcluster::proxy {

inline constexpr Duration kTestRound = std::chrono::milliseconds(250);

// Runs a proxy with three nodes, whose probes end at once. It starts on the first node.
class ProxyTest : public ::testing::Test, Ports {
 protected:
  struct Node {
    Outcome readiness = Outcome::kPassed;
    Outcome client_port = Outcome::kPassed;
    std::optional<wire::StreamOffer> offer = wire::StreamOffer{"c", 1, Index(5)};
    Duration delay{};
  };
  struct Peer {
    ClientId id = 0;
    std::optional<NodeIndex> node{};
    Bytes to_node{};  // on the current connection
    Bytes to_client{};
    bool is_connecting = false;
    bool is_half_closed = false;  // toward the node
    bool is_closed = false;
    bool has_hung_up = false;
  };

  ProxyTest() { run(std::chrono::seconds(4)); }

  void run(Duration length = kTestRound) {
    for (const Instant end = now + length; now < end;) {
      now += kTestRound;
      Measurements round;
      for (NodeIndex index = 0; index < nodes.size(); ++index) {
        const Node& node = nodes[index];
        CheckResult result{node.readiness, "reason", now};
        if (result.has_answer()) result.offer = node.offer;
        proxy.on_result(index, result, now);
        round[index].sample.delay = node.delay;
      }
      proxy.tick(round, now);
      finish_connecting();
    }
  }
  // Lets time pass without a check.
  void wait(Duration length) {
    for (const Instant end = now + length; now < end;) {
      now += kWakeDelay;
      if (std::exchange(is_wake_due, false)) proxy.on_wake(now);
    }
  }
  // Returns at the last moment at which the proxy accepts clients.
  void begin_stop() {
    proxy.stop(now);
    wait(std::chrono::milliseconds(290));
  }
  void finish_connecting() {
    for (auto& [id, peer] : peers) {
      while (peer.is_connecting && nodes[*peer.node].client_port != Outcome::kUnreachable) {
        peer.is_connecting = false;
        proxy.on_connected(id, {nodes[*peer.node].client_port, "reason", now}, now);
      }
    }
  }
  Peer& accept() {
    const ClientId id = peers.size() + 1;
    peers[id].id = id;
    proxy.on_accepted(id, now, now);
    finish_connecting();
    return peers[id];
  }
  void send(const Peer& peer, BytesView bytes, bool is_encrypted = false) {
    ASSERT_TRUE(proxy.wants_input(peer.id));
    proxy.on_client_input(peer.id, bytes, is_encrypted, now);
  }
  void answer(const Peer& peer, std::uint64_t position, BytesView output = {}) {
    proxy.on_node_input(peer.id, frame_bytes({.place = answered_to(position)}, output), now);
  }
  void signal(const Peer& peer, wire::FrameKind kind) {
    proxy.on_node_input(peer.id, frame_bytes({.kind = kind, .place = answered_to(1)}), now);
    finish_connecting();
  }
  // Returns a stream whose first byte is answered, and which has then sent `unanswered`.
  Peer& open(BytesView unanswered = {}) {
    Peer& peer = accept();
    send(peer, "a");
    answer(peer, 1);
    if (!unanswered.empty()) send(peer, unanswered);
    return peer;
  }
  void kill(NodeIndex node) { nodes[node] = {Outcome::kRefused, Outcome::kRefused}; }
  void set_all(Outcome readiness, Outcome client_port = Outcome::kPassed) {
    nodes.fill({readiness, client_port});
  }
  void expect_dropped(const Peer& peer, const std::string& reason) const {
    EXPECT_TRUE(peer.is_closed);
    EXPECT_THAT(
        lines, ::testing::Contains(::testing::HasSubstr("closed a connection, because " + reason)));
  }

  Instant now{std::chrono::seconds(100)};
  std::array<Node, 3> nodes;
  std::map<ClientId, Peer> peers;
  std::vector<std::string> lines;
  std::size_t unsent = 0;
  bool is_wake_due = false;
  Proxy proxy{{Bytes(16, 'p'), {{"a", 1}, {"b", 1}, {"c", 1}}, 100}, *this, now};

 private:
  Peer& open_peer(ClientId id) {
    EXPECT_FALSE(peers.at(id).is_closed);
    return peers.at(id);
  }
  void connect(ClientId id, NodeIndex node) override {
    EXPECT_FALSE(std::exchange(open_peer(id).node, node));
    peers[id].is_connecting = true;
  }
  void disconnect(ClientId id) override {
    open_peer(id).node.reset();
    peers[id].to_node.clear();
    peers[id].is_connecting = false;
  }
  void send_to_node(ClientId id, BytesView bytes) override {
    EXPECT_TRUE(peers[id].node && !peers[id].is_connecting);
    peers[id].to_node += bytes;
  }
  void send_to_client(ClientId id, BytesView bytes) override { open_peer(id).to_client += bytes; }
  void end_input(ClientId id) override {
    EXPECT_FALSE(std::exchange(open_peer(id).is_half_closed, true));
  }
  void wake_soon() override { is_wake_due = true; }
  [[nodiscard]] std::size_t unsent_bytes() const override { return unsent; }
  void close(ClientId id) override { open_peer(id).is_closed = true; }
  bool has_hung_up(ClientId id) override { return peers[id].has_hung_up; }
  void log(std::string_view line) override { lines.emplace_back(line); }
};

}  // namespace kvcluster::proxy
