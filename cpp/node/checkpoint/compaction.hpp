// Compacts the checkpoint file. LMDB never shrinks a file, so the worker copies the live records to
// a new one, which releases the free and half-empty pages. No checkpoint may begin during the copy.
//
// A short copy delays writes no more than a checkpoint does. A long one could outlast their budget
// (checkpoint_policy.hpp). Unless the disk needs it, it starts only if it is expected to end before
// the next checkpoint, and it is cancelled when that checkpoint is due.
#pragma once

#include <cstdint>
#include <optional>

#include "node/checkpoint/disposal.hpp"
#include "node/checkpoint/job_context.hpp"
#include "node/job_progress.hpp"

namespace kvcluster::node {

class Compaction {
 public:
  // What the rest of the node is doing.
  struct Activity {
    bool is_idle = false;
    bool is_streaming = false;    // a snapshot or a backup is being read
    bool can_checkpoint = false;  // entries were applied after the newest checkpoint
    bool is_checkpoint_due = false;
  };

  // The data that is copied in about a second (docs/runbooks/sizing.md).
  static constexpr std::uint64_t kShortBytes = 64U << 20U;

  // Files below `min_file_bytes` are compacted only when disk space is short. A copy of more
  // than `short_bytes` is long.
  Compaction(const JobContext& node, Disposal& disposal, std::uint64_t min_file_bytes,
             std::uint64_t short_bytes = kShortBytes)
      : node_(node),
        disposal_(disposal),
        min_file_bytes_(min_file_bytes),
        short_bytes_(short_bytes),
        changed_bytes_(node.store.table().usage().file_bytes),
        quiet_since_(node.ports.machine.now()) {}

  [[nodiscard]] bool due(Instant now, const Activity& activity) const;
  // Requires: no checkpoint or compaction is in progress.
  [[nodiscard]] Status begin(Instant now);
  [[nodiscard]] Status on_advanced(Instant now, storage::SnapshotPosition position,
                                   bool is_checkpoint_due);
  [[nodiscard]] Status on_compacted(Instant now, FileCompacted compacted);
  [[nodiscard]] bool in_progress() const { return progress_.has_value(); }
  [[nodiscard]] const std::optional<JobProgress>& progress() const { return progress_; }
  [[nodiscard]] std::uint64_t min_file_bytes() const { return min_file_bytes_; }
  // Whether the disk will need a long compaction if the file grows a little more.
  [[nodiscard]] bool growth_would_stall_writes() const;

  // Requires: the checkpoint has not frozen the memtable yet.
  void before_checkpoint(Instant now, bool is_idle) {
    changed_bytes_ += node_.store.table().next_checkpoint_bytes();
    if (!is_idle) quiet_since_ = now;
  }
  void after_checkpoint() { checkpointed_while_full_ = node_.quota.disk_full(); }
  // Call it periodically.
  void check_disk() { checkpointed_while_full_ &= node_.quota.disk_full(); }

 private:
  [[nodiscard]] std::uint64_t live_bytes() const { return node_.store.table().usage().used_bytes; }
  [[nodiscard]] bool is_long() const { return live_bytes() > short_bytes_; }
  [[nodiscard]] Status submit(CompactFile::Step step);

  JobContext node_;
  Disposal& disposal_;
  std::uint64_t min_file_bytes_;
  std::uint64_t short_bytes_;
  std::uint64_t changed_bytes_;           // written by checkpoints since the last compaction
  bool checkpointed_while_full_ = false;  // the disk has been full since the last checkpoint
  Instant quiet_since_;   // the start of the last checkpoint, except those of an idle node
  Duration min_quiet_{};  // grows with each cancelled copy, so that futile attempts end
  bool may_cancel_ = false;
  std::optional<JobProgress> progress_;
  Instant started_at_{};
  Instant pause_until_{};
};

}  // namespace kvcluster::node
