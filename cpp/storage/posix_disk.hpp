// Disk implemented with POSIX system calls. Files have mode 0600 and directories 0700.
#pragma once

#include <memory>
#include <string>

#include "storage/disk.hpp"

namespace kvcluster::storage {

// Converts an errno value to an Error with the message "<what>: <reason>". ENOSPC and EDQUOT map to
// kDiskFull, ENOENT to kNotFound, and all others to kIo.
[[nodiscard]] Error system_error(const std::string& what, int error_number);

// Waits for the pages that the previous call started, and starts to write the modified pages before
// offset `end` (0: all). Makes nothing durable. Returns an errno value.
[[nodiscard]] int start_writeback(int descriptor, std::uint64_t end = 0);

// Opens a Disk rooted at the existing directory `path`. Errors: kNotFound, kIo.
[[nodiscard]] Result<std::unique_ptr<Disk>> open_posix_disk(const std::string& path);

}  // namespace kvcluster::storage
