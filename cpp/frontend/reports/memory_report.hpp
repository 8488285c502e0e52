// The memory section of INFO, and the same figures as a MEMORY STATS reply.
#pragma once

#include <string>

#include "frontend/handler/parts.hpp"

namespace kvcluster::frontend {

void memory_section(const Parts& parts, const NodeStatus& status, std::string& out);
[[nodiscard]] kv::Reply memory_stats(const Parts& parts);

}  // namespace kvcluster::frontend
