#include "net/ip_address.hpp"

#include <algorithm>
#include <asio/ip/address.hpp>
#include <asio/ip/network_v6.hpp>
#include <system_error>

#include "base/endpoint.hpp"

namespace kvcluster::net {

std::vector<ListenHost> parse_listen_hosts(std::string_view list) {
  std::vector<ListenHost> hosts;
  for (std::size_t begin = 0; begin < list.size();) {
    const std::size_t end = std::min(list.find_first_of(" ,", begin), list.size());
    std::string_view name = list.substr(begin, end - begin);
    begin = end + 1;
    if (name.empty()) continue;
    // Many configurations list ::1 without a dash, and many containers have no IPv6.
    const bool is_optional = name.starts_with('-') || name == "::1";
    if (name.starts_with('-')) name.remove_prefix(1);
    if (name == "*") name = "0.0.0.0";
    if (name == "::*") name = "::";
    hosts.push_back({std::string(name), is_optional, /*is_dual_stack=*/name == list});
  }
  return hosts;
}

bool is_valid_host(const std::string& host) {
  std::error_code error;
  const bool is_numeric =
      host.contains('.') && host.find_first_not_of("0123456789.") == std::string::npos;
  if (is_numeric || host.contains(':')) asio::ip::make_address(host, error);
  return is_host_text(host) && !error;
}

bool is_wildcard(const std::string& host) {
  std::error_code error;
  const auto address = asio::ip::make_address(host, error);
  return !error && address.is_unspecified();
}

bool is_loopback(const std::string& host) {
  std::error_code error;
  const auto address = asio::ip::make_address(host, error);
  return error ? host == "localhost" : address.is_loopback();
}

bool is_local_client(std::string_view endpoint) {
  const auto parsed = parse_endpoint(endpoint);
  return parsed && is_loopback(parsed->host) && parsed->host != kRemoteClientSource;
}

std::string source_address(std::string_view endpoint) {
  constexpr unsigned short kNetworkBits = 64;
  std::string_view host = endpoint.substr(0, endpoint.rfind(':'));
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  std::error_code error;
  const auto address = asio::ip::make_address(host, error);
  if (error || !address.is_v6()) return std::string(host);
  const asio::ip::address_v6 v6 = address.to_v6();
  if (v6.is_v4_mapped()) return make_address_v4(asio::ip::v4_mapped, v6).to_string();
  return asio::ip::make_network_v6(v6, kNetworkBits).canonical().to_string();
}

}  // namespace kvcluster::net
