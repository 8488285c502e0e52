// The metrics of a node (frontend/stats/metric_table.hpp) in Prometheus's text format.
#pragma once

#include <string>

#include "frontend/parts.hpp"

namespace kvcluster::server {

[[nodiscard]] std::string metrics_text(const frontend::Parts& parts);

}  // namespace kvcluster::server
