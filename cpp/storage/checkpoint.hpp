// The durable state: one environment, changed by one transaction a checkpoint.
//
// The file CURRENT names the environment and the commit that count, once both are durable. Its
// trees are copy-on-write and keeps the last commit whole while the next one is written, so after a
// crash there is exactly one checkpoint: the records, and the log position they stand at, together.
// A snapshot from a peer is received into a new environment beside the old one. What CURRENT does
// not name is removed at the next start, be it an environment or a commit.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/change.hpp"
#include "raft/configuration.hpp"
#include "raft/log_entry.hpp"
#include "storage/disk.hpp"
#include "storage/environment.hpp"
#include "storage/memtable.hpp"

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

// All that a checkpoint writes. Made by the table's owner, written by the checkpointer.
struct CheckpointJob {
  std::shared_ptr<const Memtable> frozen;
  CheckpointMeta meta;
  std::uint64_t environment = 0;  // the number of the one that the table stood on
  std::optional<kv::KeptChanges> changes = std::nullopt;  // up to meta.applied
  std::shared_ptr<const Memtable> outdated = nullptr;     // of the last checkpoint, to be freed
  std::uint64_t spared_bytes = 0;                         // of the disk, which the log may need
};

// Thread-safety: one thread at a time (the checkpointer's). The environment it hands out is shared
// with the table's owner, who reads it through a transaction of its own.
class CheckpointStore {
 public:
  // Makes an empty environment and CURRENT, durably. What a start that was cut short left behind
  // is removed. Errors: kCorruption when there is a checkpoint; kIo, kDiskFull.
  [[nodiscard]] static Status create(Disk& disk, const EnvironmentOptions& options);

  // Deletes all environments first, so that it needs no room of its own. Errors: kIo, kDiskFull.
  [[nodiscard]] static Status create_in_place(Disk& disk, const EnvironmentOptions& options);

  // Opens what CURRENT names and removes what it does not. `disk` is the data directory, and must
  // outlive the store.
  // Errors: kCorruption, kVersionMismatch, kIo, kDiskFull, kBusy.
  [[nodiscard]] static Result<std::unique_ptr<CheckpointStore>> open(
      Disk& disk, const EnvironmentOptions& options);

  // An empty environment in place of whatever is there, durably: what is there cannot be used,
  // and stands aside (set_aside.hpp).
  // Errors: kIo, kDiskFull.
  [[nodiscard]] static Result<std::unique_ptr<CheckpointStore>> begin_anew(
      Disk& disk, const EnvironmentOptions& options);

  // Puts the job's changes and meta into the environment, in one transaction; durable on return.
  // A job from before a snapshot install is superseded: nothing is written.
  // `rest`: after every few records, and see Environment::sync().
  // Errors: kLimitExceeded: the map is full and must be grown by the table's owner
  // (LayeredTable::grow_base), then write the same job again. kDiskFull: the old checkpoint
  // stands, try again later. kIo: end the node.
  [[nodiscard]] Status write(const CheckpointJob& job, const Rest& rest = {});

  [[nodiscard]] const std::shared_ptr<Environment>& environment() const { return environment_; }
  // Empty before the first checkpoint.
  [[nodiscard]] const std::optional<CheckpointMeta>& meta() const { return meta_; }
  // What was kept of the changes before it, and maybe of some after it.
  [[nodiscard]] std::optional<kv::KeptChanges> changes() const;

  // Keeps room on the disk until the next write() or release_room(): in the file that is to replace
  // CURRENT. Gives how much that is. Errors: kIo.
  [[nodiscard]] Result<std::uint64_t> hold_room(std::uint64_t bytes);
  [[nodiscard]] Status release_room();

  // For SnapshotWriter. A new, empty environment beside the current one; what an earlier attempt
  // left behind is removed.
  [[nodiscard]] Result<std::shared_ptr<Environment>> make_successor();
  // Makes a successor, which is complete and durable, the current one, durably. The old one's
  // files go; who still reads it may go on.
  // Errors: kDiskFull: the old one stands; kIo: it is not known which of them counts, end the node.
  [[nodiscard]] Status switch_to(std::shared_ptr<Environment> successor);
  // Puts what changes() gives beside the successor's records.
  [[nodiscard]] Status copy_changes_to(const Environment& successor, const Rest& rest);
  // Removes a successor that was not completed.
  void discard_successor(std::uint64_t number);

 private:
  CheckpointStore(Disk& disk, const EnvironmentOptions& options);
  [[nodiscard]] Result<std::shared_ptr<Environment>> make_environment(std::uint64_t number);
  [[nodiscard]] Status write_records(const CheckpointJob& job, const Rest& rest);
  // Commits once more what stands there.
  [[nodiscard]] Status commit_again(const Rest& rest);
  // Makes the newest commit durable, and the one that counts.
  [[nodiscard]] Status settle(const Rest& rest);
  [[nodiscard]] Status name_current(const Environment& environment);
  [[nodiscard]] Status remove_environment(std::uint64_t number);
  // Directories of checkpoints that are there, named or not.
  [[nodiscard]] Result<std::vector<std::uint64_t>> numbers() const;
  [[nodiscard]] Status remove_leftovers(std::uint64_t keep);

  Disk& disk_;
  EnvironmentOptions options_;
  std::shared_ptr<Environment> environment_;
  std::uint64_t settled_ = 0;  // the commit that CURRENT names
  std::optional<CheckpointMeta> meta_;
};

}  // namespace kvcluster::storage
