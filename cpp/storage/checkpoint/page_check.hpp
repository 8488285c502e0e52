// Verifies an LMDB file before LMDB maps it. LMDB has no checksums and follows every pointer that
// it reads, so one flipped bit could crash the process or return a wrong value.
//
// The check reads each page of the newest commit once. It verifies page headers, node bounds, key
// order, tree statistics, record checksums and their sum. No page may have two owners, including
// the free list, because LMDB would then overwrite live data.
//
// Key order is not file order, and disks limit the requests per second. The check therefore reads
// the branch pages first, and then the leaves and the large values in file order, with large
// requests.
//
// The check relies on LMDB's file layout (page_format.hpp). It never writes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "base/result.hpp"
#include "storage/disk.hpp"

namespace kvcluster::storage {

struct PageCheck {
  // True if the check was skipped because the header has an unknown magic number or data version.
  // If the cause is corruption, LMDB will reject the file.
  bool skipped = false;
  std::uint64_t pages = 0;
  std::uint64_t records = 0;         // including the meta record
  std::uint32_t roots_checksum = 0;  // of the pages that CheckScope::kRoots covers
};

enum class CheckScope : std::uint8_t {
  kRoots,  // the meta pages, the list of databases and the free list
  kAll,
};

// Enough to read about 5 GB of leaves in one pass. Further passes read other pages, but each
// request then covers fewer of them.
inline constexpr std::size_t kPageQueueBytes = 64U << 20U;

// Takes time linear in the size of the file `name`. Needs one bit of memory per page, and up to
// `queue_bytes` each for the locations of unread leaves and of unread large values.
// Errors: kCorruption, with file and offset; kIo.
[[nodiscard]] Result<PageCheck> check_pages(Disk& disk, const std::string& name,
                                            CheckScope scope = CheckScope::kAll,
                                            std::size_t queue_bytes = kPageQueueBytes);

}  // namespace kvcluster::storage
