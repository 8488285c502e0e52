// A fixture in which real proxy::Streams are the other end of the connections.
#pragma once

#include "frontend/clients_fixture.hpp"
#include "frontend/proxied/proxied_stream.hpp"
#include "kv/machine/dry_run.hpp"
#include "kv/state/proxy_epochs.hpp"
#include "proxy/stream.hpp"

namespace kvcluster::frontend {

// A client of the proxy.
struct Proxied {
  wire::StreamHello identity;
  proxy::Stream stream{};
  TestClient* socket = nullptr;  // on the current node
  TestClient client{};           // only collects the output
  // The last frame that was not output.
  wire::FrameKind signal = wire::FrameKind::kOutput;
  Bytes reason{};  // of that frame
  std::uint64_t errors = 0;
};

class ProxiedTest : public ClientsTest {
 protected:
  using ClientsTest::call;
  using ClientsTest::replies;
  using FrameKind = wire::FrameKind;
  using Tamper = std::function<void(Bytes& resumption)>;

  ProxiedTest() { begin_cluster(1); }

  // Applies a genesis, as the restore of a backup does.
  void begin_cluster(std::uint8_t id) {
    replica::Genesis genesis{.cluster_id = {id}, .configuration = {}};
    genesis.configuration.members = {{NodeId(1), raft::MemberRole::kVoter, {7}, "127.0.0.1:9001"}};
    Bytes payload;
    encode(genesis, payload);
    state.apply_genesis({state.applied().next(), Term(1)}, {}, payload);
  }

  // Opens a stream, runs `commands` and discards the replies.
  Proxied& open(BytesView commands = "PING") {
    Proxied& proxied = streams_.emplace_back();
    proxied.identity = {Bytes(kv::kProxyIdBytes, 'p'), stream_offer(view).value().cluster, 0,
                        streams_.size()};
    proxied.identity.moves_listeners = moves_listeners;
    attach(proxied);
    if (commands.empty()) return proxied;
    EXPECT_THAT(call(proxied, commands), ::testing::Not(::testing::ContainsRegex("-[A-Z]{3}")));
    return proxied;
  }
  void send_bytes(Proxied& proxied, BytesView bytes) {
    proxied.stream.add_input(bytes, state.applied(), view.time);
    proxied.socket->input += bytes;
    proxied.socket->is_input_due = true;
  }
  // The node reads these commands only if it runs again before the next move.
  void send(Proxied& proxied, Bytes commands) {
    std::ranges::replace(commands, ';', '\n');
    send_bytes(proxied, commands + '\n');
  }
  // The node runs these commands, but the proxy never gets their frames.
  void lose(Proxied& proxied, BytesView commands) {
    send(proxied, Bytes(commands));
    run();
  }
  std::string call(Proxied& proxied, BytesView commands) {
    send(proxied, Bytes(commands));
    return replies(proxied);
  }
  std::string replies(Proxied& proxied) {
    run();
    const Bytes received = std::exchange(proxied.socket->received, {});
    proxy::Stream::Progress progress;
    for (BytesView rest = received; !rest.empty();) {
      const FrameKind kind = proxied.stream.receive(rest, progress, view.time).value();
      if (kind != FrameKind::kOutput) proxied.signal = kind;
    }
    proxied.reason += progress.reason;
    proxied.errors += progress.errors;
    proxied.client.received = progress.output;
    return replies(proxied.client);
  }

  // Connects the stream to the current node in the current epoch.
  void attach(Proxied& proxied, const Tamper& tamper = nullptr) {
    proxied.identity.epoch = epoch;
    proxied.signal = FrameKind::kOutput;
    proxied.socket = &connect();
    proxied.socket->input = proxied.stream.attach(proxied.identity, view.time);
    proxied.socket->is_input_due = true;
    if (tamper) tamper(proxied.socket->input);
  }
  // Continues the stream on a new node, which has not run yet.
  void begin_move(Proxied& proxied, const Tamper& tamper = nullptr) {
    replace_node();
    holds_requests = false;
    ++epoch;
    attach(proxied, tamper);
  }
  std::string move(Proxied& proxied, const Tamper& tamper = nullptr) {
    begin_move(proxied, tamper);
    return replies(proxied);
  }
  // Ends the stream's connection. The node goes on, and keeps its history for resume().
  void cut(Proxied& proxied) { disconnect(*proxied.socket); }
  std::string resume(Proxied& proxied) {
    holds_requests = false;
    ++epoch;
    attach(proxied);
    return settle(proxied);
  }
  // Like replies(), but also lets the short pauses of the input pass.
  std::string settle(Proxied& proxied) {
    run();
    for (int i = 0; i < 10; ++i) advance(std::chrono::milliseconds(1));
    return replies(proxied);
  }
  // Has the effect of a snapshot or a restart.
  void forget_replies() {
    Bytes meta;
    state.encode_meta(meta);
    ASSERT_TRUE(state.restore(meta));
  }
  // Applies a write whose node has gone.
  kv::Reply apply(BytesView request) {
    return state.apply({state.applied().next(), Term(1)},
                       kv::prepare_entry(state, view.wall(), request));
  }
  void expect_end(const Proxied& proxied, FrameKind kind = FrameKind::kEnd) const {
    EXPECT_EQ(proxied.signal, kind);
    EXPECT_FALSE(proxied.socket->is_open);
  }

  std::uint64_t epoch = 1;
  bool moves_listeners = true;  // false for a proxy of version 0.8.0

 private:
  std::deque<Proxied> streams_;
};

// Returns a function that replaces a part of what a proxy sends after a move.
inline auto replacing(const Bytes& old_part, const Bytes& new_part) {
  return [=](Bytes& bytes) { bytes.replace(bytes.find(old_part), old_part.size(), new_part); };
}

}  // namespace kvcluster::frontend
