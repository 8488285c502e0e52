// The kvstore program, which runs one node of a cluster.
#include <fcntl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <cstdlib>
#include <future>
#include <mutex>
#include <stop_token>
#include <string>
#include <thread>
#include <tuple>
#include <vector>

#ifdef KVCLUSTER_TCMALLOC
#include <gperftools/malloc_extension.h>
#endif

#include "kvstore/cli_options.hpp"
#include "kvstore/config_check.hpp"
#include "kvstore/ready_report.hpp"
#include "kvstore/signals.hpp"
#include "server/server.hpp"

namespace {

using kvcluster::Error;
using kvcluster::ErrorCode;
using kvcluster::Status;
namespace kvstore = kvcluster::kvstore;
namespace server = kvcluster::server;
using kvstore::ExitCode;

int report_exit(ExitCode code, const std::string& line) {
  std::fprintf(code == ExitCode::kStopped ? stdout : stderr, "%s\n", line.c_str());
  return static_cast<int>(code);
}

int report_exit(const Error& error) {
  ExitCode code = ExitCode::kStorage;
  if (error.code == ErrorCode::kInvalidArgument) code = ExitCode::kUsage;
  if (error.code == ErrorCode::kBusy) code = ExitCode::kCannotListen;
  if (error.code == ErrorCode::kDiskFull) code = ExitCode::kDiskFull;
  std::string line = "kvstore: " + error.message();
  if (std::getenv("KVCLUSTER_IN_IMAGE") != nullptr && line.contains("`kvcluster ")) {
    line +=
        ". With Compose, run `docker compose stop SERVICE` first, and put "
        "`docker compose run --rm SERVICE` before each command";
  }
  return report_exit(code, line);
}

// Each connection needs a file descriptor, and the soft limit is often only 1024.
void raise_open_file_limit() {
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  limit.rlim_cur = limit.rlim_max;
  static_cast<void>(::setrlimit(RLIMIT_NOFILE, &limit));  // a failure only limits the client count
}

std::vector<std::string> environment_variables() {
  std::vector<std::string> variables;
  for (char** variable = environ; *variable != nullptr; ++variable)
    variables.emplace_back(*variable);
  return variables;
}

// A closed standard stream would pass its descriptor, and thus its output, to one of our files.
void open_standard_streams() {
  int descriptor = 0;
  while (descriptor >= 0 && descriptor <= STDERR_FILENO) descriptor = ::open("/dev/null", O_RDWR);
  ::close(descriptor);
}

// Standard output may be a full pipe, which must not prevent the exit.
void print_line(const std::string& text) {
  std::packaged_task<void()> print(
      [line = text + "\n"] { std::ignore = ::write(STDOUT_FILENO, line.data(), line.size()); });
  const std::future<void> printed = print.get_future();
  std::thread(std::move(print)).detach();
  printed.wait_for(std::chrono::seconds(1));
}

Status report_ready(const server::Server& node, const kvstore::CliOptions& options) {
  if (!options.ports_file.empty()) {
    KV_TRY(kvstore::write_file_atomically(options.ports_file, kvstore::ready_json(node)));
  }
  print_line(kvstore::ready_line(node));
  kvstore::notify_systemd();
  return {};
}

void print_when_serving(server::Server& node, const std::string& message) {
  constexpr std::chrono::milliseconds kInterval{10};
  while (!node.is_ready()) {
    if (node.wait_for(kInterval)) return;
  }
  print_line(message);
}

#ifdef KVCLUSTER_TCMALLOC
// tcmalloc holds the lock of its page heap during a release, and a checkpoint frees hundreds of
// megabytes. The pauses let the other threads allocate.
void release_in_portions(std::size_t bytes) {
  constexpr std::size_t kPortionBytes = 1U << 20U;  // takes about 0.5 ms
  constexpr std::chrono::microseconds kPause{100};  // enough for a waiting thread to wake up
  for (std::size_t done = 0; done < bytes; done += kPortionBytes) {
    MallocExtension::instance()->ReleaseToSystem(std::min(bytes - done, kPortionBytes));
    std::this_thread::sleep_for(kPause);
  }
}

// By default tcmalloc keeps freed pages, so the process would stay at its peak size. Releasing all
// of them would make every batch fault its buffers in again.
void release_free_memory(const std::stop_token& stop, std::size_t reserve_bytes) {
  constexpr std::chrono::milliseconds kInterval{100};
  // A series of large requests can free more than a small budget within that interval.
  constexpr std::chrono::milliseconds kShortInterval{5};
  constexpr std::size_t kLargeExcessFactor = 4;
  auto interval = kInterval;
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any stopped;
  MallocExtension& allocator = *MallocExtension::instance();
  while (!stopped.wait_for(lock, stop, interval, [&stop] { return stop.stop_requested(); })) {
    std::size_t free_bytes = 0;
    allocator.GetNumericProperty("tcmalloc.pageheap_free_bytes", &free_bytes);
    if (free_bytes > reserve_bytes) release_in_portions(free_bytes - reserve_bytes);
    const bool is_large = free_bytes > kLargeExcessFactor * reserve_bytes;
    interval = is_large ? kShortInterval : std::min(interval + kShortInterval, kInterval);
  }
}
#endif

}  // namespace

int main(int argc, char** argv) {
  // Make new files accessible only to their owner.
  ::umask(0077);
  open_standard_streams();
  raise_open_file_limit();
  const std::vector<std::string> arguments(argv + 1, argv + argc);
  const auto options = kvstore::parse_command_line(arguments, environment_variables());
  if (!options) return report_exit(options.error().code, options.error().text);
  for (const std::string& name : options->unknown_variables) {
    std::fprintf(stderr,
                 "kvstore: warning: ignoring %s, which is not a setting (see kvstore --help)\n",
                 name.c_str());
  }
  if (options->check_only) {
    const auto report = kvstore::check_configuration(options->node);
    return report ? report_exit(ExitCode::kStopped, *report) : report_exit(report.error());
  }

  std::atomic<server::Server*> running = nullptr;
  kvstore::Signals signals;
  signals.watch(
      [&running] {
        // Startup can be slow. Aborting it is safe, because no client is being served yet and the
        // next start repeats the work.
        if (running == nullptr) std::_Exit(static_cast<int>(ExitCode::kStopped));
        running.load()->request_stop();
      },
      [&running] {
        if (running != nullptr) running.load()->reload();
      });
#ifdef KVCLUSTER_TCMALLOC
  const std::jthread releaser(release_free_memory, options->node.budget().allocator_reserve_bytes);
#endif
  const auto started =
      server::Server::start(options->node, [] { std::_Exit(static_cast<int>(ExitCode::kStuck)); });
  if (!started) return report_exit(started.error());
  server::Server& node = **started;
  running = &node;
  if (const Status reported = report_ready(node, *options); !reported) {
    signals.stop();
    return report_exit(reported.error());
  }
  if (!options->ready_message.empty()) print_when_serving(node, options->ready_message);
  node.wait();
  signals.stop();
  if (const auto failure = node.failed()) return report_exit(*failure);
  return static_cast<int>(ExitCode::kStopped);
}
