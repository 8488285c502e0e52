#include "server/watchdog.hpp"

#include <fmt/format.h>
#include <pthread.h>

#include <chrono>
#include <condition_variable>
#include <mutex>
#include <utility>

#include "base/check.hpp"
#include "kv/commands/describe_entry.hpp"

namespace kvcluster::server {
namespace {

// A request that is aborted at its limit needs more time to free its memory.
constexpr int kStuckLimitMultiple = 3;
// With the default minimum of 30 seconds, the watchdog wakes once a second.
constexpr int kSamplesPerMinTime = 30;

Duration read_cpu_clock(clockid_t clock) {
  timespec time{};
  KV_CHECK(::clock_gettime(clock, &time) == 0, "cannot read the processor time of a thread");
  return std::chrono::seconds(time.tv_sec) +
         std::chrono::duration_cast<Duration>(std::chrono::nanoseconds(time.tv_nsec));
}

}  // namespace

Watchdog::Watchdog(NodeLog& log, Duration min_time, std::function<void()> exit_process)
    : log_(log), min_time_(min_time), exit_process_(std::move(exit_process)) {
  KV_CHECK(::pthread_getcpuclockid(::pthread_self(), &cpu_clock_) == 0, "no thread CPU clock");
  thread_ = std::jthread([this](const std::stop_token& stop) { watch(stop); });
}

void Watchdog::watch(const std::stop_token& stop) {
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any stopped;
  std::uint64_t id = kv::RunningRequest::kNone;
  Duration first_seen{};
  bool reported = false;
  while (!stopped.wait_for(lock, stop, min_time_ / kSamplesPerMinTime,
                           [&stop] { return stop.stop_requested(); })) {
    if (const std::uint64_t current = running_.id(); current != id) {
      id = current;
      first_seen = read_cpu_clock(cpu_clock_);
      reported = false;
    }
    const Duration used = read_cpu_clock(cpu_clock_) - first_seen;
    if (reported || used < min_time_) continue;
    std::string command;
    std::string user;
    running_.inspect(id, [&](BytesView request, Duration time_limit) {
      reported = used >= kStuckLimitMultiple * time_limit;
      if (!reported) return;
      command = kv::command_with_script(request);
      user = kv::describe_request(request).user;
    });
    if (reported) report(used, command, user);
  }
}

void Watchdog::report(Duration used, const std::string& command, const std::string& user) {
  const auto used_ms = static_cast<std::uint64_t>(used / std::chrono::milliseconds(1));
  const std::string message = fmt::format(
      "a request has used {} ms of processor time and cannot be interrupted (command {}, user {}). "
      "{}. Fix the script, or remove @scripting from the user",
      used_ms, command, user,
      exit_process_ ? "The node exits" : "The node serves nothing until the request ends");
  const std::initializer_list<LogField> fields = {
      {"event", "request_stuck"}, {"command", command}, {"user", user}, {"cpu_ms", used_ms}};
  if (!exit_process_) return log_.critical(message, fields);
  log_.write_last(message, fields);
  exit_process_();
}

}  // namespace kvcluster::server
