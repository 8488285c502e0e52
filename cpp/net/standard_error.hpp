// Lets a log write to standard error without waiting for its reader.
#pragma once

#include <fcntl.h>
#include <unistd.h>

namespace kvcluster::net {

// Reopens standard error in non-blocking mode, because a write to a terminal or a shared pipe can
// block even after poll() succeeds. If it cannot be reopened (a socket), it is used as is.
[[nodiscard]] inline int open_standard_error() {
  const int fd = ::open("/proc/self/fd/2", O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
  return fd < 0 ? STDERR_FILENO : fd;
}

}  // namespace kvcluster::net
