// Validates the flags of kv_proxy.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "base/endpoint.hpp"
#include "base/result.hpp"
#include "net/certificate_tls.hpp"
#include "proxy/node_chooser.hpp"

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

struct ProxyOptions {
  std::vector<proxy::NodeAddress> nodes;
  Endpoint listen;
  std::size_t max_connections = 0;
  std::optional<Endpoint> status;
  net::CertificateFiles tls;
};

// Errors: kInvalidArgument.
[[nodiscard]] Result<ProxyOptions> parse_options(const ProxyFlags& flags);

}  // namespace kvcluster::kvproxy
