// The durable state. A checkpoint is one durable transaction that writes the changed records
// together with their log position, so a crash leaves either the old checkpoint or the new one.
//
// The checkpoint is stored in an LMDB environment, which is a directory with one database file.
// Installing a snapshot or compacting the file builds the next environment alongside
// the active one, and then points the CURRENT file to it. Startup removes all other environments.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "kv/state/events/change.hpp"
#include "raft/configuration.hpp"
#include "raft/log_entry.hpp"
#include "storage/checkpoint/environment.hpp"
#include "storage/checkpoint/watch_history.hpp"
#include "storage/disk.hpp"
#include "storage/table/memtable.hpp"

namespace kvcluster::storage {

// The log position of a checkpoint, written in the same transaction as its records.
struct CheckpointMeta {
  raft::EntryId applied;
  raft::Configuration configuration;  // at `applied`
  Bytes state_machine;                // kv::StateMachine::encode_meta
  // The checkpoint was installed from a snapshot, so the log need not contain `applied`.
  bool installed = false;

  friend bool operator==(const CheckpointMeta&, const CheckpointMeta&) = default;
};

void encode(const CheckpointMeta& meta, Bytes& out);
// Errors: kCorruption, kVersionMismatch.
[[nodiscard]] Result<CheckpointMeta> decode_checkpoint_meta(BytesView in);
// Returns nullopt before the first checkpoint. Errors: kCorruption, kVersionMismatch.
[[nodiscard]] Result<std::optional<CheckpointMeta>> read_checkpoint_meta(
    const ReadTransaction& view);

// The input of a checkpoint. The table's owner creates it, and the checkpointer writes it.
struct CheckpointJob {
  std::shared_ptr<const Memtable> frozen;
  CheckpointMeta meta;
  std::uint64_t environment = 0;  // the number of the table's base environment
  std::optional<kv::WatchHistory> changes = std::nullopt;  // up to meta.applied
  std::uint64_t max_dirty_bytes = UINT64_MAX;              // memory for modified pages
};

// Reads the stored records that a memtable replaces in batches, ahead of a loop over its entries.
class EntryReadAhead {
 public:
  EntryReadAhead(const ReadTransaction& view, const Memtable& changes, kv::Space space);
  // Must be called before each entry.
  void advance();

 private:
  const ReadTransaction& view_;
  kv::Space space_;
  EntryOrder::Iterator end_;
  EntryOrder::Iterator next_;
  std::size_t position_ = 0;
};

// Thread-safety: must be used by one thread at a time, normally the checkpointer. The environment
// is shared with the table's owner, which reads it through its own transaction.
class CheckpointStore {
 public:
  // Durably creates an empty environment and CURRENT, and removes the remains of earlier attempts.
  // Errors: kCorruption if a checkpoint exists; kIo, kDiskFull.
  [[nodiscard]] static Status create(Disk& disk);

  // Opens the active environment and removes all others. `disk` must outlive the store.
  // Errors: kCorruption, kVersionMismatch, kIo, kDiskFull.
  [[nodiscard]] static Result<std::unique_ptr<CheckpointStore>> open(
      Disk& disk, OpenMode mode = OpenMode::kExisting);

  // Durably replaces a corrupt environment with an empty one. The old files are quarantined
  // (quarantine.hpp). Errors: kIo, kDiskFull.
  [[nodiscard]] static Result<std::unique_ptr<CheckpointStore>> recreate(Disk& disk);

  // Durably writes the job's records and metadata in one transaction. Does nothing if a snapshot
  // was installed after the job was created.
  // Errors: kDiskFull, kIo, kCorruption. The disk may then hold the old or the new checkpoint.
  [[nodiscard]] Status write(const CheckpointJob& job);

  // Calls Tree::mark(). After a success, write() and switch_to() keep the mark up to date.
  [[nodiscard]] Status mark(TreeState state);

  [[nodiscard]] Disk& disk() const { return disk_; }
  [[nodiscard]] const std::shared_ptr<Environment>& environment() const { return environment_; }
  // Empty before the first checkpoint.
  [[nodiscard]] const std::optional<CheckpointMeta>& meta() const { return meta_; }
  // The watch history saved with the checkpoint. It may extend beyond the checkpoint.
  [[nodiscard]] std::optional<kv::WatchHistory> changes() const;

  // Creates an empty environment beside the active one, replacing an unfinished one.
  [[nodiscard]] Result<std::shared_ptr<Environment>> create_next_environment();
  // Durably activates the completed environment `next` and unlinks the old files. Open read
  // transactions remain valid.
  // Errors: kDiskFull, kIo. After an error, either environment may be the active one.
  [[nodiscard]] Status switch_to(std::shared_ptr<Environment> next, CheckpointMeta meta);
  // Copies the watch history into the directory of `next`.
  [[nodiscard]] Status copy_watch_history_to(const Environment& next);
  // Removes an unfinished environment from create_next_environment().
  void discard_next_environment(std::uint64_t number);

 private:
  explicit CheckpointStore(Disk& disk);
  [[nodiscard]] Result<std::shared_ptr<Environment>> make_environment(std::uint64_t number);
  [[nodiscard]] Status remove_environment(std::uint64_t number);
  // Lists the numbers of all environments on disk.
  [[nodiscard]] Result<std::vector<std::uint64_t>> list_environments() const;
  [[nodiscard]] Status remove_environments_except(std::uint64_t keep);

  Disk& disk_;
  std::shared_ptr<Environment> environment_;
  std::optional<CheckpointMeta> meta_;
  WatchHistoryWriter watch_history_{disk_};
  bool is_marked_ = false;
};

}  // namespace kvcluster::storage
