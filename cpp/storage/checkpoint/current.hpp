// The file CURRENT names the active LMDB environment (checkpoint directory). See
// docs/internals/format.md.
#pragma once

#include <cstdint>

#include "base/result.hpp"
#include "storage/disk.hpp"

namespace kvcluster::storage {

inline constexpr const char* kCurrentFile = "CURRENT";

struct Current {
  std::uint64_t environment = 0;
  // A lower bound for the applied index of the checkpoint. It reveals that LMDB has fallen back to
  // an older commit because a meta page was corrupt or its write was lost.
  std::uint64_t min_index = 0;
};

// Errors: kNotFound, kCorruption, kIo.
[[nodiscard]] Result<Current> read_current(Disk& disk);
// Atomically and durably replaces the CURRENT file.
[[nodiscard]] Status write_current(Disk& disk, const Current& current);

}  // namespace kvcluster::storage
