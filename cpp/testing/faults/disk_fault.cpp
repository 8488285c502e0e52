// An LD_PRELOAD library that injects disk faults. It intercepts the libc calls that modify files.
// Calls on files under the target directory are subject to the faults in the control file (see
// disk_control.hpp). All other calls pass through.
//
// The server contains no fault injection code, so tests exercise the production binary.
//
// The library does not intercept calls internal to libc (stdio), writes through shared mappings, or
// open().

#include <dlfcn.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>

#include "testing/faults/fault_point.hpp"
#include "testing/faults/sync_order.hpp"

namespace kvcluster::faults {
namespace {

constexpr int kMaxIovecs = 1024;  // IOV_MAX of Linux

int fail_with_errno(int error) {
  errno = error;
  return -1;
}

// `write_bytes(n)` writes the first n bytes with a direct system call.
template <typename WriteBytes>
ssize_t intercept_write(int fd, std::int64_t offset, std::size_t size,
                        const WriteBytes& write_bytes) {
  if (!is_targeted(fd)) return write_bytes(size);
  const FaultPoint fault(write_kind(fd), fd);
  if (fault.error() != 0) return fail_with_errno(fault.error());
  if (fault.is_torn_write()) {
    write_bytes(size / 2);
    die();
  }
  const std::size_t requested = fault.is_short_write() && size > 1 ? size / 2 : size;
  const std::size_t allowed = reserve_for_write(fd, offset, requested);
  if (allowed == 0 && requested > 0) return fail_with_errno(ENOSPC);
  const ssize_t written = write_bytes(allowed);
  if (written > 0 && (write_kind(fd) & kSync) == 0) on_write(fd);
  fault.done();
  return written;
}

// An iovec array truncated to its first `size` bytes.
struct TruncatedIovecs {
  std::array<iovec, kMaxIovecs> items;
  int count = 0;
  TruncatedIovecs(const iovec* from, int from_count, std::size_t size) {
    while (count < std::min(from_count, kMaxIovecs) && size > 0) {
      items[static_cast<std::size_t>(count)] = from[count];
      items[static_cast<std::size_t>(count)].iov_len = std::min(from[count].iov_len, size);
      size -= items[static_cast<std::size_t>(count)].iov_len;
      ++count;
    }
  }
};

std::size_t total_bytes(const iovec* iov, int count) {
  std::size_t size = 0;
  for (int i = 0; i < count; ++i) size += iov[i].iov_len;
  return size;
}

template <typename Call>
int intercept(const FaultPoint& fault, const Call& call) {
  if (fault.error() != 0) return fail_with_errno(fault.error());
  const int result = call();
  fault.done();
  return result;
}

template <typename... Args>
int intercept_sync(long syscall_number, int fd, Args... args) {
  const auto sync = [&] { return static_cast<int>(::syscall(syscall_number, fd, args...)); };
  if (!is_targeted(fd)) return sync();
  return intercept(FaultPoint(sync_kind(fd), fd), [&] {
    const int result = sync();
    // sync_file_range() does not persist the whole file or its size, so it does not count as a
    // sync.
    if (result == 0 && syscall_number != SYS_sync_file_range) on_sync(fd);
    return result;
  });
}

int intercept_rename(int from_dir_fd, const char* from, int to_dir_fd, const char* to,
                     unsigned int flags) {
  const auto call = [&] {
    return static_cast<int>(::syscall(SYS_renameat2, from_dir_fd, from, to_dir_fd, to, flags));
  };
  if (!is_targeted(to_dir_fd, to)) return call();
  return intercept(FaultPoint(kRename, to), [&] {
    const std::uint64_t replaced = reclaimable_bytes(to_dir_fd, to);
    untrack(to_dir_fd, to);
    const int result = call();
    if (result == 0) {
      release_space(replaced);
      on_rename(to_dir_fd, to);
    }
    return result;
  });
}

int intercept_remove(int dir_fd, const char* path, int flags) {
  const auto call = [&] { return static_cast<int>(::syscall(SYS_unlinkat, dir_fd, path, flags)); };
  if (!is_targeted(dir_fd, path)) return call();
  return intercept(FaultPoint(kRemove, path), [&] {
    const std::uint64_t freed = reclaimable_bytes(dir_fd, path);
    untrack(dir_fd, path);
    const int result = call();
    if (result == 0) {
      release_space(freed);
      on_remove(dir_fd, path);
    }
    return result;
  });
}

template <typename Call>
int intercept_resize(int fd, std::int64_t new_size, const Call& call) {
  if (!is_targeted(fd)) return call();
  return intercept(FaultPoint(kResize, fd), [&] {
    return reserve_for_resize(fd, new_size) ? call() : fail_with_errno(ENOSPC);
  });
}

int intercept_allocate(int fd, int mode, off_t offset, off_t size) {
  const auto call = [&] {
    return static_cast<int>(::syscall(SYS_fallocate, fd, mode, offset, size));
  };
  struct stat info{};
  if (::fstat(fd, &info) != 0) return -1;
  return intercept_resize(fd, std::max(info.st_size, offset + size), call);
}

void limit_free_space(struct statvfs* stats) {
  const DiskControl& faults = *control();
  if (faults.space_limited.load() == 0 || stats->f_frsize == 0) return;
  const fsblkcnt_t blocks = faults.space_left.load() / stats->f_frsize;
  stats->f_bavail = std::min(stats->f_bavail, blocks);
  stats->f_bfree = std::min(stats->f_bfree, blocks);
}

template <typename Function>
Function next_symbol(const char* name) {
  return reinterpret_cast<Function>(::dlsym(RTLD_NEXT, name));
}

}  // namespace
}  // namespace kvcluster::faults

// Replacements for the libc functions. On 64-bit Linux each *64 variant is an alias.
namespace faults = kvcluster::faults;

#pragma GCC visibility push(default)
extern "C" {

ssize_t write(int fd, const void* bytes, size_t size) {
  return faults::intercept_write(fd, -1, size, [&](std::size_t count) -> ssize_t {
    return ::syscall(SYS_write, fd, bytes, count);
  });
}

ssize_t pwrite(int fd, const void* bytes, size_t size, off_t offset) {
  return faults::intercept_write(fd, offset, size, [&](std::size_t count) -> ssize_t {
    return ::syscall(SYS_pwrite64, fd, bytes, count, offset);
  });
}
ssize_t pwrite64(int, const void*, size_t, off_t) __attribute__((alias("pwrite")));

ssize_t writev(int fd, const iovec* iov, int count) {
  const std::size_t size = faults::total_bytes(iov, count);
  return faults::intercept_write(fd, -1, size, [&](std::size_t requested) -> ssize_t {
    const faults::TruncatedIovecs truncated(iov, count, requested);
    return ::syscall(SYS_writev, fd, truncated.items.data(), truncated.count);
  });
}

ssize_t pwritev2(int fd, const iovec* iov, int count, off_t offset, int flags) {
  const std::size_t size = faults::total_bytes(iov, count);
  return faults::intercept_write(fd, offset, size, [&](std::size_t requested) -> ssize_t {
    const faults::TruncatedIovecs truncated(iov, count, requested);
    return ::syscall(SYS_pwritev2, fd, truncated.items.data(), truncated.count, offset, 0, flags);
  });
}
ssize_t pwritev64v2(int, const iovec*, int, off_t, int) __attribute__((alias("pwritev2")));

ssize_t pwritev(int fd, const iovec* iov, int count, off_t offset) {
  return offset < 0 ? faults::fail_with_errno(EINVAL) : pwritev2(fd, iov, count, offset, 0);
}
ssize_t pwritev64(int, const iovec*, int, off_t) __attribute__((alias("pwritev")));

int fsync(int fd) { return faults::intercept_sync(SYS_fsync, fd); }

int fdatasync(int fd) { return faults::intercept_sync(SYS_fdatasync, fd); }

int sync_file_range(int fd, off64_t offset, off64_t size, unsigned int flags) {
  return faults::intercept_sync(SYS_sync_file_range, fd, offset, size, flags);
}

int rename(const char* from, const char* to) noexcept {
  return faults::intercept_rename(AT_FDCWD, from, AT_FDCWD, to, 0);
}

int renameat(int from_dir_fd, const char* from, int to_dir_fd, const char* to) noexcept {
  return faults::intercept_rename(from_dir_fd, from, to_dir_fd, to, 0);
}

int renameat2(int from_dir_fd, const char* from, int to_dir_fd, const char* to,
              unsigned int flags) noexcept {
  return faults::intercept_rename(from_dir_fd, from, to_dir_fd, to, flags);
}

int unlink(const char* path) noexcept { return faults::intercept_remove(AT_FDCWD, path, 0); }

int unlinkat(int dir_fd, const char* path, int flags) noexcept {
  return faults::intercept_remove(dir_fd, path, flags);
}

int ftruncate(int fd, off_t size) noexcept {
  return faults::intercept_resize(
      fd, size, [&] { return static_cast<int>(::syscall(SYS_ftruncate, fd, size)); });
}
int ftruncate64(int, off_t) noexcept __attribute__((alias("ftruncate")));

int fallocate(int fd, int mode, off_t offset, off_t size) {
  return faults::intercept_allocate(fd, mode, offset, size);
}
int fallocate64(int, int, off_t, off_t) __attribute__((alias("fallocate")));

int posix_fallocate(int fd, off_t offset, off_t size) {
  return faults::intercept_allocate(fd, 0, offset, size) == 0 ? 0 : errno;
}
int posix_fallocate64(int, off_t, off_t) __attribute__((alias("posix_fallocate")));

int statvfs(const char* path, struct statvfs* stats) noexcept {
  static const auto kReal = faults::next_symbol<int (*)(const char*, struct statvfs*)>("statvfs");
  const int result = kReal(path, stats);
  if (result == 0 && faults::is_targeted(AT_FDCWD, path)) faults::limit_free_space(stats);
  return result;
}

int statvfs64(const char* path, struct statvfs64* stats) noexcept {
  static_assert(sizeof(struct statvfs64) == sizeof(struct statvfs));
  return statvfs(path, reinterpret_cast<struct statvfs*>(stats));
}

int fstatvfs(int fd, struct statvfs* stats) noexcept {
  static const auto kReal = faults::next_symbol<int (*)(int, struct statvfs*)>("fstatvfs");
  const int result = kReal(fd, stats);
  if (result == 0 && faults::is_targeted(fd)) faults::limit_free_space(stats);
  return result;
}

int fstatvfs64(int fd, struct statvfs64* stats) noexcept {
  return fstatvfs(fd, reinterpret_cast<struct statvfs*>(stats));
}

}  // extern "C"
#pragma GCC visibility pop
