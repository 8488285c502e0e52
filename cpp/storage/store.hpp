// All that a node keeps on disk, behind one door: data directory, log, checkpoint, table.
//
// At start the log and the checkpoint are read, checked and reconciled (log_start.hpp). What is
// damaged is put aside: the node then begins with an empty state and takes it from its peers.
//
// Which thread calls what (each object has one user at a time):
//   WAL writer (or the reactor)  wal()
//   reactor                      table(), begin_checkpoint(), end_checkpoint(), adopt()
//   checkpointer                 write_checkpoint(), rewrite_checkpoint(), hold_room(),
//                                open_snapshot(), begin_install(),
//                                wal().spares().make()
//   the starting thread          open(), set_cluster()
//   reactor                      begin_repair(), drop_outdated(), drop_set_aside(), end_repair()
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "raft/core.hpp"
#include "storage/checkpoint.hpp"
#include "storage/data_directory.hpp"
#include "storage/layered_table.hpp"
#include "storage/log_start.hpp"
#include "storage/snapshot_reader.hpp"
#include "storage/snapshot_writer.hpp"
#include "storage/wal.hpp"

namespace kvcluster::storage {

struct StoreOptions {
  std::string path;
  // In place of the directory at `path`: a simulated disk, which outlives the store.
  Disk* disk = nullptr;
  NodeId node;
  // Sixteen random bytes, for a directory that is made now; otherwise unused.
  raft::Incarnation fresh_incarnation{};
  // From the command line; needed only when damage took what the node knew of its cluster.
  raft::Configuration told_members;
  // See StateFound.
  std::function<raft::Configuration(BytesView genesis)> members_of;
  WalOptions wal;
  EnvironmentOptions environment;
  FeatureLevels levels = kKnownLevels;  // that this program knows
};

struct OpenedStore;

class Store {
 public:
  // Errors: those of DataDirectory, Wal and CheckpointStore; kVersionMismatch when another program
  // wrote what this one does not know: nothing was changed; kCorruption only when the node cannot
  // be repaired from its peers either.
  [[nodiscard]] static Result<OpenedStore> open(const StoreOptions& options);
  ~Store();

  [[nodiscard]] const Identity& identity() const { return *directory_->identity(); }
  // See read_min_revision().
  [[nodiscard]] Result<Index> min_revision() const;
  // See DataDirectory.
  [[nodiscard]] Status check_place() const { return directory_->check_place(); }
  // Once the cluster is known. Durable on return. Errors: kWrongIdentity when it is another one.
  [[nodiscard]] Status set_cluster(const ClusterId& cluster);
  // Before anything of a higher level is written. Durable on return. Errors: kVersionMismatch: this
  // program does not know it.
  [[nodiscard]] Status set_level(FeatureLevel level);

  // The state is wrong: notes durably what binds this node. The store is then closed and opened
  // again, which gives log and state up.
  [[nodiscard]] Status begin_repair(const RepairMark& mark);
  // The same for a log and a state that others hold, too, and whose room is needed: they are
  // deleted instead of set aside. `log_bytes`: of the log's files. Errors: kDiskFull: a new log
  // would not fit even then, or the disk takes nothing at all; all stays as it is. kIo.
  [[nodiscard]] Status drop_outdated(std::uint64_t free_bytes, std::uint64_t log_bytes);
  // During a repair: what it has set aside is held by others, too.
  [[nodiscard]] Status drop_set_aside();
  // Log and state are whole again, durably. `meta`: of the state as it is now.
  [[nodiscard]] Status end_repair(const CheckpointMeta& meta);

  [[nodiscard]] Wal& wal() { return *wal_; }
  [[nodiscard]] LayeredTable& table() { return *table_; }

  // A checkpoint, step by step: begin on the reactor, write on the checkpointer, end on the
  // reactor. Requires: none is under way; `meta` describes the table as it is now.
  [[nodiscard]] CheckpointJob begin_checkpoint(CheckpointMeta meta);
  [[nodiscard]] Status write_checkpoint(const CheckpointJob& job, const Rest& rest);
  // `written`: what write_checkpoint gave. True: done, the log may be compacted up to the job's
  // index. False: write the same job again (the map was grown, or the disk was full).
  // Errors: kBusy: snapshots are being read, end them and call again; any other: end the node.
  [[nodiscard]] Result<bool> end_checkpoint(const Status& written);

  // In place of writing a job again that found no room: what was deleted since may make the next
  // one smaller.
  void give_up_checkpoint(CheckpointJob job);
  // Keeps so much of the disk, or less where there is less, for the next checkpoint or copy of it;
  // gives how much. Errors: kIo.
  [[nodiscard]] Result<std::uint64_t> hold_room(std::uint64_t bytes) {
    return checkpoints_->hold_room(bytes);
  }
  // The checkpoint anew, without what its file holds besides; it takes the old one's place,
  // durably. The table is then to be moved there. Errors: kDiskFull, kNotFound: the old one stands;
  // kCorruption: it is damaged; kIo: end the node.
  [[nodiscard]] Result<std::shared_ptr<Environment>> rewrite_checkpoint(const Rest& rest);

  // The newest durable checkpoint, for a peer. Errors: kNotFound before the first one.
  [[nodiscard]] Result<std::unique_ptr<SnapshotReader>> open_snapshot();
  [[nodiscard]] Result<std::unique_ptr<SnapshotWriter>> begin_install();
  // Puts an installed snapshot under the table. A checkpoint under way is forgotten.
  [[nodiscard]] Result<OldLayers> adopt(const InstalledSnapshot& installed);

 private:
  Store() = default;
  [[nodiscard]] static Status create(DataDirectory& directory, const StoreOptions& options);

  [[nodiscard]] Result<StateFound> open_checkpoint(const StoreOptions& options);
  // For the day when log and checkpoint are damaged; see repair_mark.hpp.
  [[nodiscard]] Status keep_members(const CheckpointMeta& meta);
  // A new, empty checkpoint in place of the one that is there.
  [[nodiscard]] Status give_up_checkpoint(const StoreOptions& options);
  // The same without a copy, and without room of its own.
  [[nodiscard]] Status delete_checkpoint(const StoreOptions& options);

  std::uint64_t segment_bytes_ = 0;  // of the log
  // In this order: what is used by another is destroyed after it.
  FeatureLevels levels_;
  std::unique_ptr<DataDirectory> directory_;
  std::unique_ptr<Wal> wal_;
  std::unique_ptr<CheckpointStore> checkpoints_;
  std::unique_ptr<LayeredTable> table_;
};

struct OpenedStore {
  std::unique_ptr<Store> store;
  // True when this start made the directory.
  bool fresh = false;
  raft::Restored restored;
  // There: state and log are empty and come from the peers; to be removed when they are whole.
  std::optional<RepairMark> mark;
  std::string damage;        // found by this start: file, offset and what it means; empty: none
  Bytes state_machine_meta;  // empty: no checkpoint yet, the table is empty
  std::optional<kv::KeptChanges> changes;  // before the checkpoint
  std::uint64_t torn_bytes = 0;            // an unacknowledged tail of the log that was cut
};

}  // namespace kvcluster::storage
