// Marks the data directory of a single node that runs without persistence, and deletes its data.
//
// The mark is a copy of the identity file. It therefore does not apply to the files of another data
// directory that somebody copies over the marked one.
#pragma once

#include <string>

#include "base/result.hpp"
#include "storage/disk.hpp"

namespace kvcluster::storage {

inline constexpr const char* kTemporaryFile = "TEMPORARY";

// Returns false if the mark cannot be read.
[[nodiscard]] bool is_temporary(Disk& disk);
// Durably adds or removes the mark. Errors: kIo, kDiskFull.
[[nodiscard]] Status set_temporary(Disk& disk, bool temporary);
// Empties the directory if it has the mark. Errors: kBusy if a node is using it; kIo.
[[nodiscard]] Status delete_if_temporary(const std::string& path);

}  // namespace kvcluster::storage
