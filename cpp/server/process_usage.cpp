#include "server/process_usage.hpp"

#include <fmt/format.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <chrono>
#include <cstddef>
#include <fstream>

// Part of tcmalloc's C API. It is null in the Python module and under sanitizers.
// NOLINTNEXTLINE(readability-identifier-naming)
extern "C" [[gnu::weak]] int MallocExtension_GetNumericProperty(const char*, std::size_t*);

namespace kvcluster::server {
namespace {

std::uint64_t system_page_bytes() { return static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE)); }

frontend::CpuTime cpu_time_of(int scope) {
  const auto to_duration = [](const ::timeval& time) {
    return std::chrono::seconds(time.tv_sec) + std::chrono::microseconds(time.tv_usec);
  };
  ::rusage usage{};
  ::getrusage(scope, &usage);
  return {to_duration(usage.ru_utime), to_duration(usage.ru_stime)};
}

Duration runnable_time() {
  std::int64_t running_ns = 0;
  std::int64_t runnable_ns = 0;
  std::ifstream("/proc/thread-self/schedstat") >> running_ns >> runnable_ns;
  return std::chrono::duration_cast<Duration>(std::chrono::nanoseconds(runnable_ns));
}

frontend::ProcessMemory process_memory() {
  std::uint64_t virtual_pages = 0;
  std::uint64_t resident_pages = 0;
  std::uint64_t file_pages = 0;
  std::ifstream("/proc/self/statm") >> virtual_pages >> resident_pages >> file_pages;
  const std::uint64_t anonymous = (resident_pages - file_pages) * system_page_bytes();
  std::size_t allocated = anonymous;
  if (MallocExtension_GetNumericProperty != nullptr) {
    MallocExtension_GetNumericProperty("generic.current_allocated_bytes", &allocated);
  }
  return {resident_pages * system_page_bytes(), anonymous, allocated};
}

}  // namespace

frontend::ProcessUsage read_process_usage() {
  ::utsname system{};
  ::uname(&system);
  return {
      .memory = process_memory(),
      .cpu = cpu_time_of(RUSAGE_SELF),
      .event_loop_cpu = cpu_time_of(RUSAGE_THREAD),
      .event_loop_runnable = runnable_time(),
      .system_memory_bytes =
          static_cast<std::uint64_t>(::sysconf(_SC_PHYS_PAGES)) * system_page_bytes(),
      .process_id = ::getpid(),
      .operating_system = fmt::format("{} {} {}", system.sysname, system.release, system.machine)};
}

std::uint64_t major_page_faults() {
  rusage usage{};
  ::getrusage(RUSAGE_THREAD, &usage);
  return static_cast<std::uint64_t>(usage.ru_majflt);
}

}  // namespace kvcluster::server
