// An unresolved network address: a host and a port.
#pragma once

#include <cstdint>
#include <string>

#include "base/bytes.hpp"
#include "base/result.hpp"

namespace kvcluster {

struct Endpoint {
  std::string host;  // a DNS name or an IP address (IPv6 without brackets)
  std::uint16_t port = 0;

  // Formats the endpoint as "127.0.0.1:9001" or "[::1]:9001".
  [[nodiscard]] std::string text() const;
  friend bool operator==(const Endpoint&, const Endpoint&) = default;
};

// Returns true if `host` has the length and the characters of a name or an IP address.
[[nodiscard]] bool is_host_text(BytesView host);

// Parses "host:port" or "[v6]:port". Errors: kInvalidArgument.
[[nodiscard]] Result<Endpoint> parse_endpoint(BytesView text);

}  // namespace kvcluster
