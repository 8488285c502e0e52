// The texts that a proxy serves at --status.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "proxy/proxy.hpp"

namespace kvcluster::proxy {

struct ConnectionCounts {
  std::size_t open = 0;
  std::size_t limit = 0;
  std::uint64_t accepted = 0;
  std::uint64_t refused = 0;  // because the proxy was full
};

struct TlsStatus {
  std::string obstacle;  // why TLS was last passed through
  bool is_certificate_expiring = false;
};

// The same moment on both clocks.
struct PageTime {
  Instant now{};
  std::int64_t unix_seconds = 0;
};

// Describes the node in use, the connections, each node, and the last moves and closes.
[[nodiscard]] std::string status_text(const Proxy& proxy, const ConnectionCounts& counts,
                                      const TlsStatus& tls, PageTime time);

// Returns the metrics in the Prometheus text format.
[[nodiscard]] std::string metrics_text(const Proxy& proxy, const ConnectionCounts& counts,
                                       const TlsStatus& tls);

}  // namespace kvcluster::proxy
