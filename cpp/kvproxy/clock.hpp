// The clock of the proxy.
#pragma once

#include <chrono>

#include "base/time.hpp"

namespace kvcluster::kvproxy {

[[nodiscard]] inline Instant monotonic_now() {
  const auto now = std::chrono::steady_clock::now().time_since_epoch();
  return Instant(std::chrono::duration_cast<Duration>(now));
}

}  // namespace kvcluster::kvproxy
