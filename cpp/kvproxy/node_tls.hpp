// Finds out whether the proxy may end the TLS of one node's clients.
//
// The plaintext /readyz says how the node checks its clients. If the proxy can do the same, it
// repeats the request with TLS. That verifies the node's name, shows that the node accepts the
// proxy's certificate, and authenticates the answer.
//
// Thread-safety: use only on the io_context thread. The io_context must not run after this object
// has been destroyed.
#pragma once

#include <asio/io_context.hpp>
#include <asio/ip/tcp.hpp>
#include <asio/steady_timer.hpp>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "kvproxy/proxy_tls.hpp"
#include "kvproxy/relay_side.hpp"
#include "proxy/node_chooser.hpp"

namespace kvcluster::kvproxy {

class NodeTls {
 public:
  NodeTls(asio::io_context& io, ProxyTls& tls, const proxy::NodeAddress& node)
      : tls_(tls), node_(node.client), timer_(io) {}

  // Takes a result of the plaintext `request` to `http`, and verifies the node if that is due. Then
  // calls `done`, within proxy::kCheckTimeout. Requires: the previous call is done.
  void on_readiness(const proxy::CheckResult& result, const asio::ip::tcp::endpoint& http,
                    const std::string& request, std::function<void()> done);
  void verify_again() { due_at_ = {}; }
  [[nodiscard]] bool offers_streams() const { return offers_streams_; }

  // Returns the check for a new client. Returns nullopt and logs the reason if its TLS must pass
  // through.
  [[nodiscard]] std::optional<std::string> check_for_new_client();
  // Decides whether a client that has passed `client_check` may continue on this node.
  // Errors: kBusy if that is not known yet, and otherwise kWrongIdentity.
  [[nodiscard]] Status admits(const std::string& client_check) const;
  [[nodiscard]] std::unique_ptr<net::TlsChannel> dial() const {
    return tls_.dial(client_check_, node_.host);
  }

 private:
  void advance();
  void conclude(const std::optional<proxy::CheckResult>& answer);

  ProxyTls& tls_;
  const Endpoint node_;
  std::string client_check_;
  bool offers_streams_ = false;
  std::uint64_t run_id_ = 0;
  std::string refusal_;       // why TLS with the node has failed
  Instant verified_until_{};  // applies to client_check_
  Instant due_at_{};

  // The request with TLS.
  std::optional<RelaySide> side_;
  asio::steady_timer timer_;
  Bytes response_;
  std::function<void()> done_;
  bool is_overdue_ = false;
};

}  // namespace kvcluster::kvproxy
