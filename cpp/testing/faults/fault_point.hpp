#pragma once

#include <cstddef>
#include <cstdint>

#include "testing/faults/disk_control.hpp"

// Applies the armed faults to the disk operations that the LD_PRELOAD library (disk_fault.cpp)
// intercepts. A test arms faults through a shared control file (disk_control.hpp). Thread-safe.
namespace kvcluster::faults {

// Returns true if `fd` refers to a file or directory under the target directory. Queries the kernel
// on every call, because a cache would miss descriptors closed inside libc.
bool is_targeted(int fd);

// Returns true if `path`, resolved against `dir_fd` as in openat(), is under the target directory.
bool is_targeted(int dir_fd, const char* path);

// Classifies a sync. Returns kDirectorySync if `fd` is a directory, and kSync otherwise.
std::uint64_t sync_kind(int fd);
// Classifies a write. Returns kWrite, plus kSync if `fd` was opened with O_DSYNC.
std::uint64_t write_kind(int fd);

class FaultPoint {
 public:
  // Counts an operation. Depending on the armed faults, may sleep, block or kill the process.
  FaultPoint(std::uint64_t kinds, const char* path);
  FaultPoint(std::uint64_t kinds, int fd);

  // Returns the errno that the operation must fail with, or 0.
  [[nodiscard]] int error() const { return error_; }
  // Returns true if the write must succeed with only half of its bytes written.
  [[nodiscard]] bool is_short_write() const { return short_write_; }
  // Returns true if the process must be killed halfway through the write.
  [[nodiscard]] bool is_torn_write() const { return kill_when_ == kTorn; }

  // Must be called after the operation completes.
  void done() const;

 private:
  // A KillWhen value, or 0 if this operation does not kill the process.
  std::uint64_t kill_when_ = 0;
  int error_ = 0;
  bool short_write_ = false;
};

[[noreturn]] void die();

// Reserves space for writing `size` bytes at `offset`, or at the file position if `offset` is
// negative. Returns the number of bytes that fit, which is 0 for an append to a full disk.
std::size_t reserve_for_write(int fd, std::int64_t offset, std::size_t size);

// Reserves or releases space for resizing the file. Returns false if there is not enough space.
bool reserve_for_resize(int fd, std::int64_t new_size);

// Returns the space that unlinking the file would free, which is 0 if it has other hard links.
std::uint64_t reclaimable_bytes(int dir_fd, const char* path);
void release_space(std::uint64_t bytes);

// Returns the mapped control file, or null if fault injection is disabled in this process.
DiskControl* control();

}  // namespace kvcluster::faults
