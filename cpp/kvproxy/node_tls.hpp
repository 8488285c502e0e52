// Finds out whether the proxy may end the TLS of one node's clients.
//
// The answers on the plaintext link say how the node checks its clients. If the proxy can do the
// same, it keeps a TLS link too. That verifies the node's name, shows that the node accepts the
// proxy's certificate, and authenticates the answers.
//
// Thread-safety: none.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/endpoint.hpp"
#include "kvproxy/proxy_tls.hpp"
#include "proxy/check_result.hpp"

namespace kvcluster::kvproxy {

class NodeTls {
 public:
  NodeTls(ProxyTls& tls, Endpoint node) : tls_(tls), node_(std::move(node)) {}

  // Takes a result in plaintext. Returns false if the proxy should wait for the verification, so
  // that the node's first clients are protected too.
  [[nodiscard]] bool on_result(const proxy::CheckResult& result, Instant now);
  void on_tls_result(const proxy::CheckResult& result, Instant now);
  // Ignores an empty error.
  void on_tls_error(BytesView error, Instant now);
  void verify_again() { retry_at_ = {}; }

  [[nodiscard]] bool offers_streams() const { return offers_streams_; }
  [[nodiscard]] const std::string& client_check() const { return client_check_; }
  // Returns true if the proxy should have a TLS link for client_check() now.
  [[nodiscard]] bool needs_link(Instant now) const {
    return offers_streams_ && now >= retry_at_ && tls_.obstacle(client_check_).empty();
  }
  [[nodiscard]] bool is_verified(Instant now) const { return now < verified_until_; }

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
  ProxyTls& tls_;
  const Endpoint node_;
  std::string client_check_;
  bool offers_streams_ = false;
  std::string refusal_;       // why TLS with the node has failed
  Instant verified_until_{};  // applies to client_check_
  Instant retry_at_{};
  std::optional<Instant> unverified_since_;
};

}  // namespace kvcluster::kvproxy
