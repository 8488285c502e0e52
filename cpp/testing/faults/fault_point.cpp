#include "testing/faults/fault_point.hpp"

#include <fcntl.h>
#include <fnmatch.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cerrno>
#include <charconv>
#include <climits>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <string_view>

namespace kvcluster::faults {
namespace {

constexpr std::uint64_t kHangPollUs = 2000;

// Initialized before main() and never destroyed, because static destructors may also do I/O.
struct Target {
  DiskControl* control = nullptr;
  char directory[PATH_MAX] = {};
  std::size_t directory_size = 0;
};
Target target;

[[gnu::constructor]] void read_environment() {
  const char* directory = std::getenv(kDirectoryVariable);
  const char* file = std::getenv(kControlVariable);
  if (directory == nullptr || file == nullptr) return;
  if (::realpath(directory, target.directory) == nullptr) return;
  const int fd = ::open(file, O_RDWR | O_CLOEXEC);
  if (fd < 0) return;
  void* mapped = ::mmap(nullptr, kControlBytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  ::close(fd);
  if (mapped == MAP_FAILED) return;
  auto* control = static_cast<DiskControl*>(mapped);
  if (control->version.load() != kControlVersion) return;
  target.directory_size = std::strlen(target.directory);
  target.control = control;
}

bool is_under_target(std::string_view path) {
  const std::string_view directory(target.directory, target.directory_size);
  return path.starts_with(directory) &&
         (path.size() == directory.size() || path[directory.size()] == '/');
}

// Returns an empty string if `fd` is not open.
std::array<char, PATH_MAX> path_of(int fd) {
  char link[sizeof("/proc/self/fd/") + 12] = "/proc/self/fd/";
  std::to_chars(link + std::strlen(link), std::end(link), fd);
  std::array<char, PATH_MAX> path{};
  const int saved_errno = errno;
  if (::readlink(link, path.data(), path.size() - 1) < 0) errno = saved_errno;
  return path;
}

void sleep_us(std::uint64_t microseconds) {
  timespec remaining{static_cast<time_t>(microseconds / 1'000'000),
                     static_cast<long>(microseconds % 1'000'000 * 1000)};
  while (::nanosleep(&remaining, &remaining) != 0 && errno == EINTR) {
  }
}

// Decrements error_left. Returns false if it is already zero.
bool consume_error(DiskControl& control) {
  std::uint64_t left = control.error_left.load();
  while (left > 0) {
    if (control.error_left.compare_exchange_weak(left, left - 1)) return true;
  }
  return false;
}

// Reserves up to `requested` bytes of free space and returns the amount reserved.
std::uint64_t reserve_bytes(DiskControl& control, std::uint64_t requested) {
  std::uint64_t left = control.space_left.load();
  std::uint64_t reserved = 0;
  do {
    reserved = std::min(left, requested);
  } while (!control.space_left.compare_exchange_weak(left, left - reserved));
  return reserved;
}

}  // namespace

DiskControl* control() { return target.control; }

bool is_targeted(int fd) {
  return target.control != nullptr && is_under_target(path_of(fd).data());
}

bool is_targeted(int dir_fd, const char* path) {
  if (target.control == nullptr || path == nullptr) return false;
  if (path[0] == '/') return is_under_target(path);
  if (dir_fd != AT_FDCWD) return is_targeted(dir_fd);
  char current[PATH_MAX];
  return ::getcwd(current, sizeof(current)) != nullptr && is_under_target(current);
}

std::uint64_t sync_kind(int fd) {
  struct stat info{};
  return ::fstat(fd, &info) == 0 && S_ISDIR(info.st_mode) ? kDirectorySync : kSync;
}

std::uint64_t write_kind(int fd) {
  const int flags = ::fcntl(fd, F_GETFL);
  return flags >= 0 && (flags & O_DSYNC) != 0 ? kWrite | kSync : kWrite;
}

void die() {
  for (;;) {
    ::syscall(SYS_kill, ::getpid(), SIGKILL);
    ::pause();
  }
}

FaultPoint::FaultPoint(std::uint64_t kinds, int fd) : FaultPoint(kinds, path_of(fd).data()) {}

FaultPoint::FaultPoint(std::uint64_t kinds, const char* path) {
  const auto matches = [&](const DiskControl::Word& mask, const char* pattern) {
    return (kinds & mask.load()) != 0 && ::fnmatch(pattern, ::basename(path), 0) == 0;
  };
  DiskControl& faults = *target.control;
  faults.operations.fetch_add(1);
  for (std::size_t i = 0; i < kOperationKinds; ++i) {
    if ((kinds >> i & 1U) != 0) faults.counts[i].fetch_add(1);
  }
  if (matches(faults.kill_mask, faults.kill_file) &&
      faults.kill_seen.fetch_add(1) + 1 == faults.kill_at.load()) {
    kill_when_ = faults.kill_when.load();
    // Only writes can be torn. Treat kTorn as kBefore for other operations.
    if (kill_when_ == kTorn && (kinds & kWrite) == 0) kill_when_ = kBefore;
    if (kill_when_ == kBefore) die();
  }
  std::uint64_t delay_us = 0;
  if ((kinds & kWrite) != 0) delay_us += faults.write_delay_us.load();
  if ((kinds & (kSync | kDirectorySync)) != 0) delay_us += faults.sync_delay_us.load();
  if (delay_us > 0) sleep_us(delay_us);
  while (matches(faults.hang_mask, faults.hang_file)) sleep_us(kHangPollUs);
  if (matches(faults.error_mask, faults.error_file)) {
    const std::uint64_t every = faults.error_every.load();
    if (every > 0 && (faults.error_seen.fetch_add(1) + 1) % every == 0 && consume_error(faults)) {
      faults.injected.fetch_add(1);
      short_write_ = faults.error_short.load() != 0;
      error_ = short_write_ ? 0 : static_cast<int>(faults.error_number.load());
    }
  }
}

void FaultPoint::done() const {
  if (kill_when_ == kAfter) die();
}

std::size_t reserve_for_write(int fd, std::int64_t offset, std::size_t size) {
  DiskControl& faults = *target.control;
  if (faults.space_limited.load() == 0) return size;
  struct stat info{};
  if (::fstat(fd, &info) != 0 || !S_ISREG(info.st_mode)) return size;
  if (offset < 0) offset = ::lseek(fd, 0, SEEK_CUR);
  const auto end = static_cast<std::uint64_t>(offset) + size;
  const auto file_size = static_cast<std::uint64_t>(info.st_size);
  if (end <= file_size) return size;
  const std::uint64_t growth = std::min<std::uint64_t>(end - file_size, size);
  const std::uint64_t reserved = reserve_bytes(faults, growth);
  if (reserved < growth) faults.injected.fetch_add(1);
  return size - static_cast<std::size_t>(growth - reserved);
}

bool reserve_for_resize(int fd, std::int64_t new_size) {
  DiskControl& faults = *target.control;
  struct stat info{};
  if (faults.space_limited.load() == 0 || ::fstat(fd, &info) != 0) return true;
  if (new_size <= info.st_size) {
    release_space(static_cast<std::uint64_t>(info.st_size - new_size));
    return true;
  }
  const auto growth = static_cast<std::uint64_t>(new_size - info.st_size);
  const std::uint64_t reserved = reserve_bytes(faults, growth);
  if (reserved == growth) return true;
  faults.space_left.fetch_add(reserved);
  faults.injected.fetch_add(1);
  return false;
}

std::uint64_t reclaimable_bytes(int dir_fd, const char* path) {
  struct stat info{};
  const int saved_errno = errno;
  const bool is_last_link = ::fstatat(dir_fd, path, &info, AT_SYMLINK_NOFOLLOW) == 0 &&
                            S_ISREG(info.st_mode) && info.st_nlink == 1;
  errno = saved_errno;
  return is_last_link ? static_cast<std::uint64_t>(info.st_size) : 0;
}

void release_space(std::uint64_t bytes) {
  if (target.control->space_limited.load() != 0) target.control->space_left.fetch_add(bytes);
}

}  // namespace kvcluster::faults
