// Parses and classifies IP addresses.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace kvcluster::net {

// A name or an IP address to listen on.
struct ListenHost {
  std::string name;
  bool is_optional = false;    // skipped if this machine lacks the address
  bool is_dual_stack = false;  // an IPv6 wildcard also accepts IPv4 clients
};

// Parses a list in the notation of Redis's `bind`, such as "* -::*". Commas also separate items.
// Unlike in Redis, "::" alone means both families.
[[nodiscard]] std::vector<ListenHost> parse_listen_hosts(std::string_view list);

// Returns true for a name or an IP address. Rejects "db:9001", and also "010.0.0.1", which the
// resolver would read as 8.0.0.1.
[[nodiscard]] bool is_valid_host(const std::string& host);

// Returns true for "0.0.0.0" and "::", which can be listened on but not dialed.
[[nodiscard]] bool is_wildcard(const std::string& host);

// Returns true for "localhost" and loopback addresses. Other names are not resolved.
[[nodiscard]] bool is_loopback(const std::string& host);

// A proxy connects from this loopback address for a client on another machine, if it cannot use a
// real address (kvproxy/client_source.hpp). A node treats it as a remote one.
inline constexpr const char* kRemoteClientSource = "127.255.255.254";

// Returns true if the endpoint of a client, such as "127.0.0.1:41234", belongs to this machine.
[[nodiscard]] bool is_local_client(std::string_view endpoint);

// Returns the host part of an endpoint such as "10.0.0.7:41234". For IPv6, returns the network,
// such as "2001:db8:1:2::/64", because a single machine can use any address in it.
[[nodiscard]] std::string source_address(std::string_view endpoint);

}  // namespace kvcluster::net
