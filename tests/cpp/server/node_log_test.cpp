#include "server/logging/node_log.hpp"

#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <array>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string>

#include "net/idle_clock.hpp"
#include "server/clock.hpp"
#include "storage/temporary_directory.hpp"

namespace kvcluster::server {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

std::shared_ptr<NodeLog> open_log(const std::string& file = "") {
  settings::NodeOptions options;
  options.id = NodeId(1);
  options.log_file = file;
  return NodeLog::open(options).value();
}

std::string file_contents(const std::filesystem::path& file) {
  std::ostringstream text;
  text << std::ifstream(file).rdbuf();
  return text.str();
}

// Redirects stderr to a pipe for the lifetime of the object.
class StderrPipe {
 public:
  StderrPipe() : saved_stderr_(::dup(STDERR_FILENO)) {
    EXPECT_EQ(::pipe2(fds_.data(), O_CLOEXEC), 0);
    ::dup2(fds_[1], STDERR_FILENO);
    ::close(fds_[1]);
  }
  ~StderrPipe() {
    ::dup2(saved_stderr_, STDERR_FILENO);
    ::close(saved_stderr_);
    ::close(fds_[0]);
  }
  StderrPipe(const StderrPipe&) = delete;
  StderrPipe& operator=(const StderrPipe&) = delete;

  // Reads until the output contains `needle`.
  std::string read_until(const std::string& needle) {
    std::string text;
    std::array<char, 65536> buffer{};
    while (!text.contains(needle)) {
      const ssize_t size = ::read(fds_[0], buffer.data(), buffer.size());
      if (size <= 0) break;
      text.append(buffer.data(), static_cast<std::size_t>(size));
    }
    return text;
  }

 private:
  int saved_stderr_;
  std::array<int, 2> fds_{};
};

TEST(NodeLog, FullPipeDoesNotBlock) {
  const StderrPipe pipe;
  const net::IdleClock idle_clock(CLOCK_BOOTTIME);  // counts only the time spent blocked
  const Instant begin = monotonic_now();
  {
    const auto log = open_log();
    for (int line = 0; line < 50'000; ++line) log->info("a line that nobody reads");
  }
  EXPECT_LT(monotonic_now() - begin, std::chrono::seconds(10));
}

TEST(NodeLog, ReportsDroppedLines) {
  StderrPipe pipe;
  const auto log = open_log();
  for (int line = 0; line < 20'000; ++line) log->info("a line that nobody reads");
  log->info("the last line");
  EXPECT_THAT(pipe.read_until("the last line"), Not(HasSubstr("dropped")));
  log->info("read again");
  EXPECT_THAT(pipe.read_until("read again"),
              HasSubstr("log lines because the log output was blocked"));
}

TEST(NodeLog, ReopensAfterRotation) {
  const storage::testing::TemporaryDirectory directory;
  const std::filesystem::path file = std::filesystem::path(directory.path()) / "node.log";
  auto log = open_log(file);
  log->info("first");
  log.reset();
  log = open_log(file);
  std::filesystem::rename(file, file.string() + ".1");
  log->reopen();
  log->info("second");
  log.reset();
  EXPECT_THAT(file_contents(file.string() + ".1"), HasSubstr("first"));
  EXPECT_THAT(file_contents(file), HasSubstr("second"));
}

}  // namespace
}  // namespace kvcluster::server
