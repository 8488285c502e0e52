// Asks the operating system about this process.
#pragma once

#include "frontend/process_usage.hpp"

namespace kvcluster::server {

// The calling thread is reported as the event loop.
[[nodiscard]] frontend::ProcessUsage read_process_usage();
// Counts the page faults of the calling thread that waited for a disk.
[[nodiscard]] std::uint64_t major_page_faults();

}  // namespace kvcluster::server
