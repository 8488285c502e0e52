// The file `closed` in a checkpoint's directory identifies the data file that a node closed at a
// clean stop. The next start skips the check of the records if the data file is still that one. See
// docs/internals/format.md, "Checkpoint".
//
// Both functions require a disk that has a path.
#pragma once

#include <string>

#include "base/result.hpp"
#include "storage/disk.hpp"

namespace kvcluster::storage {

// The marker is not synced, because losing it only causes a full check.
// Errors: kCorruption, kDiskFull, kIo.
[[nodiscard]] Status write_closed_marker(Disk& disk, const std::string& directory);

// Durably removes the marker, so that a crash is followed by a full check. Returns true if the
// marker existed and matched the data file. Errors: kIo.
[[nodiscard]] Result<bool> take_closed_marker(Disk& disk, const std::string& directory);

}  // namespace kvcluster::storage
