// The metrics of a node (session/metric_table.hpp) in Prometheus's text format.
#pragma once

#include <string>

#include "session/session_context.hpp"

namespace kvcluster::server {

[[nodiscard]] std::string metrics_text(const session::SessionContext& context);

}  // namespace kvcluster::server
