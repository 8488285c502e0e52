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

// Says which node the proxy uses, whether it can serve, and the state of each node.
[[nodiscard]] std::string status_text(const NodeChooser& chooser, const ConnectionCounts& counts);

// Returns the metrics in the Prometheus text format.
[[nodiscard]] std::string metrics_text(const Proxy& proxy, const ConnectionCounts& counts);

}  // namespace kvcluster::proxy
