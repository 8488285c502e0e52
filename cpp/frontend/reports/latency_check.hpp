// The warning about slow requests. It names their likely cause, from the delays that this node and
// its peers have measured (stats/latency_monitor.hpp).
#pragma once

#include <optional>
#include <string>

#include "frontend/reports/health_checks.hpp"

namespace kvcluster::frontend {

[[nodiscard]] std::optional<Problem> slow_requests(const MetricSource& source);
// Returns the text of that problem, or an empty string.
[[nodiscard]] std::string describe_slowness(const Parts& parts, const NodeStatus& status);

}  // namespace kvcluster::frontend
