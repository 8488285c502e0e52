#include "kvproxy/proxy_options.hpp"

#include <arpa/inet.h>
#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <utility>

#include "base/integer.hpp"
#include "net/ip_address.hpp"
#include "proxy/check_result.hpp"

namespace kvcluster::kvproxy {
namespace {

constexpr std::uint16_t kNodePort = 9001;
constexpr std::uint16_t kRedisPort = 6379;
constexpr std::uint16_t kStatusPort = 8404;
constexpr int kHttpPortOffset = 100;

std::unexpected<Error> invalid_flag(std::string message) {
  return fail(ErrorCode::kInvalidArgument, std::move(message));
}

std::vector<std::string> split_list(BytesView list) {
  std::vector<std::string> items;
  for (std::size_t begin = 0; begin <= list.size();) {
    const std::size_t end = std::min(list.find(',', begin), list.size());
    std::string& item = items.emplace_back(list.substr(begin, end - begin));
    item.erase(item.find_last_not_of(" \t\n") + 1);
    item.erase(0, item.find_first_not_of(" \t\n"));
    begin = end + 1;
  }
  return items;
}

std::optional<std::uint16_t> parse_port(BytesView text) {
  const std::int64_t port = parse_integer(text).value_or(0);
  if (port < 1 || port > UINT16_MAX) return std::nullopt;
  return static_cast<std::uint16_t>(port);
}

// The resolver would read 9001 as 0.0.35.41, and 0x7f.1 as 127.0.0.1.
bool is_misread_number(const std::string& host) {
  in_addr address{};
  return ::inet_aton(host.c_str(), &address) != 0 &&
         ::inet_pton(AF_INET, host.c_str(), &address) != 1;
}

Result<Endpoint> parse_address(const std::string& text, std::uint16_t default_port) {
  const bool has_port = std::ranges::count(text, ':') == 1 || text.contains("]:");
  const std::size_t host_size = has_port ? text.rfind(':') : text.size();
  std::string host = text.substr(0, host_size);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  if (!net::is_valid_host(host) || is_misread_number(host) || host.starts_with('-')) {
    return invalid_flag(
        fmt::format("invalid host '{}'. Give a host name or an IP address, as in 10.0.0.1:{}",
                    proxy::printable_line(host), default_port));
  }
  const auto port = has_port ? parse_port(text.substr(host_size + 1)) : default_port;
  if (port) return Endpoint{std::move(host), *port};
  return invalid_flag(
      fmt::format("invalid address '{}'. Give a port of 1 to 65535", proxy::printable_line(text)));
}

Result<Endpoint> parse_local_address(const std::string& text, std::uint16_t default_port) {
  return parse_address(parse_integer(text) ? "127.0.0.1:" + text : text, default_port);
}

Result<std::vector<NodeOptions>> parse_nodes(const ProxyFlags& flags) {
  if (flags.nodes.empty())
    return invalid_flag("the nodes are missing. Example: --nodes 10.0.0.1,10.0.0.2,10.0.0.3");
  if (flags.nodes.contains("://"))  // The message omits the URL, which may contain a password.
    return invalid_flag("--nodes and KVCLUSTER_NODES take HOST:PORT,... instead of a URL");
  const std::vector<std::string> items = split_list(flags.nodes);
  std::vector<std::string> http_ports = split_list(flags.http_ports.value_or(""));
  if (http_ports.size() == 1) http_ports.resize(items.size(), std::string(http_ports.front()));
  std::vector<NodeOptions> nodes;
  for (const std::string& item : items) {
    const auto client = parse_address(item, kNodePort);
    if (!client) return std::unexpected(client.error());
    std::optional http_port = parse_port(std::to_string(client->port + kHttpPortOffset));
    if (flags.http_ports) {
      http_port =
          http_ports.size() == items.size() ? parse_port(http_ports[nodes.size()]) : std::nullopt;
    }
    if (flags.http_ports && !http_port) {
      return invalid_flag(fmt::format(
          "invalid HTTP ports {}. Give --http-port one port of 1 to 65535, or one for each of the "
          "{} nodes",
          proxy::printable_line(*flags.http_ports), items.size()));
    }
    for (const NodeOptions& other : nodes) {
      if (other.client == *client)
        return invalid_flag("two nodes have the same address. Check --nodes");
      if (other.client.host == client->host && other.http_port == http_port)
        return invalid_flag("two nodes have the same HTTP address. Check --nodes and --http-port");
    }
    nodes.push_back({*client, http_port.value_or(0)});
  }
  return nodes;
}

}  // namespace

Result<ProxyOptions> parse_options(const ProxyFlags& flags) {
  auto nodes = parse_nodes(flags);
  if (!nodes) return std::unexpected(nodes.error());
  auto listen = parse_local_address(flags.listen, kRedisPort);
  if (!listen) return std::unexpected(listen.error());
  const net::CertificateFiles& tls = flags.tls;
  if (tls.certificate.empty() != tls.key.empty() || (tls.key.empty() && !tls.ca.empty()))
    return invalid_flag("TLS requires both --tls-cert-file FILE and --tls-key-file FILE");
  ProxyOptions options{std::move(*nodes), std::move(*listen), flags.max_connections, std::nullopt,
                       tls};
  if (flags.status.empty()) return options;
  auto status = parse_local_address(flags.status, kStatusPort);
  if (!status) return std::unexpected(status.error());
  options.status = std::move(*status);
  return options;
}

}  // namespace kvcluster::kvproxy
