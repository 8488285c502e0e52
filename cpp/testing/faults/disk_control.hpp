#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>

namespace kvcluster::faults {

// Kinds of disk operation. A write to a descriptor opened with O_DSYNC is both a write and a sync.
// The values are part of the control file format and must match
// python/kvcluster/testing/disk_faults.py.
enum Operation : std::uint64_t {
  kWrite = 1U << 0U,
  kSync = 1U << 1U,
  kDirectorySync = 1U << 2U,
  kRename = 1U << 3U,
  kRemove = 1U << 4U,
  kResize = 1U << 5U,
};
inline constexpr std::size_t kOperationKinds = 6;
inline constexpr std::size_t kPatternBytes = 256;

enum KillWhen : std::uint64_t {
  kBefore = 1,  // before the operation starts
  kTorn = 2,    // after half of a write
  kAfter = 3,   // after the operation completes, but before it returns
};

// Layout of the control file, which is mapped by both the test and the process under test.
// Numbers are 8-byte words in native byte order. Zero values inject no faults. Either side may
// write at any time, so the test arms a fault by writing its mask last.
struct DiskControl {
  using Word = std::atomic<std::uint64_t>;

  Word version;  // fault injection is disabled unless this equals kControlVersion

  // Latency added to each write and sync. Operations in hang_mask block until their bit is cleared.
  Word write_delay_us;
  Word sync_delay_us;
  Word hang_mask;

  // Every Nth operation in error_mask (N = error_every) fails with error_number, at most error_left
  // times. If error_short is set, a write instead succeeds as a short write of half its length.
  Word error_mask;
  Word error_every;
  Word error_left;
  Word error_number;
  Word error_short;
  Word error_seen;

  // While space_limited is set, files may grow by space_left bytes. Deleting files frees space.
  Word space_limited;
  Word space_left;

  // The process is killed with SIGKILL at operation number kill_at, starting from 1. kill_seen
  // counts the operations in kill_mask.
  Word kill_mask;
  Word kill_at;
  Word kill_when;
  Word kill_seen;

  // Statistics. `counts` is indexed by the bit position of the Operation.
  Word counts[kOperationKinds];
  Word operations;
  Word injected;  // number of injected errors, short writes and ENOSPC failures

  // Null-terminated fnmatch() patterns. Each restricts a fault to the files whose base name
  // matches. A rename is matched by its new name. A pattern changes only while its mask is zero.
  char hang_file[kPatternBytes];
  char error_file[kPatternBytes];
  char kill_file[kPatternBytes];
};

inline constexpr std::uint64_t kControlVersion = 2;
inline constexpr std::size_t kControlBytes = 4096;
static_assert(DiskControl::Word::is_always_lock_free && sizeof(DiskControl) <= kControlBytes);

// Environment variables with the target directory and the control file. Fault injection is disabled
// unless both are set.
inline constexpr const char* kDirectoryVariable = "KVCLUSTER_DISK_FAULT_DIRECTORY";
inline constexpr const char* kControlVariable = "KVCLUSTER_DISK_FAULT_CONTROL";
// Appended to the control file's path to name the report file of sync_order.hpp.
inline constexpr char kOrderSuffix[] = ".order";

}  // namespace kvcluster::faults
