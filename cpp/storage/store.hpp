// A node's persistent state: data directory, log, checkpoint and table.
//
// open() verifies and reconciles the log and the checkpoint (log_recovery.hpp). If they are
// corrupt, they are quarantined, and the node starts empty and is repaired from its peers.
//
// Thread-safety: each component is used by one thread at a time.
//   WAL writer or event loop  wal()
//   event loop                table(), begin_checkpoint(), end_checkpoint(), adopt(),
//                             begin_repair(), end_repair(), distrust()
//   checkpointer              write_checkpoint(), open_snapshot(),
//                             begin_install(), wal().spares().preallocate()
//   startup thread            open(), set_cluster()
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "raft/core.hpp"
#include "storage/checkpoint/checkpoint.hpp"
#include "storage/directory/data_directory.hpp"
#include "storage/log_recovery.hpp"
#include "storage/snapshot/snapshot_reader.hpp"
#include "storage/snapshot/snapshot_writer.hpp"
#include "storage/table/layered_table.hpp"
#include "storage/wal/wal.hpp"

namespace kvcluster::storage {

struct StoreOptions {
  std::string path;
  // If non-null, this simulated disk is used instead of `path`. It must outlive the store.
  Disk* disk = nullptr;
  NodeId node;
  // A random 16-byte ID that distinguishes this data directory from earlier ones of the same node.
  // Used only if the directory is being created.
  raft::Incarnation new_incarnation{};
  // The members given on the command line. Used only if the stored membership is corrupt.
  raft::Configuration configured_members;
  // Extracts the members from the payload of the genesis entry, which created the cluster. If null,
  // recovery skips check_has_peers().
  std::function<raft::Configuration(BytesView genesis)> members_of;
  WalOptions wal;
  std::uint64_t max_dirty_bytes = UINT64_MAX;  // memory for the pages that a checkpoint modifies
  FeatureLevels levels = kSupportedLevels;     // supported by this binary
  OpenMode checkpoint_mode = OpenMode::kTrustClosed;  // kExisting checks all records
  CheckObserver on_check_progress = nullptr;
  // If this returns true, the directory is emptied and leaves its cluster. It may do so only for a
  // log that starts at index 1.
  std::function<bool(const raft::Restored&)> should_discard = nullptr;
};

struct OpenedStore;

class Store {
 public:
  // Opens the store, creating it if necessary.
  // Errors: any error from DataDirectory, Wal and CheckpointStore. On kVersionMismatch (unsupported
  // format or feature level), the directory is unchanged. kCorruption is returned only if the node
  // cannot be repaired from its peers.
  [[nodiscard]] static Result<OpenedStore> open(const StoreOptions& options);
  ~Store();
  // Lets the next open() skip the records of the checkpoint. Requires: no checkpointer is running.
  [[nodiscard]] Status mark(TreeState state) { return checkpoints_->mark(state); }
  // Makes the next open() check all records, regardless of mark().
  void distrust() { table_->base().environment()->tree().distrust(); }

  [[nodiscard]] Disk& disk() const { return directory_->disk(); }
  [[nodiscard]] const Identity& identity() const { return *directory_->identity(); }
  // Returns the minimum revision that was set when this directory was restored from a backup, or 0.
  [[nodiscard]] Result<Index> min_revision() const;
  // Returns the wall clock time from which the TTLs of a restored backup continue, if one was set.
  [[nodiscard]] Result<std::optional<WallMillis>> resume_time() const;
  // Returns true if `kvcluster recover` has made this directory.
  [[nodiscard]] Result<bool> is_recovered() const;
  // Fails with kBusy if the path no longer refers to the opened directory, e.g. after a mount.
  [[nodiscard]] Status check_not_replaced() const { return directory_->check_not_replaced(); }
  // Durably records the cluster ID. Errors: kWrongIdentity if a different ID is already stored.
  [[nodiscard]] Status set_cluster(const ClusterId& cluster);
  // Durably raises the feature level (the data format version, see feature_level.hpp). Must be
  // called before writing data of that level.
  // Errors: kVersionMismatch if this binary does not support `level`.
  [[nodiscard]] Status set_level(FeatureLevel level);

  // Durably records that the node at address `peer` has shown that this one must not serve.
  [[nodiscard]] Status fence(const std::string& peer);
  // Returns the argument of fence(), unless an operator has deleted the file.
  [[nodiscard]] Result<std::optional<std::string>> fenced_by() const;
  static constexpr const char* kFenceFile = "FENCED";

  // Durably records what this node has acknowledged. The next open() discards the log and the
  // state.
  [[nodiscard]] Status begin_repair(const RepairMarker& marker);
  // Durably ends the repair. `meta` describes the current state.
  [[nodiscard]] Status end_repair(const CheckpointMeta& meta);

  [[nodiscard]] Wal& wal() { return *wal_; }
  [[nodiscard]] LayeredTable& table() { return *table_; }
  // May be used by the checkpointer, or by the startup thread before the checkpointer's first job.
  [[nodiscard]] const CheckpointStore& checkpoints() const { return *checkpoints_; }

  // A checkpoint takes three steps: begin (event loop), write (checkpointer) and end (event loop).
  // Requires: no checkpoint is in progress, and `meta` describes the current table.
  [[nodiscard]] CheckpointJob begin_checkpoint(CheckpointMeta meta);
  [[nodiscard]] Status write_checkpoint(const CheckpointJob& job);
  // `written` is the result of write_checkpoint(). On success, the log may be compacted up to the
  // job's index.
  [[nodiscard]] Status end_checkpoint(const Status& written);

  // Opens the newest durable checkpoint for streaming. Errors: kNotFound if there is none yet.
  [[nodiscard]] Result<std::unique_ptr<SnapshotReader>> open_snapshot();
  [[nodiscard]] Result<std::unique_ptr<SnapshotWriter>> begin_install();
  // Makes an installed snapshot the base of the table. Cancels any checkpoint in progress.
  [[nodiscard]] Result<OldLayers> adopt(const InstalledSnapshot& installed);

 private:
  Store() = default;
  [[nodiscard]] static Status create(DataDirectory& directory, const StoreOptions& options);

  [[nodiscard]] Result<CheckpointState> open_checkpoint(OpenMode mode);
  // Saves the membership in case both the log and the checkpoint become corrupt
  // (repair_marker.hpp).
  [[nodiscard]] Status save_members(const CheckpointMeta& meta);
  // Replaces the current checkpoint with an empty one.
  [[nodiscard]] Status discard_checkpoint();
  [[nodiscard]] Status discard_cluster(const WalOptions& options, std::unique_ptr<Wal> wal);

  std::uint64_t max_dirty_bytes_ = 0;
  // Declaration order matters: later members depend on earlier ones and are destroyed first.
  FeatureLevels levels_;
  std::unique_ptr<DataDirectory> directory_;
  std::unique_ptr<Wal> wal_;
  std::unique_ptr<CheckpointStore> checkpoints_;
  std::unique_ptr<LayeredTable> table_;
};

struct OpenedStore {
  std::unique_ptr<Store> store;
  // True if open() initialized a new data directory.
  bool created = false;
  raft::Restored restored;
  // Set if the node is being repaired from its peers. Call end_repair() once it has caught up.
  std::optional<RepairMarker> marker;
  std::string corruption;    // corruption found by open(), with file and offset, if any
  Bytes state_machine_meta;  // empty if there is no checkpoint yet
  std::optional<kv::WatchHistory> changes;  // watch history saved with the checkpoint
  std::uint64_t torn_bytes = 0;             // size of the truncated, unacknowledged log tail
};

}  // namespace kvcluster::storage
