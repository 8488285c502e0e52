// The metrics of a node (frontend/reports/metric_table.hpp) in Prometheus's text format.
#pragma once

#include <string>

#include "frontend/handler/parts.hpp"

namespace kvcluster::server {

[[nodiscard]] std::string metrics_text(const frontend::Parts& parts);

}  // namespace kvcluster::server
