#include "storage/checkpoint/lmdb_spill.hpp"

#include <lmdb.h>

#include <array>
#include <cstddef>

namespace kvcluster::storage {

// LMDB has no call for this, but it spills before a write until the whole write fits. This
// function therefore announces a huge array of items, whose first item is a duplicate. LMDB spills,
// rejects that item and reads no others. The temporary database is never committed.
//
// LMDB does not document the order of these steps. CheckpointMemoryTest fails if it changes.
int spill_dirty_pages(MDB_txn* transaction) {
  constexpr std::size_t kAnnouncedBytes = std::size_t{1} << 32U;  // 2^17 pages of the largest size
  MDB_dbi database = 0;
  int rc = ::mdb_dbi_open(transaction, "spill", MDB_CREATE | MDB_DUPSORT | MDB_DUPFIXED, &database);
  MDB_cursor* cursor = nullptr;
  if (rc == 0) rc = ::mdb_cursor_open(transaction, database, &cursor);
  if (rc != 0) return rc;

  std::array<char, 8> item{};
  MDB_val key{item.size(), item.data()};
  std::array<MDB_val, 2> items{key, MDB_val{kAnnouncedBytes / item.size(), nullptr}};
  rc = ::mdb_cursor_put(cursor, &key, items.data(), 0);
  if (rc == 0) rc = ::mdb_cursor_put(cursor, &key, items.data(), MDB_MULTIPLE | MDB_NODUPDATA);
  ::mdb_cursor_close(cursor);
  return rc == 0 || rc == MDB_KEYEXIST ? ::mdb_drop(transaction, database, /*del=*/1) : rc;
}

}  // namespace kvcluster::storage
