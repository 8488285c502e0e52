// The socket of a proxy::ProbedLink, which the streams of the proxy share.
//
// Thread-safety: use only on the io_context thread.
#pragma once

#include <asio/ip/tcp.hpp>
#include <functional>
#include <memory>
#include <system_error>
#include <vector>

#include "kvproxy/client_source.hpp"
#include "kvproxy/node_tls.hpp"
#include "kvproxy/relay_side.hpp"
#include "net/flush_queue.hpp"
#include "proxy/probed_link.hpp"

namespace kvcluster::kvproxy {

// Configures a connected socket, so that it notices a dead node.
[[nodiscard]] std::error_code configure_node_socket(asio::ip::tcp::socket& socket);
// Describes the end of an attempt to connect.
[[nodiscard]] proxy::Outcome outcome_of(const std::error_code& error);

// The handlers of its socket keep a link alive.
class NodeLink final : public proxy::ProbedLink,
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

 private:
  void on_output() override { schedule_flush(); }
  void reset_socket() override;
  void flush() override;
  void finish_connecting(const std::error_code& error);
  void read();
  void watch();

  RelaySide side_;
  NodeTls* const tls_;
  std::vector<OnConnected> waiting_;
};

}  // namespace kvcluster::kvproxy
