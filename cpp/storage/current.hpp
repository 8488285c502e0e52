// The file CURRENT names the checkpoint that counts: its environment, and the last of its commits
// that is durable. docs/format.md.
#pragma once

#include <cstdint>

#include "base/result.hpp"
#include "storage/disk.hpp"

namespace kvcluster::storage {

inline constexpr const char* kCurrentFile = "CURRENT";

struct Current {
  std::uint64_t environment = 0;
  std::uint64_t commit = 0;
};

// Errors: kNotFound, kCorruption, kIo.
[[nodiscard]] Result<Current> read_current(Disk& disk);
// Takes the room that write_current() needs, so that a checkpoint does not use it up; and up to
// `more`, or all there is, until the next call of either. Errors: kDiskFull, kIo.
[[nodiscard]] Status reserve_current(Disk& disk, std::uint64_t more = 0);
// What that has taken for `more`; 0: nothing, or there was no room for the file. Errors: kIo.
[[nodiscard]] Result<std::uint64_t> reserved_beyond_current(Disk& disk);
// In one step and durable on return; see replace_file().
[[nodiscard]] Status write_current(Disk& disk, const Current& current);

}  // namespace kvcluster::storage
