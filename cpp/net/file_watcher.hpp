// Reloads a group of files when they change. The watcher polls, which also detects the symlink swap
// that updates a Kubernetes Secret.
//
// Thread-safety: use only on the event loop. Files are accessed on a worker thread, because the
// access may block.
#pragma once

#include <asio/io_context.hpp>
#include <asio/steady_timer.hpp>
#include <asio/thread_pool.hpp>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace kvcluster::net {

class FileWatcher {
 public:
  // Runs on the event loop, unless the watcher has been destroyed.
  using Install = std::function<void()>;
  // Reads the files on the worker thread.
  using Load = std::function<Install()>;
  // When a change is loaded. Waiting until two polls agree avoids reading a half-replaced group.
  enum class Moment : bool { kWhenStable, kAtOnce };

  // Treats the current version of the files as loaded. `io` must outlive this object.
  FileWatcher(asio::io_context& io, std::vector<std::string> paths, Load load,
              Moment moment = Moment::kWhenStable);

  // Loads the files even if they are unchanged.
  void reload() { poll(/*force=*/true); }

 private:
  // Identifies a version of the files by inode, size and status change time.
  using Version = std::string;

  [[nodiscard]] Version version() const;
  void arm_timer();
  void poll(bool force);

  asio::io_context& io_;
  const std::vector<std::string> paths_;
  const Load load_;
  const Moment moment_;
  asio::steady_timer timer_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);  // for handlers that outlive this

  // Accessed only by the worker thread.
  Version loaded_version_ = version();
  Version polled_version_ = loaded_version_;

  asio::thread_pool worker_{1};  // declared last, so that it is joined first
};

}  // namespace kvcluster::net
