#include "server/server.hpp"

#include <fmt/format.h>

#include <condition_variable>
#include <filesystem>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <thread>
#include <utility>

#include "frontend/reports/status_json.hpp"
#include "node/quota.hpp"
#include "server/driver.hpp"
#include "server/http_endpoints.hpp"
#include "storage/checkpoint/lmdb_tree.hpp"
#include "storage/directory/temporary_data.hpp"

namespace kvcluster::server {
namespace {

// Adds advice if the disk is full. The node may not have opened its data, so file sizes are used.
Error with_advice(const Error& error, const settings::NodeOptions& options) {
  if (error.code != ErrorCode::kDiskFull) return error;
  std::uint64_t bytes = 0;
  std::error_code failed;
  for (std::filesystem::recursive_directory_iterator file(options.data_dir, failed), end;
       file != end; file.increment(failed)) {
    if (const auto size = file->file_size(failed); !failed) bytes += size;
  }
  node::Quota quota({.min_free_bytes = options.min_free_disk_bytes});
  quota.update({.file_bytes = bytes, .live_bytes = bytes, .data_bytes = bytes});
  // A start also creates files.
  const std::uint64_t needed = quota.required_bytes() + options.min_free_disk_bytes;
  return {
      error.code,
      fmt::format("{}. Make {} MiB free for this node, and restart it. Do not delete files in {}",
                  error.context, (needed >> 20U) + 1, options.data_dir)};
}

auto stopped_error() { return fail(ErrorCode::kClosed, "the node has stopped"); }

}  // namespace

Status check_storage_library() { return storage::check_lmdb_version(); }

struct Server::Impl {
  explicit Impl(std::unique_ptr<Driver> opened)
      : driver(std::move(opened)),
        options(driver->options()),
        client_port(driver->client_port()),
        peer_port(driver->peer_port()),
        http_port(driver->http_port()),
        listeners(driver->describe_listeners()) {}

  void run(const std::function<void()>& exit_process) {
    driver->run(exit_process);
    {
      const std::scoped_lock lock(mutex);
      stopped = true;
      failure = driver->node().failure();
      if (failure) failure = with_advice(*failure, options);
    }
    // Run the tasks that were posted before `stopped` was set, because callers may be waiting.
    driver->run_remaining_tasks();
    const bool deletes = driver->options().delete_at_stop && !driver->node().failure();
    driver.reset();  // releases the data directory, ports and threads
    const Status deleted = deletes ? storage::delete_if_temporary(options.data_dir) : Status();
    const std::scoped_lock lock(mutex);
    if (!deleted) failure = deleted.error();
    finished = true;
    changed.notify_all();
  }

  // Returns false, without running the task, if the event loop has exited.
  bool post(std::function<void(Driver&)> task) const {
    const std::scoped_lock lock(mutex);
    if (stopped) return false;
    driver->post([target = driver.get(), task = std::move(task)] { task(*target); });
    return true;
  }

  // Runs `function` on the event loop and waits for its result.
  // Errors: kClosed, kCorruption.
  template <typename T>
  Result<T> query(std::function<Result<T>(const Driver&)> function) const {
    auto promise = std::make_shared<std::promise<Result<T>>>();
    auto future = promise->get_future();
    if (!post([promise, function = std::move(function)](const Driver& target) {
          promise->set_value(kv::catch_corruption([&]() -> Result<T> {
            // A task can run after the node has closed its store.
            if (target.phase() == node::Phase::kStopped) return stopped_error();
            return function(target);
          }));
        })) {
      return stopped_error();
    }
    return future.get();
  }

  void join() {
    const std::scoped_lock lock(join_mutex);
    if (thread.joinable()) thread.join();
  }

  std::unique_ptr<Driver> driver;  // other threads may only call post()
  const settings::NodeOptions options;
  const std::uint16_t client_port;
  const std::uint16_t peer_port;
  const std::uint16_t http_port;
  const std::string listeners;
  mutable std::mutex mutex;
  std::condition_variable changed;
  bool stopped = false;          // guarded by mutex; no more tasks are accepted
  bool finished = false;         // guarded by mutex; the data directory and ports are released
  std::optional<Error> failure;  // guarded by mutex
  std::mutex join_mutex;
  std::thread thread;  // guarded by join_mutex
};

Result<std::unique_ptr<Server>> Server::start(settings::NodeOptions options,
                                              std::function<void()> exit_process) {
  const settings::NodeOptions given = options;
  auto driver = Driver::open(std::move(options));
  if (!driver) return std::unexpected(with_advice(driver.error(), given));
  auto impl = std::make_unique<Impl>(std::move(*driver));
  impl->thread =
      std::thread([raw = impl.get(), on_stuck = std::move(exit_process)] { raw->run(on_stuck); });
  return std::unique_ptr<Server>(new Server(std::move(impl)));
}

Server::Server(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}

Server::~Server() { stop_now(); }

void Server::request_stop() {
  impl_->post([](Driver& driver) { driver.node().stop(); });
}

void Server::stop() {
  request_stop();
  impl_->join();
}

void Server::stop_now() {
  impl_->post([](Driver& driver) { driver.node().stop_now(); });
  impl_->join();
}

void Server::wait() {
  std::unique_lock lock(impl_->mutex);
  impl_->changed.wait(lock, [this] { return impl_->finished; });
}

bool Server::wait_for(std::chrono::milliseconds timeout) {
  std::unique_lock lock(impl_->mutex);
  return impl_->changed.wait_for(lock, timeout, [this] { return impl_->finished; });
}

bool Server::running() const {
  const std::scoped_lock lock(impl_->mutex);
  return !impl_->stopped;
}

std::optional<Error> Server::failed() const {
  const std::scoped_lock lock(impl_->mutex);
  return impl_->failure;
}

const std::string& Server::listeners() const { return impl_->listeners; }
std::uint16_t Server::client_port() const { return impl_->client_port; }
std::uint16_t Server::peer_port() const { return impl_->peer_port; }
std::uint16_t Server::http_port() const { return impl_->http_port; }
const settings::NodeOptions& Server::options() const { return impl_->options; }

Result<frontend::NodeStatus> Server::status() const {
  return impl_->query<frontend::NodeStatus>([](const Driver& driver) { return driver.status(); });
}

Result<std::string> Server::why() const {
  return impl_->query<std::string>([](const Driver& driver) { return driver.why(); });
}

bool Server::is_ready() const {
  const auto ask = [](const Driver& driver) { return !frontend::not_ready_reason(driver); };
  return impl_->query<bool>(ask).value_or(false);
}

Result<std::string> Server::status_json() const {
  return impl_->query<std::string>(
      [](const Driver& driver) { return serve_endpoint("/status", driver.parts()).body; });
}

Result<StateHash> Server::state_hash() const {
  return impl_->query<StateHash>([](const Driver& driver) -> Result<StateHash> {
    const kv::StateMachine* const state = driver.state();
    if (state == nullptr) {
      return fail(ErrorCode::kUnavailable, "the node has no data yet: " + driver.why());
    }
    return StateHash{
        .index = state->applied(), .state = state->full_digest(), .keys = state->key_count()};
  });
}

void Server::reload() {
  impl_->post([](Driver& driver) { driver.reload(); });
}

void Server::transfer_leadership(NodeId to) {
  impl_->post([to](Driver& driver) { driver.transfer_leadership(to); });
}

}  // namespace kvcluster::server
