// Checkpoints of the own state, and snapshots to and from peers: when one is due, and what follows
// from what the checkpointer reports. Spare segments for the log besides, which it makes too.
//
// Errors of all: they end the node, but kCorruption, after which the state is repaired.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/result.hpp"
#include "base/time.hpp"
#include "kv/machine/state_machine.hpp"
#include "node/backups.hpp"
#include "node/checkpoint_due.hpp"
#include "node/checkpoint_worker.hpp"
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
  Duration checkpoint_time{};      // all of them
  std::uint64_t write_stalls = 0;  // checkpoints that apply had to wait for
  std::uint64_t snapshots_sent = 0;
  std::uint64_t snapshots_installed = 0;
  std::uint64_t scrubs = 0;  // completed passes
  std::uint64_t scrubbed_bytes = 0;
};

class Checkpoints {
 public:
  struct Options {
    CheckpointDue::Options due;
    std::uint64_t segment_bytes = 0;  // of the log
    Duration idle{};                  // so long without a write, the log gets a spare segment
    // A smaller file is compacted only for the quota.
    std::uint64_t min_compaction_bytes = 32U << 20U;
    Duration scrub_interval{};                   // between passes; zero disables the scrub
    std::uint64_t scrub_step_bytes = 2U << 20U;  // per call of tend()
  };
  struct Parts {
    const Ports& ports;
    storage::Store& store;
    LogWriter& log;
    kv::StateMachine& state;
    replica::Replica& replica;
    replica::ChangeRing& changes;
    const Quota& quota;
  };

  // All parts outlive this object. `log_bytes`: of the entries after the newest checkpoint, found
  // at the start.
  Checkpoints(const Options& options, const Parts& parts, std::uint64_t log_bytes);

  [[nodiscard]] Status begin_if_due();
  // True while the memory budget is used up, until the next checkpoint starts.
  [[nodiscard]] bool apply_must_wait() const { return due_.at_limit(load()); }
  // One is wanted whatever the thresholds say. That which is under way may do: ask again after it.
  void want();
  [[nodiscard]] Status reported(Instant now, CheckpointerReport report);

  // Periodic work: reclaims disk space and prepares spare segments.
  [[nodiscard]] Status tend(Instant now);

  // A file is being written, or given back.
  [[nodiscard]] bool uses_disk() const { return under_way_ || compacting(); }
  // A second checkpoint file exists: the new copy, or the old file until it is deleted.
  [[nodiscard]] bool compacting() const { return copying_ || disposed_bytes_ > 0; }

  // What they give comes back as events of the replica.
  [[nodiscard]] Status read_snapshots(Instant now, const std::vector<raft::SnapshotRead>& reads);
  [[nodiscard]] Status store_snapshot(Instant now, raft::SnapshotStore chunk);
  // The peer needs no snapshot any more, or is gone; kNoNode: nobody does. Its view is released:
  // what it pins cannot be used again by later checkpoints.
  [[nodiscard]] Status end_transfer(NodeId peer);

  // A client takes a backup.
  void ask(const BackupRequest& request) { backups_.ask(request); }

  [[nodiscard]] const CheckpointCounters& counters() const { return counters_; }

 private:
  [[nodiscard]] Status answer(Instant now, CheckpointWritten written);
  [[nodiscard]] Status answer(Instant now, Disposed disposed);
  [[nodiscard]] Status answer(Instant now, SpareMade made);
  [[nodiscard]] Status answer(Instant now, FileCompacted compacted);
  [[nodiscard]] Status answer(Instant now, Scrubbed scrubbed);
  [[nodiscard]] Status answer(Instant now, SnapshotChunkRead read);
  [[nodiscard]] Status answer(Instant now, SnapshotNotRead failed);
  [[nodiscard]] Status answer(Instant now, SnapshotChunkStored stored);
  [[nodiscard]] Status answer(Instant now, BackupPartRead part);
  // A log that had load and has been idle for a while gets a spare segment.
  [[nodiscard]] Status make_spare_if_idle(Instant now);
  [[nodiscard]] Status scrub_if_due(Instant now);
  [[nodiscard]] Status dispose(Result<storage::OldLayers> layers);
  // Compaction copies the live records to a new file, which releases free and half-empty pages.
  [[nodiscard]] bool compaction_due(Instant now) const;
  [[nodiscard]] Status begin_compaction(Instant now);
  [[nodiscard]] CheckpointDue::Load load() const;
  [[nodiscard]] Backups::Stand stand() const;

  Options options_;
  Parts parts_;
  CheckpointCounters counters_;
  CheckpointDue due_;
  Backups backups_;
  bool under_way_ = false;    // the checkpointer is at it
  std::set<NodeId> reading_;  // peers for whom a view may be held
  Instant next_reclaim_{};    // the next checkpoint while the quota is exceeded
  bool copying_ = false;      // a compaction is running, so no checkpoint may begin
  Instant compaction_began_{};
  Instant next_compaction_{};
  std::uint64_t changed_bytes_;  // written by checkpoints since the last compaction
  std::uint64_t disposed_bytes_ = 0;
  bool making_spare_ = false;     // or it failed
  std::uint64_t syncs_seen_ = 0;  // of the log
  std::uint64_t idle_bytes_;      // of the log, when it was last idle
  bool had_load_ = false;         // since the start
  Instant busy_at_;               // it was written to then, or a snapshot was under way
  // Instant::max() while a step is in flight, and after it found damage.
  Instant next_scrub_step_ = Instant::min();
};

}  // namespace kvcluster::node
