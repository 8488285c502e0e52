// The proxy's log. It needs no thread, and never waits for its reader.
#pragma once

#include <string_view>

namespace kvcluster::kvproxy {

// Writes the time and the message to standard error. Drops the line if that would block, and
// reports the loss before the next line.
void log_line(std::string_view message);

}  // namespace kvcluster::kvproxy
