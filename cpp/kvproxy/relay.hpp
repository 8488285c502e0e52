// The sockets of one client: its own, and the current one to a node. proxy::Proxy decides what
// happens to their bytes.
//
// A side is read only while the other one has nothing left to send, so TCP slows down the sender.
//
// Thread-safety: use only on the io_context thread.
#pragma once

#include <asio/ip/tcp.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <system_error>

#include "kvproxy/relay_side.hpp"
#include "proxy/proxy.hpp"

namespace kvcluster::kvproxy {

// The handlers of its sockets keep a relay alive.
class Relay : public std::enable_shared_from_this<Relay> {
 public:
  // Requires: `proxy` exists whenever the io_context runs.
  Relay(proxy::Proxy& proxy, proxy::ClientId id, asio::ip::tcp::socket client);

  // These implement proxy::Ports.
  void connect(const asio::ip::tcp::endpoint& node);
  void disconnect();
  void send_to_node(BytesView bytes);
  void send_to_client(BytesView bytes);
  void close();
  [[nodiscard]] bool has_hung_up() const;

  // Must be called regularly after close(). Returns true once the client's socket is closed.
  [[nodiscard]] bool finish_closing(Instant now);

 private:
  void on_connected(const std::error_code& error);
  void read_client();
  void read_node();
  void pass_on_reset();
  // Waits for whatever can happen next.
  void watch();
  template <typename Action>
  void await(RelaySide& side, asio::socket_base::wait_type event, bool& is_waiting, Action action);

  proxy::Proxy& proxy_;
  const proxy::ClientId id_;
  RelaySide client_;
  std::optional<RelaySide> node_;
  std::uint64_t connections_ = 0;  // A handler of an earlier connection to a node does nothing.
  Instant active_at_{};            // after close(), the last time at which output was sent
  bool is_connected_ = false;
  bool is_closed_ = false;
};

}  // namespace kvcluster::kvproxy
