// The durable state. A checkpoint is one durable transaction that writes the changed records
// together with their log position, so a crash leaves either the old checkpoint or the new one.
//
// Installing a snapshot or compacting the file builds a new environment beside the active one, and
// then switches the file CURRENT to it. Startup removes all other environments.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/state/change.hpp"
#include "raft/configuration.hpp"
#include "raft/log_entry.hpp"
#include "storage/checkpoint/environment.hpp"
#include "storage/disk.hpp"
#include "storage/table/memtable.hpp"

namespace kvcluster::storage {

// Where the records of a checkpoint stand in the log; written in the same transaction.
struct CheckpointMeta {
  raft::EntryId applied;
  raft::Configuration configuration;  // at `applied`
  Bytes state_machine;                // kv::StateMachine::encode_meta
  // It came as a snapshot, so that the log need not hold what it stands at.
  bool installed = false;

  friend bool operator==(const CheckpointMeta&, const CheckpointMeta&) = default;
};

void encode(const CheckpointMeta& meta, Bytes& out);
// Errors: kCorruption, kVersionMismatch.
[[nodiscard]] Result<CheckpointMeta> decode_checkpoint_meta(BytesView in);
// Returns nullopt before the first checkpoint. Errors: kCorruption, kVersionMismatch.
[[nodiscard]] Result<std::optional<CheckpointMeta>> read_checkpoint_meta(
    const ReadTransaction& view);

// All that a checkpoint writes. Made by the table's owner, written by the checkpointer.
struct CheckpointJob {
  std::shared_ptr<const Memtable> frozen;
  CheckpointMeta meta;
  std::uint64_t environment = 0;  // the number of the one that the table stood on
  std::optional<kv::KeptChanges> changes = std::nullopt;  // up to meta.applied
};

// Thread-safety: one thread at a time (the checkpointer's). The environment it hands out is shared
// with the table's owner, who reads it through a transaction of its own.
class CheckpointStore {
 public:
  // Makes an empty environment and CURRENT, durably. What a start that was cut short left behind
  // is removed. Errors: kCorruption when there is a checkpoint; kIo, kDiskFull.
  [[nodiscard]] static Status create(Disk& disk);

  // Opens what CURRENT names and removes what it does not. `disk` is the data directory, and must
  // outlive the store.
  // Errors: kCorruption, kVersionMismatch, kIo, kDiskFull, kBusy.
  [[nodiscard]] static Result<std::unique_ptr<CheckpointStore>> open(Disk& disk);

  // An empty environment in place of whatever is there, durably: what is there cannot be used,
  // and stands aside (set_aside.hpp).
  // Errors: kIo, kDiskFull.
  [[nodiscard]] static Result<std::unique_ptr<CheckpointStore>> begin_anew(Disk& disk);

  // Puts the job's changes and meta into the environment, in one transaction; durable on return.
  // A job from before a snapshot install is superseded: nothing is written.
  // Errors: kDiskFull, kIo, kCorruption. Either checkpoint may then be on disk.
  [[nodiscard]] Status write(const CheckpointJob& job);

  [[nodiscard]] const std::shared_ptr<Environment>& environment() const { return environment_; }
  // Empty before the first checkpoint.
  [[nodiscard]] const std::optional<CheckpointMeta>& meta() const { return meta_; }
  // What was kept of the changes before it, and maybe of some after it.
  [[nodiscard]] std::optional<kv::KeptChanges> changes() const;

  // For SnapshotWriter. A new, empty environment beside the current one; what an earlier attempt
  // left behind is removed.
  [[nodiscard]] Result<std::shared_ptr<Environment>> make_successor();
  // Makes a successor, which is complete and durable, the current one, durably. The old one's
  // files go; who still reads it may go on.
  // Errors: kDiskFull, kIo. Either environment may then be the active one.
  [[nodiscard]] Status switch_to(std::shared_ptr<Environment> successor, CheckpointMeta meta);
  // Puts what changes() gives beside the successor's records.
  [[nodiscard]] Status copy_changes_to(const Environment& successor);
  // Removes a successor that was not completed.
  void discard_successor(std::uint64_t number);

 private:
  explicit CheckpointStore(Disk& disk);
  [[nodiscard]] Result<std::shared_ptr<Environment>> make_environment(std::uint64_t number);
  [[nodiscard]] Status remove_environment(std::uint64_t number);
  // Directories of checkpoints that are there, named or not.
  [[nodiscard]] Result<std::vector<std::uint64_t>> numbers() const;
  [[nodiscard]] Status remove_leftovers(std::uint64_t keep);

  Disk& disk_;
  std::shared_ptr<Environment> environment_;
  std::optional<CheckpointMeta> meta_;
};

}  // namespace kvcluster::storage
