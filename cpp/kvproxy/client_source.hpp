// A node without a password may admit only the clients of its own machine, which it recognizes by
// their loopback address. The proxy must not lend that address to a remote client. It therefore
// connects to a node on loopback from the address at which the client has reached the proxy.
//
// The node thus decides about every connection itself, even if its TLS is passed through.
#pragma once

#include <asio/ip/tcp.hpp>
#include <functional>
#include <optional>
#include <system_error>

#include "base/result.hpp"

namespace kvcluster::kvproxy {

// The local address of a connection to a node, or nullopt if the kernel may choose it.
using Source = std::optional<asio::ip::address>;

// Returns the address that the kernel dials for `address`, which may be IPv4-mapped or a wildcard.
[[nodiscard]] asio::ip::address effective_address(asio::ip::address address);

// Requires: `node` is an effective address.
// Errors: kInvalidArgument if no address would show the node that the client is remote.
[[nodiscard]] Result<Source> choose_source(const asio::ip::tcp::socket& client,
                                           const asio::ip::address& node);

// Like async_connect(). Requires: the socket is closed.
void connect_from(const Source& source, asio::ip::tcp::socket& socket,
                  const asio::ip::tcp::endpoint& node,
                  std::function<void(const std::error_code&)> done);

}  // namespace kvcluster::kvproxy
