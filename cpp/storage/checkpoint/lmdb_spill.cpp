#include "storage/checkpoint/lmdb_spill.hpp"

#include <fcntl.h>
#include <lmdb.h>

#include <array>
#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <cstring>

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

int start_writeback(MDB_txn* transaction) {
  int file = -1;
  if (const int rc = ::mdb_env_get_fd(::mdb_txn_env(transaction), &file); rc != 0) return rc;
  if (::sync_file_range(file, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE) == 0)
    return 0;
  // Some sandboxes lack the call. A write error must count, because the kernel reports it only
  // once.
  return errno == ENOSYS || errno == EPERM ? 0 : errno;
}

// The API does not expose the list, so this function relies on the layout of that one release. The
// environment owns the MDB_txn, and clears the field when it reuses it for the next transaction.
void free_spill_list(MDB_txn* transaction) {
  int major = 0;
  int minor = 0;
  int patch = 0;
  ::mdb_version(&major, &minor, &patch);
  if (std::array{major, minor, patch} != std::array{0, 9, 24}) return;
  std::array<std::size_t*, 9> fields{};  // from mt_parent to mt_spill_pgs
  std::memcpy(static_cast<void*>(fields.data()), transaction, sizeof(fields));
  // The allocation begins with the capacity, one word before the list.
  if (fields.back() != nullptr) std::free(fields.back() - 1);
}

}  // namespace kvcluster::storage
