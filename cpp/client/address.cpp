#include "client/address.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/endpoint.hpp"

namespace kvcluster::client {

std::string Address::text() const { return Endpoint{host, port}.text(); }

Result<Address> parse_address(BytesView text, BytesView default_host) {
  auto endpoint = parse_endpoint(text.contains(':') ? std::string(text)
                                                    : fmt::format("[{}]:{}", default_host, text));
  if (endpoint) return Address{std::move(endpoint->host), endpoint->port};
  return fail(
      ErrorCode::kInvalidArgument,
      fmt::format("invalid address '{}': expected host:port with a port from 1 to 65535", text));
}

Result<std::vector<Address>> parse_addresses(BytesView text, BytesView default_host) {
  std::vector<Address> addresses;
  while (true) {
    text.remove_prefix(std::min(text.find_first_not_of(' '), text.size()));
    const auto comma = text.find(',');
    std::string item(text.substr(0, comma));
    const bool has_host =
        item.find_first_not_of("0123456789") != std::string::npos && !item.contains(' ');
    if (has_host && (!item.contains(':') || item.ends_with(']'))) item += ":9001";
    auto address = parse_address(item, default_host);
    if (!address) return std::unexpected(address.error());
    addresses.push_back(std::move(*address));
    if (comma == BytesView::npos) return addresses;
    text.remove_prefix(comma + 1);
  }
}

}  // namespace kvcluster::client
