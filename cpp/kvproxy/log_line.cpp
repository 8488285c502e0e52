#include "kvproxy/log_line.hpp"

#include <fmt/format.h>
#include <poll.h>
#include <unistd.h>

#include <array>
#include <cstdint>
#include <ctime>
#include <string>

#include "net/standard_error.hpp"

namespace kvcluster::kvproxy {
namespace {

bool try_to_log(std::string_view message) {
  // A file never blocks, and must keep the offset that it shares with other writers.
  static int descriptor =
      ::lseek(STDERR_FILENO, 0, SEEK_CUR) < 0 ? net::open_standard_error() : STDERR_FILENO;
  timespec now{};
  ::clock_gettime(CLOCK_REALTIME, &now);
  std::tm utc{};
  std::array<char, 32> time{};
  (void)std::strftime(time.data(), time.size(), "%FT%T", ::gmtime_r(&now.tv_sec, &utc));
  const std::string line =
      fmt::format("{}.{:03}Z {}\n", time.data(), now.tv_nsec / 1'000'000, message);
  pollfd ready{descriptor, POLLOUT, 0};
  return ::poll(&ready, 1, 0) == 1 && ::write(descriptor, line.data(), line.size()) > 0;
}

}  // namespace

void log_line(std::string_view message) {
  static std::uint64_t dropped = 0;
  if (dropped > 0 &&
      try_to_log(fmt::format("dropped {} log lines because the log output was blocked", dropped)))
    dropped = 0;
  if (!try_to_log(message)) ++dropped;
}

}  // namespace kvcluster::kvproxy
