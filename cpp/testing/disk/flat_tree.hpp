// A Tree for simulated disks, which LMDB cannot map. Each commit rewrites all records, so it suits
// a few hundred of them. All I/O goes through the Disk and is subject to its faults.
//
// As in LMDB, a commit writes its records into free space, syncs them, and then writes and syncs
// one of two alternating headers. The valid header with the higher commit number is current.
//
// A header holds the commit number, the offset and length of each extent of records, and a CRC. A
// record holds its kv::Space, the key and value sizes, the key and the value.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/random.hpp"
#include "base/result.hpp"
#include "storage/checkpoint/tree.hpp"
#include "storage/disk.hpp"
#include "testing/disk/memory_disk.hpp"

namespace kvcluster::storage {

// Answers TreeView::request() and TreeCursor::request_next() at random.
struct RandomResidency {
  [[nodiscard]] bool is_resident() {
    return cold_interval == 0 || !random.chance(1, cold_interval);
  }

  std::uint64_t cold_interval;
  Random random;
};

// Opens or creates the tree in `directory`. Implements Disk::open_tree() for simulated disks.
[[nodiscard]] Result<std::unique_ptr<Tree>> open_flat_tree(Disk& disk, const std::string& directory,
                                                           OpenMode mode,
                                                           const RandomResidency& residency);

// Flips one bit, selected by `bit_position`, in the records of the current checkpoint. Returns
// false if there are no records. The corruption is detected at the next startup, or when the record
// is read through a read view (snapshot of the tree) opened after this call.
[[nodiscard]] bool corrupt_checkpoint(MemoryDisk& disk, std::uint64_t bit_position);

}  // namespace kvcluster::storage
