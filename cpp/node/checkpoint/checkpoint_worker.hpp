// Runs the background storage jobs that CheckpointScheduler submits. Jobs run sequentially. Most
// produce a report for Node::on_checkpointer_report(). Writes may be waiting for the next
// checkpoint, so work that grows with the data is divided into steps.
//
// The server runs the worker on its own thread. The simulator runs each job as an event.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <variant>

#include "base/result.hpp"
#include "base/time.hpp"
#include "raft/effects.hpp"
#include "raft/event.hpp"
#include "storage/checkpoint/scrub.hpp"
#include "storage/snapshot/snapshot_check.hpp"
#include "storage/store.hpp"

namespace kvcluster::node {

// --- jobs (in addition to storage::CheckpointJob, raft::SnapshotRead and raft::SnapshotStore)

// Frees old table layers, which is too slow for the event loop.
struct Dispose {
  storage::OldLayers layers;
};
// Preallocates a spare WAL segment (storage/wal/spare_segments.hpp).
struct PreallocateSpare {};
// Deletes the retired WAL segments that will not be reused.
struct RemoveSegments {};
// Copies the next live records to a new checkpoint file, which finally replaces the current one.
// Requires: no checkpoint is written between the steps.
struct CompactFile {
  enum class Step : std::uint8_t { kFirst, kNext, kCancel };
  Step step = Step::kFirst;
  std::uint64_t bytes = 0;
};
// Verifies the next part of the checkpoint against its state checksum (the scrub). Starts from the
// beginning if no scrub is in progress.
struct ScrubStep {
  std::uint64_t bytes = 0;
  std::uint64_t requests = UINT64_MAX;  // to the disk
};
// Ends the LMDB read transactions of outgoing snapshots, so those transfers must restart. Produces
// no report.
struct EndSnapshotReads {
  NodeId peer;  // kNoNode: all
};
// Reads one chunk of a backup (backups.hpp).
struct BackupRead {
  std::uint64_t backup = 0;
  std::uint64_t reply_id = 0;  // copied to the report
  std::uint64_t offset = 0;
  bool is_first = true;  // if true, opens the backup without reading data
};
// Ends the backup's LMDB read transaction. Produces no report.
struct EndBackup {
  std::uint64_t backup = 0;
};
using CheckpointerJob = std::variant<storage::CheckpointJob, Dispose, PreallocateSpare,
                                     RemoveSegments, CompactFile, ScrubStep, raft::SnapshotRead,
                                     raft::SnapshotStore, EndSnapshotReads, BackupRead, EndBackup>;

// --- reports

// The job has done a part of its work, and must be submitted again.
struct Unfinished {
  CheckpointerJob job;
};
struct CheckpointWritten {
  storage::CheckpointJob job;
  Status status;
  Duration elapsed{};  // set by the caller of perform(), because the worker has no clock
};
struct Disposed {
  std::uint64_t file_bytes = 0;
};
struct SparePreallocated {
  Status status;
};
struct SegmentsRemoved {
  Status status;
};
struct CompactionAdvanced {
  storage::SnapshotPosition position;
};
struct FileCompacted {
  // The LMDB environment of the compacted copy.
  Result<std::shared_ptr<storage::Environment>> environment;
  storage::OldLayers discarded{};  // the partial copy, if any
};
struct Scrubbed {
  Result<storage::Scrub::StepResult> progress;
};
struct SnapshotChunkRead {
  raft::SnapshotChunk chunk;
  storage::SnapshotPosition position{};
};
struct SnapshotReadFailed {
  NodeId to;
  Error error;
};
struct SnapshotChunkStored {
  raft::SnapshotStored stored;
  std::optional<storage::InstalledSnapshot> installed;  // the node adopts it before it replies
  std::optional<Error> error;                           // set if the chunk was rejected
  storage::SnapshotPosition position{};
};
struct BackupChunkRead {
  std::uint64_t backup = 0;
  std::uint64_t reply_id = 0;
  bool is_first = false;
  raft::EntryId applied{};  // last entry included in the backup
  Slice data{};             // empty at the end of the stream
  std::optional<Error> error{};
  storage::SnapshotPosition position{};
};
using CheckpointerReport =
    std::variant<CheckpointWritten, Disposed, SparePreallocated, SegmentsRemoved, FileCompacted,
                 Scrubbed, SnapshotChunkRead, SnapshotReadFailed, SnapshotChunkStored,
                 BackupChunkRead, CompactionAdvanced, Unfinished>;

// Returns true for errors that are fatal for the node when they appear in a report.
[[nodiscard]] inline bool is_disk_failure(const Error& error) {
  return error.code == ErrorCode::kIo || error.code == ErrorCode::kDiskFull;
}

class CheckpointWorker {
 public:
  // `store` outlives this object. Work on a spare segment stops when `may_preallocate` returns
  // false.
  CheckpointWorker(storage::Store& store, std::size_t chunk_bytes,
                   std::function<bool()> may_preallocate = {})
      : store_(store), chunk_bytes_(chunk_bytes), may_preallocate_(std::move(may_preallocate)) {
    // An unchecked file relies on the scrub, which must see every checkpoint to keep its position.
    if (store.checkpoints().environment()->tree().check() == storage::TreeCheck::kRootsOnly)
      scrub_.emplace(store.checkpoints());
  }

  [[nodiscard]] std::optional<CheckpointerReport> perform(CheckpointerJob job);
  // Prepares the next chunk of each stream while its receiver stores the last one. Optional.
  void encode_ahead() {
    for (const auto& [peer, outgoing] : outgoing_) outgoing.reader->encode_ahead(chunk_bytes_);
    for (const auto& [id, reader] : backups_) reader->encode_ahead(chunk_bytes_);
  }

 private:
  using OptionalReport = std::optional<CheckpointerReport>;

  [[nodiscard]] OptionalReport run(storage::CheckpointJob job);
  [[nodiscard]] OptionalReport run(Dispose old);
  [[nodiscard]] OptionalReport run(PreallocateSpare spare);
  [[nodiscard]] OptionalReport run(RemoveSegments job);
  [[nodiscard]] OptionalReport run(CompactFile job);
  [[nodiscard]] OptionalReport run(ScrubStep step);
  [[nodiscard]] OptionalReport run(const raft::SnapshotRead& read);
  [[nodiscard]] OptionalReport run(const raft::SnapshotStore& chunk);
  [[nodiscard]] OptionalReport run(const EndSnapshotReads& end);
  [[nodiscard]] OptionalReport run(const BackupRead& read);
  [[nodiscard]] OptionalReport run(const EndBackup& end);
  [[nodiscard]] Result<CheckpointerReport> copy_records(const CompactFile& job);
  // Takes one step toward a distant `offset`. Returns false if the read need not be postponed.
  [[nodiscard]] bool skip_toward(storage::SnapshotReader& reader, std::uint64_t offset) const;
  [[nodiscard]] Result<CheckpointerReport> read_chunk(const raft::SnapshotRead& read);
  [[nodiscard]] Result<SnapshotChunkStored> store_chunk(const raft::SnapshotStore& chunk);

  // Outgoing snapshots are verified, because the state checksum may have been corrupted in memory
  // before the checkpoint was written. A receiver would adopt that hash and could help outvote the
  // correct replicas.
  struct OutgoingSnapshot {
    std::unique_ptr<storage::SnapshotReader> reader;
    std::unique_ptr<storage::SnapshotCheck> check;
    std::uint64_t checked_bytes = 0;

    [[nodiscard]] Status verify(std::uint64_t offset, const storage::SnapshotReader::Chunk& chunk);
  };

  storage::Store& store_;
  std::size_t chunk_bytes_;
  std::function<bool()> may_preallocate_;
  std::optional<storage::Scrub> scrub_;  // the scrub in progress
  std::map<NodeId, OutgoingSnapshot> outgoing_;
  std::map<std::uint64_t, std::unique_ptr<storage::SnapshotReader>> backups_;
  // Incoming snapshots are verified too, because a sender cannot verify a resumed transfer.
  struct IncomingSnapshot {
    raft::EntryId last;
    std::unique_ptr<storage::SnapshotWriter> writer;
    std::unique_ptr<storage::SnapshotCheck> check = std::make_unique<storage::SnapshotCheck>(
        storage::StreamDigest::kSkip);  // the writer verifies it
  };
  std::optional<IncomingSnapshot> incoming_;
  struct Copy {
    std::unique_ptr<storage::SnapshotReader> reader;
    std::unique_ptr<storage::SnapshotWriter> writer;
  };
  Copy copy_;  // null unless a compaction is in progress
};

}  // namespace kvcluster::node
