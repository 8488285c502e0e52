// The running proxy. It accepts clients, gives proxy::Proxy and proxy::Prober their sockets, and
// serves the status pages.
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
#include "kvproxy/heap.hpp"
#include "kvproxy/log_line.hpp"
#include "kvproxy/node_address.hpp"
#include "kvproxy/proxy_options.hpp"
#include "kvproxy/proxy_tls.hpp"
#include "kvproxy/readyz_check.hpp"
#include "kvproxy/relay.hpp"
#include "net/flush_queue.hpp"
#include "net/http_server.hpp"
#include "net/listening_socket.hpp"
#include "proxy/prober.hpp"
#include "proxy/proxy.hpp"
#include "proxy/status_pages.hpp"

namespace kvcluster::kvproxy {

class ProxyServer final : private proxy::Ports, private proxy::Prober::Ports {
 public:
  // Requires: `tls` is open, and outlives this object.
  ProxyServer(ProxyOptions options, ProxyTls& tls);

  // Serves until SIGTERM or SIGINT, and then ends the connections. SIGUSR1 first waits for the
  // clients to leave. Errors: an address cannot be listened on.
  [[nodiscard]] Status run();

 private:
  struct Node {
    Node(ProxyServer& server, proxy::NodeIndex index, const NodeOptions& options);

    NodeAddress address;
    NodeTls tls;
    ReadyzCheck readyz;
  };

  [[nodiscard]] Status listen();
  void tick();
  void stop();
  void on_wake();
  void fit_memory();
  void accept();
  void admit(asio::ip::tcp::socket client);
  void remove_closed_relays();
  void on_node_result(proxy::NodeIndex node, const proxy::CheckResult& result);
  [[nodiscard]] net::HttpResponse serve_status(BytesView path);

  void connect(proxy::ClientId client, proxy::NodeIndex node) override;
  void disconnect(proxy::ClientId client) override { relays_.at(client)->disconnect(); }
  void send_to_node(proxy::ClientId client, BytesView bytes) override {
    relays_.at(client)->send_to_node(bytes);
  }
  void end_input(proxy::ClientId client) override { relays_.at(client)->end_input(); }
  void send_to_client(proxy::ClientId client, BytesView bytes) override {
    relays_.at(client)->send_to_client(bytes);
  }
  void close(proxy::ClientId client) override;
  bool has_hung_up(proxy::ClientId client) override { return relays_.at(client)->has_hung_up(); }
  void wake_soon() override;
  [[nodiscard]] std::size_t unsent_bytes() const override { return *unsent_bytes_; }
  void log(std::string_view line) override { log_line(line); }
  std::shared_ptr<proxy::ProbedLink> dial(const proxy::Route& route) override;
  void on_result(const proxy::Route& route, const proxy::CheckResult& result) override;

  Heap heap_;
  ProxyOptions options_;
  ProxyTls& tls_;
  net::FlushQueue flush_queue_;  // outlives the handlers in io_
  asio::io_context io_{1};
  asio::steady_timer tick_timer_{io_};
  asio::steady_timer wake_timer_{io_};
  const MemoryShare::Total unsent_bytes_ = std::make_shared<std::size_t>();
  proxy::Proxy proxy_;
  const proxy::NodeChooser& chooser_ = proxy_.chooser();
  std::deque<Node> nodes_;
  std::optional<net::ListeningSocket> listener_;
  std::unique_ptr<net::HttpServer> status_server_;
  proxy::Prober prober_{options_.nodes.size(), *this};
  std::unordered_map<proxy::ClientId, std::shared_ptr<Relay>> relays_;
  std::vector<std::shared_ptr<Relay>> closing_;
  proxy::ConnectionCounts counts_;
  std::optional<Instant> refusal_logged_at_;
  std::optional<Instant> lingers_until_;  // after SIGUSR1
  Instant last_close_at_{};
  bool is_accepting_ = false;
  bool is_wake_due_ = false;
};

}  // namespace kvcluster::kvproxy
