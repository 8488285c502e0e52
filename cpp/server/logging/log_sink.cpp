#include "server/logging/log_sink.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstring>
#include <utility>

#include "net/standard_error.hpp"

namespace kvcluster::server {
namespace {

constexpr int kPollIntervalMs = 50;
constexpr auto kShutdownFlushTimeout = std::chrono::milliseconds(500);

// After `> log 2>&1`, the standard streams have their own offset in the log file, and would
// overwrite its lines. This makes them append too.
void make_standard_streams_append(int log) {
  struct stat file{};
  if (::fstat(log, &file) != 0 || !S_ISREG(file.st_mode)) return;
  for (const int stream : {STDOUT_FILENO, STDERR_FILENO}) {
    struct stat other{};
    if (::fstat(stream, &other) == 0 && other.st_dev == file.st_dev && other.st_ino == file.st_ino)
      ::fcntl(stream, F_SETFL, ::fcntl(stream, F_GETFL) | O_APPEND);
  }
}

int open_file(const std::string& path) {
  return ::open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
}

}  // namespace

Result<std::shared_ptr<LogSink>> LogSink::open(std::string path) {
  const int descriptor = path.empty() ? net::open_standard_error() : open_file(path);
  if (descriptor < 0) {
    return fail(ErrorCode::kIo, "cannot open the log file " + path + ": " + std::strerror(errno));
  }
  make_standard_streams_append(descriptor);
  return std::shared_ptr<LogSink>(new LogSink(std::move(path), descriptor));
}

LogSink::~LogSink() {
  if (descriptor_ != STDERR_FILENO) ::close(descriptor_);
}

void LogSink::begin_shutdown() { deadline_ = Clock::now() + kShutdownFlushTimeout; }

void LogSink::write_last(std::string_view line) {
  crashed_ = true;
  begin_shutdown();
  // Wait for the log thread to finish its line. The process exits with the mutex held.
  while (!mutex_.try_lock() && Clock::now() < deadline_.load()) ::poll(nullptr, 0, 1);
  write(line.data(), line.size());
}

void LogSink::sink_it_(const spdlog::details::log_msg& message) {
  if (crashed_) return;
  if (reopen_.exchange(false) && !path_.empty()) {
    // Keep the old file if the new one cannot be opened.
    if (const int fd = open_file(path_); fd >= 0) ::close(std::exchange(descriptor_, fd));
  }
  spdlog::memory_buf_t line;
  formatter_->format(message, line);
  write(line.data(), line.size());
}

void LogSink::write(const char* bytes, std::size_t size) {
  while (size > 0) {
    const bool expired = Clock::now() >= deadline_.load();
    pollfd ready{descriptor_, POLLOUT, 0};
    if (::poll(&ready, 1, expired ? 0 : kPollIntervalMs) == 0) {
      if (expired) return;
      continue;
    }
    const ssize_t written = ::write(descriptor_, bytes, std::min<std::size_t>(size, PIPE_BUF));
    if (written < 0 && errno == EAGAIN && !expired) {  // not enough buffer space for this chunk
      ::poll(nullptr, 0, kPollIntervalMs);
      continue;
    }
    if (written < 0 && errno == EINTR) continue;
    if (written < 0) return;  // there is nowhere to report the error
    bytes += written;
    size -= static_cast<std::size_t>(written);
  }
}

}  // namespace kvcluster::server
