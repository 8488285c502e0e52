// Reads the entries of a corrupt log, for a node that cannot fetch them from a peer.
//
// Every mark holds the term, the vote and the last entry, and can be verified on its own. Reading
// therefore resumes at the first mark after the damage. Nothing is lost if that mark names the last
// entry that was read, or an entry that the checkpoint covers.
//
// All I/O goes through Disk. Not thread-safe.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/result.hpp"
#include "raft/log_entry.hpp"
#include "storage/disk.hpp"
#include "storage/wal/wal.hpp"

namespace kvcluster::storage {

struct DamagedLog {
  raft::EntryId base;                // the entry before `entries`; never after the checkpoint
  std::vector<raft::Entry> entries;  // consecutive, up to the first lost entry
  // The last entry that was written, unless the end of the log is unreadable.
  std::optional<raft::EntryId> end;
  raft::HardState hard_state;  // up to date if `end` is set
  // The newest readable configuration after the first lost entry.
  std::optional<raft::Entry> later_configuration;
  std::uint64_t newest_segment = 0;

  [[nodiscard]] raft::EntryId last() const { return entries.empty() ? base : entries.back().id(); }
  // Returns true if the checkpoint and `entries` together hold everything that was written.
  [[nodiscard]] bool completes(raft::EntryId checkpoint) const;
};

// Reads the log without modifying it. Of the entries through `checkpointed`, only the last
// `retained_bytes` are returned.
// Requires: scan_log() has not reported kWrongIdentity or kVersionMismatch. Errors: kIo.
[[nodiscard]] Result<DamagedLog> read_damaged_log(Disk& disk, Index checkpointed,
                                                  std::uint64_t retained_bytes = 0);

// Durably writes `log` as one new segment. The next Wal::open() deletes all older segments. A crash
// leaves either the old log or the new one.
// Requires: `log` completes the checkpoint, and no Wal is open. Errors: kIo, kDiskFull.
[[nodiscard]] Status rewrite_log(Disk& disk, const WalIdentity& identity, const DamagedLog& log);

// Returns the owner that the newest valid segment header names. Errors: kCorruption, kIo.
[[nodiscard]] Result<WalIdentity> read_log_owner(Disk& disk);

}  // namespace kvcluster::storage
