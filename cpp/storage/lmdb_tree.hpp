// LMDB's trees: RAII over lmdb.h, with its rules kept: one open per process, never over fork, no
// view out of its transaction, the map resized only while no transaction is open.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "storage/disk.hpp"
#include "storage/tree.hpp"

namespace kvcluster::storage {

// See make_tree() and open_tree(). Requires: the disk has a path.
[[nodiscard]] Result<std::unique_ptr<Tree>> make_lmdb_tree(Disk& disk, const std::string& directory,
                                                           std::uint64_t map_bytes);
[[nodiscard]] Result<std::unique_ptr<Tree>> open_lmdb_tree(Disk& disk, const std::string& directory,
                                                           std::uint64_t commit,
                                                           std::uint64_t map_bytes);

// Of the LMDB database with this name: a kv::Space, or kMetaSpace; nullopt: it is not ours.
[[nodiscard]] std::optional<std::uint8_t> space_of_database(BytesView name);

}  // namespace kvcluster::storage
