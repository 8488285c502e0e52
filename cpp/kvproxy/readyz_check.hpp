// Checks a node of version 0.8.0, which rejects probes, by its /readyz. Kubernetes can start a new
// proxy before the nodes are upgraded. The release after the one with feature level 7 deletes this
// class, together with proxy::Route::epoch.
//
// If the proxy terminates TLS, it repeats the request with TLS, which NodeTls takes in place of the
// answers on a TLS link.
//
// Thread-safety: use only on the io_context thread. The io_context must not run after this object
// has been destroyed.
#pragma once

#include <asio/io_context.hpp>
#include <asio/ip/tcp.hpp>
#include <asio/steady_timer.hpp>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "base/endpoint.hpp"
#include "kvproxy/node_tls.hpp"
#include "kvproxy/relay_side.hpp"
#include "proxy/check_result.hpp"

namespace kvcluster::kvproxy {

class ReadyzCheck {
 public:
  // `is_news` is true if the outcome differs from the last one.
  using Handler = std::function<void(const proxy::CheckResult& result, bool is_news)>;

  ReadyzCheck(asio::io_context& io, Endpoint http, NodeTls& tls, Handler handler)
      : http_(std::move(http)), tls_(tls), handler_(std::move(handler)), timer_(io) {}

  // Starts a check if one is due.
  void poll(const asio::ip::address& address);

 private:
  void request(bool uses_tls);
  void advance();
  void finish(proxy::CheckResult result);

  const Endpoint http_;
  NodeTls& tls_;
  const Handler handler_;
  asio::steady_timer timer_;
  asio::ip::address address_;
  std::optional<RelaySide> side_;  // set during a request
  Bytes response_;
  Instant started_at_{};
  Instant tls_due_at_{};
  std::optional<proxy::Outcome> last_outcome_;
  bool uses_tls_ = false;
  bool is_overdue_ = false;
};

}  // namespace kvcluster::kvproxy
