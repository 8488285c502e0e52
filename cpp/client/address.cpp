#include "client/address.hpp"

#include <fmt/format.h>

#include <charconv>

namespace kvcluster::client {

std::string Address::text() const {
  if (host.find(':') != std::string::npos) return fmt::format("[{}]:{}", host, port);
  return fmt::format("{}:{}", host, port);
}

Result<Address> parse_address(BytesView text, BytesView default_host) {
  const auto invalid = [text] {
    return fail(
        ErrorCode::kInvalidArgument,
        fmt::format("invalid address '{}': expected host:port with a port from 1 to 65535", text));
  };
  BytesView host = default_host;
  BytesView port = text;
  if (const auto colon = text.rfind(':'); colon != BytesView::npos) {
    host = text.substr(0, colon);
    port = text.substr(colon + 1);
    if (host.starts_with('[') && host.ends_with(']')) {
      host = host.substr(1, host.size() - 2);
    } else if (host.find(':') != BytesView::npos) {
      return invalid();  // an IPv6 address without brackets is ambiguous
    }
  }
  std::uint16_t number = 0;
  const char* const end = port.data() + port.size();
  const auto [parsed_end, error] = std::from_chars(port.data(), end, number);
  if (host.empty() || error != std::errc{} || parsed_end != end || number == 0) return invalid();
  return Address{std::string(host), number};
}

Result<std::vector<Address>> parse_addresses(BytesView text, BytesView default_host) {
  std::vector<Address> addresses;
  while (true) {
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
