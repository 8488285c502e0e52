// Scans the WAL segments at startup. See docs/internals/format.md, "WAL", for how a torn tail is
// distinguished from corruption.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "raft/log_entry.hpp"
#include "storage/disk.hpp"
#include "storage/wal/log_terms.hpp"
#include "storage/wal/wal.hpp"

namespace kvcluster::storage {

inline constexpr const char* kWalDirectory = "wal";
[[nodiscard]] std::string segment_name(std::uint64_t sequence);
[[nodiscard]] std::string spare_name(std::uint64_t sequence);
// The temporary name of a segment that is being created.
inline constexpr const char* kTempSegmentName = "wal/spare-new";

struct ScannedSegment {
  std::uint64_t sequence = 0;
  Index max_index;
  std::uint64_t bytes = 0;
  raft::EntryId prev;
};

struct ScannedLog {
  std::vector<ScannedSegment> segments;  // live segments, oldest first
  std::vector<std::uint64_t> obsolete;   // superseded by a log reset, oldest first
  std::vector<std::string> spares;
  raft::HardState hard_state;
  raft::EntryId base;
  std::vector<raft::Entry> entries;
  LogTerms terms;

  // The remaining fields describe the newest segment.
  std::unique_ptr<File> file;
  std::uint64_t end = 0;  // offset after the last valid record
  std::uint64_t marked = 0;
  std::uint32_t chain = 0;
  bool sealed = false;
  std::uint64_t torn_bytes = 0;
  std::vector<std::uint64_t> stale_marks;  // offsets of marks after `end`, left by a torn write
};

// Returns true if the log does not exist or has never been appended to.
[[nodiscard]] Result<bool> is_pristine_log(Disk& disk);
// Removes a log's files. Requires: is_pristine_log().
[[nodiscard]] Status remove_log(Disk& disk);

struct ScanOptions {
  WalReader* reader = nullptr;  // receives the position of each entry
  // Only the last `retained_bytes` of the entries through `checkpointed` are returned.
  Index checkpointed{};
  std::uint64_t retained_bytes = 0;
  // On error, receives the entries before the corruption.
  std::vector<raft::Entry>* intact = nullptr;
};

// Reads and verifies the log without modifying it. Errors: see Wal::open().
[[nodiscard]] Result<ScannedLog> scan_log(Disk& disk, const WalIdentity& identity,
                                          const ScanOptions& options = {});

// Keeps only the last `retained_bytes` of the entries through `checkpointed`, and advances `base`.
// Call it after each segment, because a leader may have kept gigabytes of log for a follower.
void drop_checkpointed(Index checkpointed, std::uint64_t retained_bytes, raft::EntryId& base,
                       std::vector<raft::Entry>& entries);

// Returns the sequence numbers of all segments in ascending order.
[[nodiscard]] Result<std::vector<std::uint64_t>> list_segments(Disk& disk);
// Reads an entire segment file.
[[nodiscard]] Result<Bytes> read_segment_file(File& file);

}  // namespace kvcluster::storage
