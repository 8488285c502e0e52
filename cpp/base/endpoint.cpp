#include "base/endpoint.hpp"

#include <charconv>
#include <system_error>

namespace kvcluster {
namespace {

std::unexpected<Error> invalid_address(BytesView text, const char* reason) {
  return fail(ErrorCode::kInvalidArgument,
              "invalid address '" + std::string(text) + "' (expected host:port): " + reason);
}

}  // namespace

std::string Endpoint::text() const {
  return (host.contains(':') ? "[" + host + "]:" : host + ":") + std::to_string(port);
}

bool is_host_text(BytesView host) {
  constexpr std::size_t kMaxBytes = 255;  // RFC 1035, 2.3.4
  constexpr BytesView kAllowed =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:%";
  return !host.empty() && host.size() <= kMaxBytes &&
         host.find_first_not_of(kAllowed) == BytesView::npos;
}

Result<Endpoint> parse_endpoint(BytesView text) {
  const std::size_t colon = text.rfind(':');
  if (colon == BytesView::npos) return invalid_address(text, "the port is missing");
  BytesView host = text.substr(0, colon);
  const BytesView digits = text.substr(colon + 1);
  if (host.starts_with('[') && host.ends_with(']')) {
    host = host.substr(1, host.size() - 2);
  } else if (host.find(':') != BytesView::npos) {
    return invalid_address(text, "put an IPv6 address in brackets");
  }
  if (!is_host_text(host)) return invalid_address(text, "the host is missing or invalid");
  unsigned port = 0;
  const char* const end = digits.data() + digits.size();
  const auto [parsed_end, error] = std::from_chars(digits.data(), end, port);
  if (digits.empty() || error != std::errc{} || parsed_end != end || port == 0 || port > 65535) {
    return invalid_address(text, "the port must be a number from 1 to 65535");
  }
  return Endpoint{std::string(host), static_cast<std::uint16_t>(port)};
}

}  // namespace kvcluster
