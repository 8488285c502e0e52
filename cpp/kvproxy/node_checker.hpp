// Follows the name of one node, and checks its /readyz and its client port.
//
// The check of the client port sends nothing, so the node neither counts nor logs it as a client.
//
// Thread-safety: use only on the io_context thread. The io_context must not run after this object
// has been destroyed.
#pragma once

#include <asio/io_context.hpp>
#include <asio/ip/tcp.hpp>
#include <asio/steady_timer.hpp>
#include <functional>
#include <optional>
#include <string>
#include <system_error>

#include "base/bytes.hpp"
#include "base/time.hpp"
#include "kvproxy/node_tls.hpp"
#include "net/background_resolver.hpp"
#include "proxy/node_chooser.hpp"

namespace kvcluster::kvproxy {

[[nodiscard]] Instant monotonic_now();

class NodeChecker {
 public:
  using Handler = std::function<void(proxy::CheckResult)>;

  NodeChecker(asio::io_context& io, proxy::NodeAddress node, ProxyTls& tls, Handler on_readiness,
              Handler on_client_port);

  // Starts the checks and the lookup that are due. Call it every proxy::kCheckInterval.
  void tick();
  // Starts both checks. A check of /readyz that is in progress is followed by another one.
  void check_again();

  // Requires: a check has had another outcome than kUnresolved.
  [[nodiscard]] asio::ip::tcp::endpoint client_endpoint() const;
  [[nodiscard]] NodeTls& tls() { return tls_; }

 private:
  // One kind of check, of which at most one is in progress.
  struct Probe {
    Probe(asio::io_context& io, Handler result_handler);

    asio::ip::tcp::socket socket;
    asio::steady_timer timer;
    Handler handler;
    Instant started_at{};
    bool is_running = false;
    bool is_overdue = false;
    bool has_passed = false;
  };

  void look_up();
  void on_resolved(const std::error_code& error, const net::BackgroundResolver::Results& results);
  void start_checks();
  void check_client_port();
  void connect(Probe& probe, std::uint16_t port);
  void on_connected(Probe& probe, const std::error_code& error);
  [[nodiscard]] std::string request() const;
  void read_response();
  void finish(Probe& probe, proxy::CheckResult result);

  proxy::NodeAddress node_;
  net::BackgroundResolver resolver_;
  std::optional<asio::ip::address> address_;  // kept while lookups fail
  std::optional<Instant> looked_up_at_;
  std::string lookup_error_;
  Instant created_at_ = monotonic_now();
  Probe readiness_;
  Probe client_port_;
  NodeTls tls_;
  Bytes response_;
  bool must_repeat_ = false;  // the check of /readyz
};

}  // namespace kvcluster::kvproxy
