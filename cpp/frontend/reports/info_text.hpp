// Formats the INFO reply as Redis does, in sections of name:value lines.
#pragma once

#include <span>
#include <string>

#include "base/bytes.hpp"
#include "frontend/handler/parts.hpp"

namespace kvcluster::frontend {

// Returns the requested sections. Names are case-insensitive. "all" and "everything" select every
// section. "default" or an empty list selects all except commandstats and latencystats.
// `is_loading` is the value of the field `loading`, which depends on the client.
[[nodiscard]] std::string info_text(const Parts& parts, std::span<const BytesView> sections,
                                    bool is_loading = false);

// CONFIG RESETSTAT: resets the statistics of INFO, but not /metrics or KV.STATUS.
void reset_info_stats(Parts& parts);

}  // namespace kvcluster::frontend
