// Trees for a disk that no system can map, such as a simulated one. Each commit writes all records
// anew, in order: meant for some hundred of them.
//
// They keep what the rest of the storage layer counts on in LMDB's: a commit takes no place of the
// one before it, so that this one outlives a crash; a later commit of which a part is missing does
// it no harm; what is free in the file is used before it grows, in however many places; damaged
// records are noticed; a file has a bound that can be raised. All goes through the disk, with its
// crashes, its failures and its capacity.
//
// The file: two heads, of which an even commit takes the first, then the records of the last two
// commits wherever there is room. A head is commit, begin and length of each piece of its records
// and a CRC of these, at the beginning of a sector. A record is its space, the sizes of key and
// value, key and value.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "base/result.hpp"
#include "storage/disk.hpp"
#include "storage/memory_disk.hpp"
#include "storage/tree.hpp"

namespace kvcluster::storage {

// See make_tree() and open_tree().
[[nodiscard]] Result<std::unique_ptr<Tree>> make_flat_tree(Disk& disk, const std::string& directory,
                                                           std::uint64_t map_bytes);
[[nodiscard]] Result<std::unique_ptr<Tree>> open_flat_tree(Disk& disk, const std::string& directory,
                                                           std::uint64_t commit,
                                                           std::uint64_t map_bytes);

// Flips a bit of a record in the checkpoint that counts; which one, `where` says. False: there is
// no record. The next start notices it, and so does who reads it through a view that begins later.
[[nodiscard]] bool damage_checkpoint(MemoryDisk& disk, std::uint64_t where);

}  // namespace kvcluster::storage
