#include "net/idle_clock.hpp"

#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <mutex>
#include <string>

namespace kvcluster::net {
namespace {

constexpr clockid_t kNoClock = -1;
constexpr std::int64_t kStepNs = std::chrono::nanoseconds(IdleClock::kStep).count();
// The clock never stops completely, because a thread whose timer is about to expire never becomes
// idle. A stall of one second counts as less than one step.
constexpr std::int64_t kStallSlowdown = 128;

std::atomic<clockid_t> replaced_clock = kNoClock;
std::atomic<std::int64_t> replaced_at_ns;
std::atomic<std::int64_t> step_end_ns;
std::atomic<std::int64_t> stalled_ns;
std::atomic<std::int64_t> skipped_ns;

std::int64_t kernel_time_ns(clockid_t id) {
  timespec time{};
  ::syscall(SYS_clock_gettime, id, &time);
  return time.tv_sec * std::nano::den + time.tv_nsec;
}

std::int64_t idle_time_ns(clockid_t id) {
  // Reading these in the reverse order of their updates keeps the result monotonic.
  const std::int64_t step_end = step_end_ns;
  const std::int64_t stalled = stalled_ns;
  const std::int64_t real = kernel_time_ns(id);
  return std::min(real - stalled, step_end) + (real - replaced_at_ns) / kStallSlowdown + skipped_ns;
}

// Returns true if the thread is runnable or waits for the disk. See proc(5).
bool is_thread_busy(const std::filesystem::path& task) {
  std::string line;
  std::getline(std::ifstream(task / "stat"), line);
  return line.contains(") R ") || line.contains(") D ");
}

// Returns false after `timeout`. Uses the wall clock, because the steady clock may be replaced.
bool wait_for_stop(const std::stop_token& stop, std::chrono::milliseconds timeout) {
  std::mutex unshared;
  std::unique_lock lock(unshared);
  return std::condition_variable_any().wait_until(lock, stop,
                                                  std::chrono::system_clock::now() + timeout,
                                                  [&] { return stop.stop_requested(); });
}

void wait_for_idle_threads(const std::stop_token& stop) {
  const std::string self = std::to_string(::gettid());
  for (const auto& task : std::filesystem::directory_iterator("/proc/self/task")) {
    if (task.path().filename() == self) continue;
    while (is_thread_busy(task.path())) {
      if (wait_for_stop(stop, std::chrono::milliseconds(1))) return;
    }
  }
}

}  // namespace

IdleClock::IdleClock(clockid_t replaced) {
  replaced_at_ns = kernel_time_ns(replaced);
  step_end_ns = replaced_at_ns + kStepNs;
  stalled_ns = 0;
  skipped_ns = 0;
  replaced_clock = replaced;
  thread_ = std::jthread([replaced](const std::stop_token& stop) {
    while (!wait_for_stop(stop, kStep)) {
      wait_for_idle_threads(stop);
      stalled_ns = kernel_time_ns(replaced) - step_end_ns;
      step_end_ns += kStepNs;
    }
  });
}

IdleClock::~IdleClock() { replaced_clock = kNoClock; }

void IdleClock::skip(std::chrono::nanoseconds time) { skipped_ns += time.count(); }

}  // namespace kvcluster::net

// Overrides the libc function for the whole test binary.
extern "C" [[gnu::visibility("default")]] int clock_gettime(clockid_t id, timespec* time) noexcept {
  if (id != kvcluster::net::replaced_clock) {
    return static_cast<int>(::syscall(SYS_clock_gettime, id, time));
  }
  const std::int64_t now = kvcluster::net::idle_time_ns(id);
  *time = {.tv_sec = now / std::nano::den, .tv_nsec = now % std::nano::den};
  return 0;
}
