// Walks the pages of an LMDB 0.9 file before LMDB maps it: LMDB follows every pointer that it reads
// and has no checksums, so that one flipped bit can end the process or give a wrong answer.
//
// Every page that a commit reaches is read once, with every offset held against its
// bounds: its number, its kind, its nodes, the order of its keys against its parent's, the counts
// of each tree, and the checksum of every record. No page may belong to two owners, the list of
// free pages included: LMDB would write over what is in use.
//
// Format: lmdb's mdb.c, "Internal" (MDB_page, MDB_node, MDB_db, MDB_meta), for 64 bits.
// Thread-safety: none. Pure over Disk.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/result.hpp"
#include "storage/disk.hpp"

namespace kvcluster::storage {

struct PageCheck {
  std::uint64_t pages = 0;    // read
  std::uint64_t records = 0;  // of the state, and the meta record
  // Where in the file the number of a later commit stands, 8 bytes.
  std::optional<std::uint64_t> later_commit_at;
};

// `name`: of the file in `disk`; `commit`: the number of the one to be walked. O(the file's size).
// Errors: kCorruption, naming file and offset; kIo.
[[nodiscard]] Result<PageCheck> check_pages(Disk& disk, const std::string& name,
                                            std::uint64_t commit);

}  // namespace kvcluster::storage
