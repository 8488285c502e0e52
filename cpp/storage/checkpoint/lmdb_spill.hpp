// Releases the memory of an LMDB write transaction without committing it.
//
// LMDB keeps modified pages in anonymous memory. When it has 2^17 of them, it "spills" some to
// their final places in the file. No commit refers to those places yet, so the transaction stays
// atomic. The threshold is a compile-time constant of the library, and too high for a small
// container.
#pragma once

#include <bit>
#include <cstdint>
#include <utility>

struct MDB_txn;

namespace kvcluster::storage {

// Spills all modified pages except the roots and those under a cursor. Returns an LMDB error code.
// Requires: the environment has an unused database handle.
[[nodiscard]] int spill_dirty_pages(MDB_txn* transaction);

// Starts to write the spilled pages to the disk, after waiting for those of the previous call.
// Otherwise the commit would write all pages at once, and syncs of the WAL would queue behind them.
// Makes nothing durable. Returns an LMDB error code.
[[nodiscard]] int start_writeback(MDB_txn* transaction);

// Estimates the size of the pages that were modified since the last writeback. A page for each
// change would be far too high for small neighboring keys, and every spill costs CPU time.
class WritebackPortion {
 public:
  void add_bytes(std::uint64_t bytes) { bytes_ += bytes; }
  // Counts a page, unless `record` is on the same page of memory as the previous one.
  void add_change_near(const void* record, std::uint64_t page_bytes) {
    const std::uintptr_t page = std::bit_cast<std::uintptr_t>(record) / page_bytes;
    if (std::exchange(page_, page) != page) bytes_ += page_bytes;
  }
  [[nodiscard]] bool is_full() const { return bytes_ >= kMaxBytes; }

 private:
  static constexpr std::uint64_t kMaxBytes = 4U << 20U;  // an SSD writes this in about 10 ms

  std::uint64_t bytes_ = 0;
  std::uintptr_t page_ = 0;
};

// Frees the list of spilled pages, which takes 1 MiB and which LMDB 0.9.24 leaks (ITS#9155). Does
// nothing with other versions.
// Requires: this write transaction has just ended, and the next one has not begun.
void free_spill_list(MDB_txn* transaction);

}  // namespace kvcluster::storage
