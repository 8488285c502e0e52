#include "storage/checkpoint/lmdb_spill.hpp"

#include <lmdb.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdlib>
#include <cstring>

#include "storage/disk.hpp"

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

std::vector<std::uint64_t> WritebackPortion::slice_ends(
    absl::FunctionRef<BytesView(const Sample&)> find, BytesView file) const {
  std::vector<std::uint64_t> ends;
  for (const Sample& sample : samples_) {
    const BytesView record = find(sample);
    const std::uint64_t start =
        std::bit_cast<std::uintptr_t>(record.data()) - std::bit_cast<std::uintptr_t>(file.data());
    if (start >= file.size()) continue;  // its page was not spilled
    for (auto at = start / kWritebackBytes; at <= (start + record.size()) / kWritebackBytes; ++at)
      ends.push_back((at + 1) * kWritebackBytes);
  }
  std::ranges::sort(ends);
  ends.erase(std::ranges::unique(ends).begin(), ends.end());
  return ends;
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
