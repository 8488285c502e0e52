// Passes one client connection through to a node.
//
// The client's side lasts as long as the relay. The node's side is replaced for each attempt to
// connect. A side is read only while the other one has nothing left to send, so TCP slows down
// the sender. A half-close is passed on after the bytes that precede it.
//
// Thread-safety: use only on the io_context thread.
#pragma once

#include <asio/ip/tcp.hpp>
#include <asio/steady_timer.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <system_error>
#include <vector>

#include "base/time.hpp"
#include "kvproxy/relay_side.hpp"
#include "proxy/node_chooser.hpp"

namespace kvcluster::kvproxy {

class Relay;

class RelayOwner {
 public:
  struct Target {
    proxy::NodeIndex node;
    asio::ip::tcp::endpoint endpoint;
  };

  virtual ~RelayOwner() = default;
  // Returns a node that is not in `tried`, if there is one.
  virtual std::optional<Target> next_target(const std::vector<proxy::NodeIndex>& tried) = 0;
  // Reports the result of an attempt to connect.
  virtual void on_attempt(proxy::NodeIndex node, const std::error_code& error) = 0;
  // Reports that the node has hung up first, whether it has failed or not.
  virtual void on_closed_by_node(proxy::NodeIndex node) = 0;
  // Called once. `has_node_failed` is true if the relay reached no node or was evicted, and has not
  // called on_closed_by_node().
  virtual void on_closed(Relay& relay, bool has_node_failed) = 0;
};

class Relay : public std::enable_shared_from_this<Relay> {
 public:
  // Requires: `owner` exists whenever the io_context runs.
  Relay(RelayOwner& owner, asio::ip::tcp::socket client);

  void start();
  // Closes the connection after the grace period if it has reached that node. Never calls the owner
  // directly.
  void evict(const proxy::Eviction& eviction);

 private:
  enum class Phase : std::uint8_t { kConnecting, kRelaying, kClosed };

  void connect();
  void on_connected(std::error_code error);
  [[nodiscard]] bool has_client_given_up() const;
  // Passes on the end of a side's input, and waits for whatever can happen next.
  void advance();
  void watch(RelaySide& side, RelaySide& other);
  template <typename Action>
  void await(RelaySide& side, asio::socket_base::wait_type event, bool& is_waiting, Action action);
  void set_timer(Duration delay);
  void on_timer();
  void close(bool has_node_failed);

  RelayOwner& owner_;
  RelaySide client_;
  std::optional<RelaySide> node_;
  std::vector<proxy::NodeIndex> tried_;  // while connecting
  proxy::NodeIndex node_index_ = 0;
  // Limits an attempt to connect, the grace period, or the silence of a half-closed connection.
  asio::steady_timer timer_;
  // A handler whose number is not current belongs to an earlier timeout or an earlier node's side.
  std::uint32_t timer_number_ = 0;
  std::uint32_t attempts_ = 0;
  Phase phase_ = Phase::kConnecting;
  bool has_timed_out_ = false;  // in an attempt to connect
  bool is_evicted_ = false;
  bool is_ending_ = false;    // a side has hung up
  bool is_reported_ = false;  // by on_closed_by_node()
  bool was_active_ = false;   // since the timer was set
};

}  // namespace kvcluster::kvproxy
