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
#include "kv/state_machine.hpp"
#include "node/backups.hpp"
#include "node/checkpoint_due.hpp"
#include "node/checkpoint_worker.hpp"
#include "node/disk_space.hpp"
#include "node/log_writer.hpp"
#include "node/ports.hpp"
#include "replica/change_ring.hpp"
#include "replica/replica.hpp"
#include "storage/store.hpp"

namespace kvcluster::node {

struct CheckpointCounters {
  Index checkpoint_index;
  std::uint64_t checkpoints = 0;
  Duration checkpoint_time{};  // all of them
  std::uint64_t snapshots_sent = 0;
  std::uint64_t snapshots_installed = 0;
};

class Checkpoints {
 public:
  struct Options {
    CheckpointDue::Options due;
    std::uint64_t segment_bytes = 0;        // of the log
    std::uint64_t min_free_disk_bytes = 0;  // below, writes are refused
    Duration idle{};                        // so long without a write, the log gets a spare segment
    // A smaller file is written anew only when the disk has little room.
    std::uint64_t rewrite_above_bytes = 32U << 20U;
  };
  struct Parts {
    const Ports& ports;
    storage::Store& store;
    LogWriter& log;
    kv::StateMachine& state;
    replica::Replica& replica;
    replica::ChangeRing& changes;
    const DiskSpace& disk;
  };

  // All parts outlive this object. `log_bytes`: of the entries after the newest checkpoint, found
  // at the start.
  Checkpoints(const Options& options, const Parts& parts, std::uint64_t log_bytes);

  [[nodiscard]] Status begin_if_due();
  // One is wanted whatever the thresholds say. That which is under way may do: ask again after it.
  void want();
  [[nodiscard]] Status reported(Instant now, CheckpointerReport report);

  // From time to time: checkpoints that make room, and spare segments where there is much.
  [[nodiscard]] Status tend(Instant now);
  // One that was begun has found none, and is tried again.
  [[nodiscard]] bool lacks_room() const { return failures_ > 0; }
  // Then it is tried with pauses, and deletes go on in memory: they may empty the store. Until then
  // they wait, for each makes the checkpoint larger.
  [[nodiscard]] bool waits_for_deletes() const;

  // A file is being written, or given back.
  [[nodiscard]] bool uses_disk() const { return under_way_ || rewriting_ || disposed_bytes_ > 0; }

  // Of the disk, for the next one.
  [[nodiscard]] std::uint64_t held_bytes() const { return held_bytes_; }
  // Of old files: the disk has them back before the next checkpoint begins.
  [[nodiscard]] std::uint64_t disposed_bytes() const { return disposed_bytes_; }

  // What they give comes back as events of the replica.
  [[nodiscard]] Status read_snapshots(Instant now, const std::vector<raft::SnapshotRead>& reads);
  [[nodiscard]] Status store_snapshot(Instant now, raft::SnapshotStore chunk);
  // The last entry of one that found no room since this was last asked.
  [[nodiscard]] std::optional<raft::EntryId> take_snapshot_without_room() {
    return std::exchange(snapshot_without_room_, std::nullopt);
  }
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
  [[nodiscard]] Status answer(Instant now, Rewritten rewritten);
  [[nodiscard]] Status answer(Instant now, RoomHeld held);
  [[nodiscard]] Status answer(Instant now, SnapshotChunkRead read);
  [[nodiscard]] Status answer(Instant now, SnapshotNotRead failed);
  [[nodiscard]] Status answer(Instant now, SnapshotChunkStored stored);
  [[nodiscard]] Status answer(Instant now, BackupPartRead part);
  // A log that had load and has been idle for a while gets a spare segment.
  [[nodiscard]] Status make_spare_if_idle(Instant now);
  [[nodiscard]] Status dispose(Result<storage::OldLayers> layers);
  // Much of the checkpoint's file is free: it is written anew.
  [[nodiscard]] Status rewrite_if_sparse(Instant now);
  // A disk that fills up keeps room for the next checkpoint, which gives back log.
  [[nodiscard]] Status hold_room(Instant now);
  // The next checkpoint may make its file grow into the log's share of the disk.
  [[nodiscard]] bool may_reach_log_share() const;
  // What it may not take then.
  [[nodiscard]] std::uint64_t spared_bytes() const;
  [[nodiscard]] CheckpointDue::Load load() const;
  [[nodiscard]] Backups::Stand stand() const;

  Options options_;
  Parts parts_;
  CheckpointCounters counters_;
  CheckpointDue due_;
  Backups backups_;
  bool under_way_ = false;     // the checkpointer is at it
  std::set<NodeId> reading_;   // peers for whom a view may be held
  unsigned failures_ = 0;      // in a row, for want of room
  bool rewrites_all_ = false;  // the last of them would have
  Instant retry_at_;
  Instant make_room_at_;    // by the next checkpoint
  bool rewriting_ = false;  // until then no checkpoint begins
  Instant next_rewrite_{};
  std::uint64_t no_room_for_ = UINT64_MAX;  // so many bytes in use: their copy found none
  bool holding_ = false;                    // the checkpointer is at it
  std::uint64_t held_bytes_ = 0;
  std::uint64_t disposed_bytes_ = 0;
  std::optional<raft::EntryId> snapshot_without_room_;
  std::optional<Instant> received_at_;  // a part of a snapshot
  bool making_spare_ = false;           // or it failed
  std::uint64_t syncs_seen_ = 0;        // of the log
  std::uint64_t idle_bytes_;            // of the log, when it was last idle
  bool had_load_ = false;               // since the start
  Instant busy_at_;                     // it was written to then, or a snapshot was under way
};

}  // namespace kvcluster::node
