// Classifies IP addresses.
#pragma once

#include <string>
#include <string_view>

namespace kvcluster::net {

// Returns true for "0.0.0.0" and "::", which can be listened on but not dialed.
[[nodiscard]] bool is_wildcard(const std::string& host);

// Returns true for "localhost" and loopback addresses. Other names are not resolved.
[[nodiscard]] bool is_loopback(const std::string& host);

// Returns the host part of an endpoint such as "10.0.0.7:41234". For IPv6, returns the network,
// such as "2001:db8:1:2::/64", because a single machine can use any address in it.
[[nodiscard]] std::string source_address(std::string_view endpoint);

}  // namespace kvcluster::net
