// Schedules the checkpoint worker's jobs and handles its reports. The jobs write checkpoints,
// compact the checkpoint file, verify it in the background (the scrub), and preallocate spare WAL
// segments.
//
// Errors: kCorruption starts a repair. All others are fatal for the node.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "base/result.hpp"
#include "base/time.hpp"
#include "kv/machine/state_machine.hpp"
#include "node/checkpoint/backups.hpp"
#include "node/checkpoint/checkpoint_policy.hpp"
#include "node/checkpoint/checkpoint_worker.hpp"
#include "node/checkpoint/saves.hpp"
#include "node/checkpoint/snapshot_transfers.hpp"
#include "node/log_writer.hpp"
#include "node/ports.hpp"
#include "node/quota.hpp"
#include "replica/change_ring.hpp"
#include "replica/replica.hpp"
#include "storage/store.hpp"

namespace kvcluster::node {

struct CheckpointCounters {
  Index checkpoint_index;
  std::uint64_t checkpoints = 0;
  std::uint64_t write_stalls = 0;  // times that writes had to wait for a checkpoint
  std::uint64_t snapshots_sent = 0;
  std::uint64_t snapshots_installed = 0;
  std::uint64_t scrubs = 0;  // completed passes
  std::uint64_t scrubbed_bytes = 0;
};

class Checkpoints {
 public:
  struct Options {
    CheckpointPolicy::Options policy;
    std::uint64_t segment_bytes = 0;  // WAL segment size
    Duration idle{};                  // idle time before a spare segment is prepared
    // Files below this size are compacted only when the disk is nearly full.
    std::uint64_t min_compaction_bytes = 32U << 20U;
    Duration scrub_interval{};                   // between passes; zero disables the scrub
    std::uint64_t scrub_step_bytes = 2U << 20U;  // per call of maintain()
  };
  struct Dependencies {
    const Ports& ports;
    storage::Store& store;
    LogWriter& log;
    kv::StateMachine& state;
    replica::Replica& replica;
    replica::ChangeRing& changes;
    const Quota& quota;
  };

  // The objects in `deps` must outlive this object. `log_bytes` is the size of the recovered log
  // after the newest checkpoint.
  Checkpoints(const Options& options, const Dependencies& deps, std::uint64_t log_bytes);

  [[nodiscard]] Status begin_if_due();
  // See replica::Options.
  [[nodiscard]] bool writes_must_wait() const { return policy_.throttles(load()); }
  [[nodiscard]] bool apply_must_wait() const { return policy_.at_limit(load()); }
  // Requests a checkpoint regardless of the thresholds. Ignored while one is in progress.
  void request();
  [[nodiscard]] Status handle_report(Instant now, CheckpointerReport report);

  // Periodic work: reclaims disk space and prepares spare segments.
  [[nodiscard]] Status maintain(Instant now);

  // Whether a checkpoint file is being written or deleted.
  [[nodiscard]] bool uses_disk() const { return in_progress_ || compacting(); }
  // Whether a second checkpoint file exists: the new copy, or the old file until it is deleted.
  [[nodiscard]] bool compacting() const { return copying_ || disposed_bytes_ > 0; }
  // The size of the replaced checkpoint files that backups and outgoing snapshots still read. This
  // space is reclaimable, because those readers are aborted when the quota needs it.
  [[nodiscard]] std::uint64_t held_bytes() const;

  [[nodiscard]] SnapshotTransfers& transfers() { return transfers_; }
  [[nodiscard]] Backups& backups() { return backups_; }
  [[nodiscard]] Saves& saves() { return saves_; }
  [[nodiscard]] const Saves& saves() const { return saves_; }
  [[nodiscard]] const CheckpointCounters& counters() const { return counters_; }

 private:
  [[nodiscard]] Status on_report(Instant now, CheckpointWritten written);
  [[nodiscard]] Status on_report(Instant now, Disposed disposed);
  [[nodiscard]] Status on_report(Instant now, SparePreallocated result);
  [[nodiscard]] Status on_report(Instant now, FileCompacted compacted);
  [[nodiscard]] Status on_report(Instant now, Scrubbed scrubbed);
  [[nodiscard]] Status on_report(Instant now, SnapshotChunkRead read);
  [[nodiscard]] Status on_report(Instant now, const SnapshotReadFailed& failed);
  [[nodiscard]] Status on_report(Instant now, const SnapshotChunkStored& stored);
  [[nodiscard]] Status on_report(Instant now, BackupChunkRead chunk);
  [[nodiscard]] Status submit_if_log_durable();
  // Preallocates a spare segment once the log has become idle after a period of load.
  [[nodiscard]] Status preallocate_if_idle(Instant now);
  [[nodiscard]] Status scrub_if_due(Instant now);
  [[nodiscard]] Status dispose(Result<storage::OldLayers> layers);
  // Frees the files whose readers have finished, and aborts the readers if the disk is filling up.
  [[nodiscard]] Status release_held_files();
  // Compaction copies the live records to a new file, which releases free and half-empty pages.
  [[nodiscard]] bool compaction_due(Instant now) const;
  [[nodiscard]] Status begin_compaction(Instant now);
  // Transfers leadership if a slow or hung worker blocks writes. Raft cannot detect that, because a
  // throttled leader appends nothing.
  void transfer_leadership_if_stalled(Instant now);
  // Whether a snapshot or a backup is being read.
  [[nodiscard]] bool is_streaming() const {
    return transfers_.is_sending() || backups_.any_active();
  }
  [[nodiscard]] Duration idle_time(Instant now) const;
  [[nodiscard]] CheckpointPolicy::Load load() const;
  [[nodiscard]] Backups::NodeProgress node_progress() const;

  Options options_;
  Dependencies deps_;
  CheckpointCounters counters_;
  CheckpointPolicy policy_;
  Backups backups_;
  Saves saves_;
  SnapshotTransfers transfers_;
  // The checkpoint in progress, until the local log is durable through its index.
  std::optional<storage::CheckpointJob> waiting_job_;
  bool was_throttled_ = false;
  bool in_progress_ = false;  // a checkpoint is waiting or being written
  Instant next_reclaim_{};    // earliest time of the next checkpoint on a full disk
  bool copying_ = false;      // a compaction is running, so no checkpoint may begin
  // Outgoing snapshots and backups have priority over the next checkpoint until this time. They get
  // as much of the worker's time as checkpoints do, so they finish under any write load.
  Instant yield_to_streams_until_ = Instant::min();
  std::optional<Instant> stalled_since_;  // when writes began waiting for the current job
  bool checkpointed_while_full_ = false;  // the disk was still full after the last checkpoint
  Instant compaction_started_at_{};
  Instant next_compaction_{};
  std::uint64_t changed_bytes_;  // written by checkpoints since the last compaction
  std::uint64_t disposed_bytes_ = 0;
  std::vector<storage::OldLayers> held_files_;  // see held_bytes()
  bool preallocating_ = false;                  // stays true after a failure, to prevent retries
  std::uint64_t syncs_seen_ = 0;                // WAL sync count at the last check
  std::uint64_t idle_bytes_;                    // bytes logged when the WAL was last idle
  bool had_load_ = false;                       // the WAL has been under load since startup
  Instant last_busy_at_;                        // when the log was last active
  // Instant::max() while a scrub step is in flight, and after the scrub has found corruption.
  Instant next_scrub_step_ = Instant::min();
};

}  // namespace kvcluster::node
