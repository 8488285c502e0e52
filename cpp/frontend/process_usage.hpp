// The memory and CPU time of this process. For an embedded node, they include the application.
#pragma once

#include <cstdint>
#include <string>

#include "base/time.hpp"

namespace kvcluster::frontend {

struct ProcessMemory {
  std::uint64_t resident_bytes = 0;
  // Excludes mapped files such as the checkpoint, whose pages the kernel can reclaim.
  std::uint64_t anonymous_bytes = 0;
  // Live heap allocations. Equals `anonymous_bytes` unless the allocator is tcmalloc.
  std::uint64_t allocated_bytes = 0;
};

struct CpuTime {
  Duration user;
  Duration system;
};

struct ProcessUsage {
  ProcessMemory memory{};
  CpuTime cpu{};
  CpuTime event_loop_cpu{};
  Duration event_loop_runnable{};  // waiting for a processor; zero if it is unknown
  std::uint64_t system_memory_bytes = 0;
  std::int64_t process_id = 0;
  std::string operating_system{};  // name, release and architecture
};

}  // namespace kvcluster::frontend
