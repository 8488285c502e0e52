// Validates the flags of kv_proxy.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/result.hpp"
#include "net/certificate_tls.hpp"

namespace kvcluster::kvproxy {

// The flags as they were typed.
struct ProxyFlags {
  std::string nodes;
  std::string listen = "127.0.0.1:6379";
  std::optional<std::string> http_ports;
  // Each connection takes two descriptors, so this number fits a limit of 16,384.
  std::size_t max_connections = 8000;
  std::string status;
  net::CertificateFiles tls;
};

struct NodeOptions {
  Endpoint client;
  std::uint16_t http_port = 0;  // only for ReadyzCheck
};

struct ProxyOptions {
  std::vector<NodeOptions> nodes;
  Endpoint listen;
  std::size_t max_connections = 0;
  std::optional<Endpoint> status;
  net::CertificateFiles tls;
};

// Errors: kInvalidArgument.
[[nodiscard]] Result<ProxyOptions> parse_options(const ProxyFlags& flags);

}  // namespace kvcluster::kvproxy
