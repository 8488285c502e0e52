// The proxy's end of a link (wire/link.hpp): the socket that its streams share.
//
// Thread-safety: use only on the io_context thread.
#pragma once

#include <asio/ip/tcp.hpp>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <system_error>
#include <vector>

#include "kvproxy/client_source.hpp"
#include "kvproxy/node_checker.hpp"
#include "kvproxy/node_tls.hpp"
#include "kvproxy/relay_side.hpp"
#include "net/flush_queue.hpp"
#include "proxy/stream.hpp"
#include "wire/link.hpp"

namespace kvcluster::kvproxy {

// Configures a connected socket, so that it notices a dead node.
[[nodiscard]] std::error_code configure_node_socket(asio::ip::tcp::socket& socket);

// The handlers of its socket keep a link alive.
class NodeLink final : public wire::Link,
                       public std::enable_shared_from_this<NodeLink>,
                       public net::Flushable {
 public:
  using OnConnected = std::function<void(const std::error_code&)>;

  // The link uses TLS unless `tls` is null.
  NodeLink(asio::io_context& io, net::FlushQueue& flush_queue, NodeTls* tls)
      : Flushable(flush_queue), side_(io.get_executor()), tls_(tls) {}

  void connect(const asio::ip::tcp::endpoint& node, const Source& source);
  // Calls `done` later, once the link has connected or failed to.
  void await_connection(OnConnected done);
  // Returns true if a new stream may join the link.
  [[nodiscard]] bool is_usable(Instant now) const;
  [[nodiscard]] bool is_closed() const { return is_closed_; }
  // Must be called regularly. Closes a link that had no channel at two calls in a row.
  void close_if_unused();
  // Takes each check of its node. After packet loss, TCP may retransmit only many seconds later, so
  // this closes a link that does not recover together with the checks.
  void on_check(bool is_answered, Instant now);

 private:
  void on_output() override { schedule_flush(); }
  void flush() override;
  void finish_connecting(const std::error_code& error);
  void read();
  void close();
  void watch();

  RelaySide side_;
  NodeTls* const tls_;
  const Instant opened_at_ = monotonic_now();
  std::vector<OnConnected> waiting_;
  proxy::Refusal refusal_;
  std::optional<Instant> echo_due_at_;
  bool may_be_stalled_ = false;
  bool has_socket_ = false;  // TCP has connected
  bool is_connected_ = false;
  bool was_unused_ = false;
  bool is_closed_ = false;
};

}  // namespace kvcluster::kvproxy
