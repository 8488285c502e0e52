// The connections of one client: its own, and the current one to a node. proxy::Proxy decides what
// happens to their bytes.
//
// A stream reaches its node through a channel of a NodeLink. A connection that is passed through
// has a socket of its own, and so has a silent one, until its first byte shows which kind it is.
//
// A side is read only while the other one has nothing left to send, which slows down the sender.
// Nothing passes until both ends are verified. Either both sides use TLS, or neither does.
//
// Thread-safety: use only on the io_context thread.
#pragma once

#include <asio/ip/tcp.hpp>
#include <asio/steady_timer.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <system_error>

#include "base/memory_share.hpp"
#include "kvproxy/node_link.hpp"
#include "kvproxy/node_tls.hpp"
#include "kvproxy/proxy_tls.hpp"
#include "kvproxy/relay_side.hpp"
#include "proxy/proxy.hpp"

namespace kvcluster::kvproxy {

// The handlers of its sockets keep a relay alive.
class Relay : public std::enable_shared_from_this<Relay> {
 public:
  // Takes the check that a TLS client has passed, or nullopt for a plaintext client.
  using FindLink =
      std::function<std::shared_ptr<NodeLink>(const std::optional<std::string>&, const Source&)>;

  // Requires: `proxy`, `tls` and each `node_tls` exist whenever the io_context runs.
  // `unsent` is charged for the bytes that wait for its sockets.
  Relay(proxy::Proxy& proxy, ProxyTls& tls, proxy::ClientId id, asio::ip::tcp::socket client,
        MemoryShare::Total unsent);
  ~Relay();
  Relay(const Relay&) = delete;
  Relay& operator=(const Relay&) = delete;

  // These implement proxy::Ports.
  void connect(const asio::ip::tcp::endpoint& node, NodeTls& node_tls, const FindLink& find_link);
  void disconnect();
  void send_to_node(BytesView bytes);
  void end_input();
  void send_to_client(BytesView bytes);
  void close();
  [[nodiscard]] bool has_hung_up() const;

  // Must be called regularly after close(). Returns true once the client's socket is closed.
  [[nodiscard]] bool finish_closing(Instant now);
  // Returns true if the client has closed, or has had the time to read all of its output. The
  // process may then exit.
  [[nodiscard]] bool has_delivered() const;

  [[nodiscard]] std::size_t memory_bytes() const { return unsent_.bytes() + proxy_.memory_of(id_); }
  // Closes the connection, and discards its output.
  void evict();

 private:
  class Channel;

  // Returns true if the client's first byte has arrived, and allows a stream.
  bool become_stream();
  void end_client_tls();
  void on_connected(const std::error_code& connect_error);
  void flush_client();
  void read_client();
  void read_node();
  void pass_on_reset();
  [[nodiscard]] bool is_node_blocked() const;
  void charge();
  // Waits for whatever can happen next.
  void watch();
  template <typename Action>
  void await(RelaySide& side, asio::socket_base::wait_type event, bool& is_waiting, Action action);

  proxy::Proxy& proxy_;
  ProxyTls& tls_;
  const proxy::ClientId id_;
  RelaySide client_;
  MemoryShare unsent_;
  std::optional<RelaySide> node_;
  std::shared_ptr<NodeLink> link_;
  std::unique_ptr<Channel> channel_;
  Result<Source> source_;
  NodeTls* node_tls_ = nullptr;
  std::optional<std::string> client_check_;  // set if the proxy ends the client's TLS
  std::unique_ptr<asio::steady_timer> handshake_timer_;
  std::uint64_t connections_ = 0;  // A handler of an earlier connection to a node does nothing.
  Instant active_at_{};            // after close(), the last time at which output was sent
  Instant sent_at_ = Instant::min();
  bool is_unused_ = true;  // no plaintext has passed in either direction
  bool is_stream_ = false;
  bool awaits_first_byte_ = false;  // instead of connecting
  bool is_connected_ = false;
  bool is_closed_ = false;
};

}  // namespace kvcluster::kvproxy
