// Tree implemented with LMDB's public API. A process must open a directory at most once at a time,
// and must not use it across fork().
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "storage/checkpoint/tree.hpp"
#include "storage/disk.hpp"

namespace kvcluster::storage {

// This record in kMetaSpace holds the 64-bit sum of all other records' checksums. It exposes a lost
// write, which leaves a stale page whose own checksums are valid. The record also holds a second
// sum, which covers only the records that FLUSHALL erases.
inline constexpr BytesView kChecksumSumKey = "sum";

// Checks that the loaded library has the layout of page_format.hpp. With another one, every
// checkpoint would look corrupt. Errors: kVersionMismatch.
[[nodiscard]] Status check_lmdb_version();

// Opens and verifies the LMDB database in `directory`, or creates an empty one. Implements
// Disk::open_tree(). Requires: the disk has a path.
[[nodiscard]] Result<std::unique_ptr<Tree>> open_lmdb_tree(Disk& disk, const std::string& directory,
                                                           OpenMode mode);

// Returns the kv::Space or kMetaSpace stored in the LMDB database `name`, or nullopt if unknown.
[[nodiscard]] std::optional<std::uint8_t> space_of_database(BytesView name);

}  // namespace kvcluster::storage
