// The read side of lmdb_tree.hpp, and what the write side shares with it.
#pragma once

#include <lmdb.h>

#include <array>
#include <memory>

#include "kv/table/table.hpp"
#include "storage/checkpoint/mapped_file.hpp"
#include "storage/checkpoint/page_format.hpp"
#include "storage/checkpoint/record_checksum.hpp"
#include "storage/checkpoint/tree.hpp"

namespace kvcluster::storage {

template <typename T>
using PerDatabase = std::array<T, kv::kSpaceCount + 1>;
using Databases = PerDatabase<MDB_dbi>;

constexpr std::size_t database_index(std::uint8_t space) {
  return space == kMetaSpace ? kv::kSpaceCount : space;
}

inline MDB_val to_val(BytesView bytes) {
  // LMDB does not modify input keys and values, so the cast is safe.
  return {bytes.size(), const_cast<char*>(bytes.data())};
}

inline BytesView to_view(const MDB_val& val) {
  return {static_cast<const char*>(val.mv_data), val.mv_size};
}

// LMDB reports some damage, such as a zeroed leaf under a cursor, by a failed assertion. It would
// abort the process if this function returned.
[[noreturn]] void on_lmdb_assertion(MDB_env* handle, const char* message);

// Leaves the cursor at the first of the records that it returns.
[[nodiscard]] TreeSearch search_tree(MDB_cursor* cursor, BytesView key);

// Returns the map of a read transaction, or an empty range if the file's layout is unknown.
// Requires: there has been no commit since the transaction began.
[[nodiscard]] BytesView find_lmdb_map(MDB_txn* transaction, MDB_dbi main_database, int descriptor);

using LmdbTransaction = std::unique_ptr<MDB_txn, void (*)(MDB_txn*)>;
[[nodiscard]] std::unique_ptr<TreeView> make_lmdb_view(LmdbTransaction transaction,
                                                       const Databases& databases,
                                                       const PerDatabase<lmdb::Database>& roots,
                                                       MappedFile& file);

}  // namespace kvcluster::storage
