// The disk budget: decides how far the data may grow on this disk, and when to reclaim space. The
// leader enforces the result (replica/writes/data_quota.hpp).
//
// Deleting needs disk space too. A checkpoint copies every page that it changes, and a compaction
// copies all live pages. The quota stops growth while both still fit, so a node can always recover
// from being filled by its clients. Nothing is reserved on disk: if another program takes the
// space, a write fails with ENOSPC and the node stops.
//
// This class does no I/O. Not thread-safe.
#pragma once

#include <cstdint>

#include "replica/disk_space.hpp"

namespace kvcluster::node {

class Quota {
 public:
  struct Options {
    // Kept free for the log, in addition to checkpoint and compaction space.
    std::uint64_t min_free_bytes = 0;
  };
  struct Usage {
    std::uint64_t free_bytes = 0;  // on the file system
    std::uint64_t nodes = 1;       // members that share the file system and grow at the same rate
    std::uint64_t file_bytes = 0;  // size of the checkpoint file
    std::uint64_t live_bytes = 0;  // pages in use in that file
    std::uint64_t memtable_bytes = 0;    // changes that are not in the file yet
    std::uint64_t checkpoint_bytes = 0;  // estimate of the pages that these changes will write
    std::uint64_t logged_bytes = 0;      // appended to the log since startup
    bool compacting = false;             // a second copy of the file exists temporarily
    std::uint64_t data_bytes = 0;        // kv::DataSizes::total()
  };

  // Budget for the old versions of changed pages. LMDB reuses them after two transactions, so a
  // checkpoint on a nearly full disk may replace at most half of this.
  static constexpr std::uint64_t kMaxReplacedBytes = 1U << 30U;

  explicit Quota(const Options& options) : options_(options) {}

  void update(const Usage& usage);
  // Returns true if the writes since the last update() require the usage to be measured
  // again. The threshold shrinks as the usage approaches a limit.
  [[nodiscard]] bool is_stale(std::uint64_t logged_bytes, std::uint64_t memtable_bytes) const;

  // Whether the data has reached the limit for this disk.
  [[nodiscard]] bool disk_full() const { return disk_full_; }
  // Whether the disk is full or nearly full. If so, the node should not keep optional files.
  [[nodiscard]] bool disk_low() const;
  [[nodiscard]] replica::DiskSpace disk_space() const;

  // Whether to checkpoint early. That releases the `log_bytes` written since the last checkpoint,
  // and replaces the estimates by real sizes.
  [[nodiscard]] bool needs_checkpoint(std::uint64_t log_bytes) const;
  // Whether writes should wait for the next checkpoint. Its `pending_bytes` of log and pages would
  // otherwise use up the headroom, and the disk would count as full although the data fits.
  [[nodiscard]] bool needs_throttling(std::uint64_t pending_bytes) const;
  // Whether to compact now, because the copy might not fit after another checkpoint.
  // `growth` asks for the answer after the file has gained that many unused bytes.
  [[nodiscard]] bool needs_compaction(std::uint64_t growth = 0) const;
  [[nodiscard]] bool compaction_fits() const;

  [[nodiscard]] std::uint64_t free_bytes() const { return usage_.free_bytes; }
  // The disk counts as full below this much free space.
  [[nodiscard]] std::uint64_t required_bytes() const { return required_bytes_; }
  // This node's share of the free space above required_bytes().
  [[nodiscard]] std::uint64_t headroom_bytes() const;

 private:
  Options options_;
  Usage usage_;
  std::uint64_t available_bytes_ = 0;  // free on the file system or reusable in the file
  std::uint64_t reserve_bytes_ = 0;    // free space that even the margin above the limit must leave
  std::uint64_t required_bytes_ = 0;
  bool disk_full_ = false;
};

}  // namespace kvcluster::node
