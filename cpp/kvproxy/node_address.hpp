// Follows the name of one node.
//
// Thread-safety: use only on the io_context thread. The io_context must not run after this object
// has been destroyed.
#pragma once

#include <asio/io_context.hpp>
#include <asio/ip/tcp.hpp>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <system_error>

#include "base/endpoint.hpp"
#include "kvproxy/clock.hpp"
#include "net/background_resolver.hpp"

namespace kvcluster::kvproxy {

class NodeAddress {
 public:
  NodeAddress(asio::io_context& io, const Endpoint& node, std::function<void()> on_change);

  // Must be called regularly. Returns the reason if the name should have an address by now, and
  // has never had one.
  [[nodiscard]] std::optional<std::string> tick(Instant now);
  [[nodiscard]] bool is_known() const { return address_.has_value(); }
  // Requires: is_known().
  [[nodiscard]] asio::ip::tcp::endpoint endpoint() const { return {*address_, port_}; }

 private:
  void look_up();
  void on_resolved(const std::error_code& error, const net::BackgroundResolver::Results& results);

  const std::uint16_t port_;
  const std::function<void()> on_change_;
  net::BackgroundResolver resolver_;
  std::optional<asio::ip::address> address_;  // kept while lookups fail
  std::optional<Instant> looked_up_at_;
  std::string lookup_error_;
  const Instant created_at_ = monotonic_now();
};

}  // namespace kvcluster::kvproxy
