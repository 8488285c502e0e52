// The running proxy. It accepts clients, gives the results of the checks to the NodeChooser,
// carries out its decisions, and serves the status pages.
//
// Thread-safety: one thread runs everything except the lookups of names.
#pragma once

#include <asio/io_context.hpp>
#include <asio/steady_timer.hpp>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "base/result.hpp"
#include "kvproxy/node_checker.hpp"
#include "kvproxy/proxy_options.hpp"
#include "kvproxy/relay.hpp"
#include "net/flush_queue.hpp"
#include "net/http_server.hpp"
#include "net/listening_socket.hpp"
#include "proxy/node_chooser.hpp"
#include "proxy/status_pages.hpp"

namespace kvcluster::kvproxy {

// Writes the time and the message to standard error.
void log_line(std::string_view message);

class ProxyServer final : private RelayOwner {
 public:
  explicit ProxyServer(ProxyOptions options);

  // Serves until SIGTERM or SIGINT. Errors: an address cannot be listened on.
  [[nodiscard]] Status run();

 private:
  // Connections that a node has closed. They count as failed if its client port then fails too.
  struct HangUps {
    std::uint64_t count = 0;
    Instant first_at{};
  };

  [[nodiscard]] Status listen();
  void tick();
  void accept();
  void admit(asio::ip::tcp::socket client);
  void on_client_port(proxy::NodeIndex node, proxy::CheckResult result);
  void carry_out(const proxy::Decisions& decisions);
  [[nodiscard]] net::HttpResponse serve_status(BytesView path) const;

  std::optional<Target> next_target(const std::vector<proxy::NodeIndex>& tried) override;
  void on_attempt(proxy::NodeIndex node, const std::error_code& error) override;
  void on_closed_by_node(proxy::NodeIndex node) override;
  void on_closed(Relay& relay, bool has_node_failed) override;

  ProxyOptions options_;
  net::FlushQueue flush_queue_;  // outlives the handlers in io_
  asio::io_context io_{1};
  asio::steady_timer tick_timer_{io_};
  proxy::NodeChooser chooser_;
  std::deque<NodeChecker> checkers_;
  std::vector<HangUps> hang_ups_;
  std::optional<net::ListeningSocket> listener_;
  std::unique_ptr<net::HttpServer> status_server_;
  std::unordered_map<const Relay*, std::shared_ptr<Relay>> relays_;
  proxy::ConnectionCounts counts_;
  std::optional<Instant> refusal_logged_at_;
  bool is_accepting_ = false;
};

}  // namespace kvcluster::kvproxy
