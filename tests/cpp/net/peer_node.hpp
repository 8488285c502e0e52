// A two-node fixture for testing PeerLink against InboundLink.
#pragma once

#include <gtest/gtest.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "net/idle_clock.hpp"
#include "net/inbound_link.hpp"
#include "net/listener.hpp"
#include "net/loop.hpp"
#include "net/peer_link.hpp"

namespace kvcluster::net {

using replica::PeerMessage;

inline raft::Message heartbeat(std::uint64_t from, std::uint64_t to, std::uint64_t round = 0) {
  raft::AppendEntries body;
  body.read_round = round;
  return {NodeId(from), NodeId(to), Term(1), std::move(body)};
}

inline replica::Hello hello(std::uint64_t from, std::uint64_t to) {
  replica::Hello hello;
  hello.from = NodeId(from);
  hello.to = NodeId(to);
  hello.client_address = "127.0.0.1:" + std::to_string(9000 + from);
  return hello;
}

// A node with a listener, its inbound links and one outbound link. Records all callbacks.
struct Node final : InboundLinkHandler, PeerLinkHandler {
  Node(Loop& event_loop, std::uint64_t node_id) : loop(event_loop), id(node_id) {}
  ~Node() { stop(); }

  void listen(std::uint16_t port = 0, ListenerOptions options = {}) {
    options.port = port;
    ListenerHandlers handlers;
    handlers.peer = [this](Incoming incoming) {
      on_incoming(incoming.stream.socket());
      inbound_links.push_back(
          InboundLink::start(std::move(incoming), *this, {NodeId(id), hello_timeout}));
    };
    auto opened = Listener::open(loop.io, options, std::move(handlers));
    ASSERT_TRUE(opened) << opened.error().context;
    listener = std::move(*opened);
  }
  void dial(std::uint64_t peer, const Endpoint& address, PeerLinkOptions options = {}) {
    options.peer = NodeId(peer);
    options.address = address;
    link = std::make_unique<PeerLink>(loop.io, loop.flush_queue, options, *this);
  }
  void close_inbound_links() {
    for (const auto& inbound : inbound_links) inbound->close();
    inbound_links.clear();
  }
  void stop() {
    link.reset();
    listener.reset();
    close_inbound_links();
  }

  Result<replica::Hello> on_hello(InboundLink& /*inbound*/, const replica::Hello& remote) override {
    hellos.push_back(remote);
    if (refusal) return kvcluster::fail(ErrorCode::kWrongIdentity, *refusal);
    replica::Hello reply = hello(reply_id.value_or(id), remote.from.value());
    reply.run_id = run_id;
    return reply;
  }
  void on_messages(InboundLink& /*inbound*/, std::vector<PeerMessage> messages) override {
    ++frames;
    for (auto& message : messages) received.push_back(std::move(message));
  }
  void on_progress(InboundLink& /*inbound*/) override { ++progress_calls; }
  void on_inbound_closed(InboundLink& inbound, const std::string& reason) override {
    close_reasons.push_back(reason);
    std::erase_if(inbound_links,
                  [&](const auto& candidate) { return candidate.get() == &inbound; });
  }

  replica::Hello hello_for(PeerLink& to) override { return hello(id, to.peer().value()); }
  void on_link_up(PeerLink& /*link*/, const replica::Hello& remote) override {
    hello_replies.push_back(remote);
  }
  void on_link_lost(PeerLink& /*link*/, const std::string& reason) override {
    loss_reasons.push_back(reason);
  }
  void on_link_replaced(PeerLink& /*link*/) override { on_replaced(); }
  void on_link_refused(PeerLink& /*link*/, const Error& reason) override {
    refusals.push_back(reason.context);
  }

  Loop& loop;
  std::uint64_t id;
  std::uint64_t run_id = 0;
  std::function<void(asio::ip::tcp::socket&)> on_incoming = [](auto&) {};
  std::function<void()> on_replaced = [] { ADD_FAILURE() << "the link has switched"; };
  Duration hello_timeout = std::chrono::seconds(2);
  std::optional<std::string> refusal;
  std::optional<std::uint64_t> reply_id;
  std::unique_ptr<Listener> listener;
  std::vector<std::shared_ptr<InboundLink>> inbound_links;
  std::unique_ptr<PeerLink> link;
  std::vector<replica::Hello> hellos;
  std::vector<PeerMessage> received;
  std::vector<std::string> close_reasons;
  std::vector<replica::Hello> hello_replies;
  std::vector<std::string> loss_reasons;
  std::vector<std::string> refusals;
  int frames = 0;
  int progress_calls = 0;
};

class PeerTest : public testing::Test {
 protected:
  // Dials node 2 from node 1 and waits for the link to come up.
  void connect_nodes(const PeerLinkOptions& options = {}) {
    node2.listen();
    node1.dial(2, node2.listener->address(), options);
    ASSERT_TRUE(
        loop.run_until([&] { return node1.link->is_up() && node2.inbound_links.size() == 1; }));
  }

  IdleClock idle_clock;
  Loop loop;
  Node node1{loop, 1};
  Node node2{loop, 2};
};

}  // namespace kvcluster::net
