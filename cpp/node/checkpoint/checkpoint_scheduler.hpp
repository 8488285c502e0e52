// Shares the node's single checkpoint worker (checkpoint_worker.hpp) among six kinds of jobs:
//
//   Checkpointing               writes the memtable to the checkpoint file
//   Compaction                  copies that file to release its unused pages
//   Disposal                    frees replaced memtables and files
//   Scrubbing                   verifies the file
//   Preallocation               prepares spare WAL segments
//   SnapshotTransfers, Backups  stream a checkpoint between nodes or to a client
//
// Each class keeps the state of its own job. The scheduler decides which job goes first when they
// compete for the worker or for disk space, and it routes the worker's reports. Exports have
// their own threads, but compete for disk space too.
//
// All of these classes run on the event loop.
// Errors: kCorruption starts a repair. All others are fatal for the node.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "node/checkpoint/backups.hpp"
#include "node/checkpoint/checkpointing.hpp"
#include "node/checkpoint/compaction.hpp"
#include "node/checkpoint/disposal.hpp"
#include "node/checkpoint/dumps.hpp"
#include "node/checkpoint/exports.hpp"
#include "node/checkpoint/job_context.hpp"
#include "node/checkpoint/preallocation.hpp"
#include "node/checkpoint/saves.hpp"
#include "node/checkpoint/scrubbing.hpp"
#include "node/checkpoint/snapshot_transfers.hpp"

namespace kvcluster::node {

class CheckpointScheduler {
 public:
  struct Options {
    CheckpointPolicy::Options policy;
    std::uint64_t segment_bytes = 0;  // WAL segment size
    Duration idle{};                  // idle time before a spare segment is prepared
    std::uint64_t short_compaction_bytes = Compaction::kShortBytes;
    std::uint64_t min_compaction_bytes = 32U << 20U;  // see Compaction
    Duration scrub_interval{};                        // see Scrubbing
    std::uint64_t scrub_reads_per_second = UINT64_MAX;
    std::uint64_t scrub_step_bytes = 2U << 20U;  // per call of maintain()
    std::string dump_file{};                     // empty if the node writes no dumps
  };

  // `log_bytes` is the size of the recovered log after the newest checkpoint.
  CheckpointScheduler(const Options& options, const JobContext& node, std::uint64_t log_bytes);
  // The jobs refer to other members of this object.
  CheckpointScheduler(const CheckpointScheduler&) = delete;
  CheckpointScheduler& operator=(const CheckpointScheduler&) = delete;

  // Begins a checkpoint, or a compaction that must precede it. Call it in every event loop
  // iteration.
  [[nodiscard]] Status begin_if_due();
  // Begins the jobs that depend on time or on free disk space. Call it periodically.
  [[nodiscard]] Status maintain(Instant now);
  [[nodiscard]] Status handle_report(Instant now, CheckpointerReport report);
  // Requests a checkpoint regardless of the thresholds. Ignored while one is in progress.
  void request() { checkpointing_.request(); }
  // A stop has a time limit, so the remaining checkpoints and dumps run at full speed.
  void on_stopping() {
    is_stopping_ = true;
    exports_.stop_pacing();
  }

  // See replica::Options.
  [[nodiscard]] bool writes_must_wait() const { return policy().throttles(checkpointing_.load()); }
  [[nodiscard]] bool apply_must_wait() const { return policy().at_limit(checkpointing_.load()); }
  // Whether a checkpoint file is being written or deleted.
  [[nodiscard]] bool uses_disk() const { return policy().in_progress() || compacting(); }
  // Whether the worker's jobs may delay a sync of the WAL.
  [[nodiscard]] bool delays_syncs() const { return uses_disk() || disposal_.removes_segments(); }
  // Whether a second checkpoint file exists: the new copy, or the old file until it is deleted.
  [[nodiscard]] bool compacting() const {
    return compaction_.in_progress() || disposal_.is_deleting();
  }
  // The size of the replaced checkpoint files that backups and outgoing snapshots still read. This
  // space is reclaimable, because those readers are aborted when the quota needs it.
  [[nodiscard]] std::uint64_t held_bytes() const { return disposal_.held_bytes(); }

  [[nodiscard]] SnapshotTransfers& transfers() { return transfers_; }
  [[nodiscard]] Backups& backups() { return backups_; }
  [[nodiscard]] Saves& saves() { return dumps_ ? dumps_->saves() : saves_; }
  [[nodiscard]] Exports& exports() { return exports_; }
  [[nodiscard]] std::optional<Dumps>& dumps() { return dumps_; }
  [[nodiscard]] const CheckpointCounters& counters() const { return counters_; }
  // Returns the snapshots, backups and compaction in progress.
  [[nodiscard]] std::vector<JobProgress> jobs() const;

 private:
  [[nodiscard]] Status on_checkpoint_written(Instant now, CheckpointWritten& written);
  [[nodiscard]] Status adopt(const storage::InstalledSnapshot& snapshot);
  void process_exports();
  // Frees the files whose readers have finished, and aborts the readers if the disk is filling up.
  [[nodiscard]] Status release_held_files();
  [[nodiscard]] Status abort_readers(std::uint64_t old_bytes);
  // Transfers leadership if a slow or hung worker blocks writes. Raft cannot detect that, because a
  // throttled leader appends nothing.
  void transfer_leadership_if_stalled(Instant now);
  [[nodiscard]] bool checkpoint_due() const;
  [[nodiscard]] bool compaction_due(Instant now) const;
  // Whether a snapshot or a backup is being read.
  [[nodiscard]] bool is_streaming() const {
    return transfers_.is_sending() || backups_.any_active();
  }
  [[nodiscard]] bool has_readers() const { return is_streaming() || exports_.any_active(); }
  // Returns the time since the last WAL sync, backlog of committed entries, or snapshot chunk.
  [[nodiscard]] Duration idle_time(Instant now) const;
  [[nodiscard]] Backups::NodeProgress node_progress() const;
  [[nodiscard]] const CheckpointPolicy& policy() const { return checkpointing_.policy(); }

  JobContext node_;
  CheckpointCounters counters_;
  Checkpointing checkpointing_;
  Disposal disposal_;
  Compaction compaction_;
  Scrubbing scrubbing_;
  Preallocation preallocation_;
  SnapshotTransfers transfers_;
  Backups backups_;
  Saves saves_;
  Exports exports_{node_};
  std::optional<Dumps> dumps_;
  // Outgoing snapshots and backups have priority over the next checkpoint until this time. They get
  // as much of the worker's time as checkpoints do, so they finish under any write load.
  Instant yield_to_streams_until_ = Instant::min();
  Instant stall_for_streams_until_ = Instant::min();  // replaces that time while writes wait
  std::uint64_t file_bytes_before_checkpoint_ = 0;
  std::optional<Instant> stalled_since_;  // when writes began waiting for the current job
  std::uint64_t syncs_seen_ = 0;          // WAL sync count at the last call of maintain()
  Instant last_busy_at_;                  // see idle_time()
  bool is_stopping_ = false;
};

}  // namespace kvcluster::node
