// The client address of a node.
#pragma once

#include <compare>
#include <cstdint>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/result.hpp"

namespace kvcluster::client {

struct Address {
  std::string host;
  std::uint16_t port = 0;

  [[nodiscard]] std::string text() const;  // host:port, [host]:port for IPv6
  friend auto operator<=>(const Address&, const Address&) = default;
};

// Parses "host:port", "[::1]:port", or a bare port on `default_host`. Errors: kInvalidArgument.
[[nodiscard]] Result<Address> parse_address(BytesView text, BytesView default_host);

// Parses a non-empty, comma-separated list of addresses. The port defaults to 9001.
// Errors: kInvalidArgument.
[[nodiscard]] Result<std::vector<Address>> parse_addresses(BytesView text, BytesView default_host);

}  // namespace kvcluster::client
