// Offline access to the data directory of a stopped node. An operator uses it to choose the
// directory from which to recover a cluster that has lost its quorum.
//
// The directory is read as at startup, but is never repaired. Entries are applied in memory only,
// except by replay().
//
// Not thread-safe.
#pragma once

#include <limits>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "kv/codec/command_entry.hpp"
#include "kv/commands/describe_entry.hpp"
#include "kv/machine/state_machine.hpp"
#include "replica/apply/log_frames.hpp"
#include "storage/checkpoint/checkpoint.hpp"
#include "storage/directory/data_directory.hpp"
#include "storage/snapshot/snapshot_reader.hpp"
#include "storage/table/layered_table.hpp"

namespace kvcluster::node {

// Returns the checkpoint metadata for the current state of `state`.
[[nodiscard]] Result<storage::CheckpointMeta> checkpoint_meta(const kv::StateMachine& state);

// Every method that reads records may also throw kv::CorruptRecord.
class DirectoryState {
 public:
  struct Summary {
    storage::Identity identity;
    Term term;           // highest term that the node has seen
    raft::EntryId last;  // last log entry
    // A lower bound on the commit index.
    Index committed;
    raft::Configuration members;  // latest known configuration
    std::string corruption;       // what salvage() has found, if anything
    // The last entry that the node wrote, if that is known. The entries after `last` are lost.
    std::optional<Index> written;
  };

  // Errors: kNotFound if `path` is not a data directory; kBusy if a node is using it; kCorruption
  // if it is corrupt or under repair; kIo.
  [[nodiscard]] static Result<std::unique_ptr<DirectoryState>> open(const std::string& path);
  // Like open(), but tolerates corruption outside the checkpoint. The log ends before the first
  // lost entry. The result does not support replay().
  [[nodiscard]] static Result<std::unique_ptr<DirectoryState>> salvage(const std::string& path);

  [[nodiscard]] const Summary& summary() const { return summary_; }
  // A replay stops before the first entry that exceeds either limit.
  struct ReplayLimit {
    Index index{std::numeric_limits<std::uint64_t>::max()};
    WallMillis wall = std::numeric_limits<WallMillis>::max();
  };
  // Applies archived entries (replica/apply/log_frames.hpp), skipping those already applied. The
  // input may be split into chunks of any size. Returns false once `limit` is reached. Large
  // replays spill to the checkpoint, so the directory must be a scratch copy. Errors: kCorruption
  // if an entry is corrupt or missing, or the history checksum does not match; kVersionMismatch for
  // an unsupported feature level; kIo; kDiskFull.
  [[nodiscard]] Result<bool> replay(BytesView frames, const ReplayLimit& limit);
  [[nodiscard]] Index applied() const { return state_->applied(); }
  // The state at applied(). Errors: kCorruption if an entry could not be applied.
  [[nodiscard]] Result<const kv::StateMachine*> state() const {
    KV_TRY(status_);
    return state_.get();
  }

  // Describes a log entry. The string views in the result are valid until the entry is skipped or
  // applied.
  // Errors: kInvalidArgument if the entry does not exist, is already applied, or is the cluster's
  // first entry (the genesis).
  [[nodiscard]] Result<kv::EntryDescription> describe(Index index) const;
  // Replaces the entry with a no-op, in memory only. Errors: see describe().
  [[nodiscard]] Status skip(Index index);
  // Applies the entries that follow the checkpoint, whether or not they are known to be committed.
  // Errors: kCorruption.
  [[nodiscard]] Status apply_log();

  // Applies the entire log and writes the resulting state to `sink` as a snapshot stream. Call it
  // at most once.
  // Errors: kCorruption; any error returned by `sink`.
  [[nodiscard]] Status write_to(const storage::SnapshotSink& sink);

 private:
  explicit DirectoryState(bool salvaging) : salvaging_(salvaging) {}
  [[nodiscard]] Status load(const std::string& path);
  [[nodiscard]] Status load_identity(const std::string& path);
  [[nodiscard]] Result<storage::CheckpointMeta> load_checkpoint();
  [[nodiscard]] Status load_log(const storage::CheckpointMeta& meta);
  // Returns `error`, unless it is corruption that salvage() works around.
  [[nodiscard]] Status tolerate(const Error& error);
  // The position of an entry in entries_.
  [[nodiscard]] Result<std::size_t> position_of(Index index) const;
  [[nodiscard]] Status apply(const raft::Entry& entry);
  [[nodiscard]] Status check_history(Index index, const Digest& history) const;
  [[nodiscard]] Status spill_if_needed();
  [[nodiscard]] WallMillis wall_time_of(const raft::Entry& entry) const;

  bool salvaging_;
  Summary summary_;
  // Declaration order matters: later members depend on earlier ones and are destroyed first.
  std::unique_ptr<storage::DataDirectory> directory_;
  std::unique_ptr<storage::CheckpointStore> checkpoints_;
  std::unique_ptr<storage::LayeredTable> table_;
  std::unique_ptr<kv::StateMachine> state_;
  std::vector<raft::Entry> entries_;  // after the checkpoint
  Bytes unparsed_;
  Status status_;
};

}  // namespace kvcluster::node
