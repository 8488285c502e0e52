// Releases the memory of an LMDB write transaction without committing it.
//
// LMDB keeps modified pages in anonymous memory. When it has 2^17 of them, it "spills" some to
// their final places in the file. No commit refers to those places yet, so the transaction stays
// atomic. The threshold is a compile-time constant of the library, and too high for a small
// container.
#pragma once

struct MDB_txn;

namespace kvcluster::storage {

// Spills all modified pages except the roots and those under a cursor. Returns an LMDB error code.
// Requires: the environment has an unused database handle.
[[nodiscard]] int spill_dirty_pages(MDB_txn* transaction);

// Starts to write the spilled pages to the disk, after waiting for those of the previous call.
// Otherwise the commit would write all pages at once, and syncs of the WAL would queue behind them.
// Makes nothing durable. Returns an LMDB error code.
[[nodiscard]] int start_writeback(MDB_txn* transaction);

// Frees the list of spilled pages, which takes 1 MiB and which LMDB 0.9.24 leaks (ITS#9155). Does
// nothing with other versions.
// Requires: this write transaction has just ended, and the next one has not begun.
void free_spill_list(MDB_txn* transaction);

}  // namespace kvcluster::storage
