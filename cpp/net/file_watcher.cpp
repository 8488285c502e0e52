#include "net/file_watcher.hpp"

#include <fmt/format.h>
#include <sys/stat.h>

#include <asio/post.hpp>
#include <chrono>
#include <utility>

namespace kvcluster::net {
namespace {

constexpr auto kFilePollInterval = std::chrono::seconds(2);

}  // namespace

FileWatcher::FileWatcher(asio::io_context& io, std::vector<std::string> paths, Load load,
                         Moment moment)
    : io_(io), paths_(std::move(paths)), load_(std::move(load)), moment_(moment), timer_(io) {
  arm_timer();
}

// Unlike the modification time, the status change time also reflects a corrected owner or mode.
FileWatcher::Version FileWatcher::version() const {
  Version result;
  for (const std::string& path : paths_) {
    struct stat info{};
    if (::stat(path.c_str(), &info) != 0) info = {};
    result += fmt::format("{} {} {}.{};", info.st_ino, info.st_size, info.st_ctim.tv_sec,
                          info.st_ctim.tv_nsec);
  }
  return result;
}

void FileWatcher::arm_timer() {
  timer_.expires_after(kFilePollInterval);
  timer_.async_wait([this, weak_alive = std::weak_ptr(alive_)](const std::error_code& error) {
    if (error || weak_alive.expired()) return;
    poll(/*force=*/false);
    arm_timer();
  });
}

void FileWatcher::poll(bool force) {
  asio::post(worker_, [this, force, weak_alive = std::weak_ptr(alive_)] {
    const Version before = std::exchange(polled_version_, version());
    const bool waits = moment_ == Moment::kWhenStable && polled_version_ != before;
    if (!force && (polled_version_ == loaded_version_ || waits)) return;
    loaded_version_ = polled_version_;
    asio::post(io_, [weak_alive, install = load_()] {
      if (!weak_alive.expired()) install();
    });
  });
}

}  // namespace kvcluster::net
