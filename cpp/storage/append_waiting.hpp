// What the log's writer does in one round, in the server's thread and in the simulator alike: it
// appends all that waits, and syncs once (group commit). The sync is its own.
#pragma once

#include <cstdint>
#include <deque>
#include <vector>

#include "base/result.hpp"
#include "raft/effects.hpp"
#include "storage/persist_order.hpp"
#include "storage/wal.hpp"

namespace kvcluster::storage {

struct Appended {
  std::vector<raft::PersistBatch> batches;  // not yet synced
  std::uint64_t compactions = 0;
  // No more writes should be begun. If any still wait, the first found no room: to be tried again.
  bool disk_full = false;

  [[nodiscard]] std::uint64_t jobs() const { return batches.size() + compactions; }
};

// Takes jobs from the front of `waiting` until one finds no room on the disk, and then what a
// compaction behind it may free. Errors: the log has ended.
[[nodiscard]] Result<Appended> append_waiting(Wal& wal, std::deque<WriterJob>& waiting);

}  // namespace kvcluster::storage
