// What is done beside the node with its checkpoints: they are written, read for peers that need a
// snapshot, and received from peers; and spare segments are made for the log. One job after the
// other; each but for a few gives a report, for Node::worked().
//
// The server has a thread for it, the simulator an event for each job.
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
#include "storage/snapshot_check.hpp"
#include "storage/store.hpp"

namespace kvcluster::node {

// --- jobs, beside storage::CheckpointJob, raft::SnapshotRead and raft::SnapshotStore

// Frees what the table has given up, which takes its time.
struct Dispose {
  storage::OldLayers layers;
};
// A spare segment for the log (storage/spare_segments.hpp).
struct MakeSpare {};
// The checkpoint anew, without the free part of its file.
struct Rewrite {};
// Keeps so much of a disk with little room from the log, until the next checkpoint, copy or
// received snapshot begins, which needs it.
struct HoldRoom {
  std::uint64_t bytes = 0;
};
// Releases the views held for snapshots that are being sent; their transfers start anew. No report.
struct EndReads {
  NodeId peer;  // kNoNode: all
};
// A part of a backup, for a client (backups.hpp).
struct BackupRead {
  std::uint64_t backup = 0;
  std::uint64_t reply = 0;  // goes back with the report
  std::uint64_t offset = 0;
  bool begins = true;  // then no bytes are read yet
};
// Releases the backup's view. No report.
struct EndBackup {
  std::uint64_t backup = 0;  // 0: all, because the map must grow
};
using CheckpointerJob =
    std::variant<storage::CheckpointJob, Dispose, MakeSpare, Rewrite, HoldRoom, raft::SnapshotRead,
                 raft::SnapshotStore, EndReads, BackupRead, EndBackup>;

// --- reports

struct CheckpointWritten {
  storage::CheckpointJob job;
  Status status;
  Duration took{};  // where somebody measures it
};
struct Disposed {
  std::uint64_t file_bytes = 0;
};
struct SpareMade {
  Status status;
};
struct Rewritten {
  Result<std::shared_ptr<storage::Environment>> environment;  // where the checkpoint stands now
};
struct RoomHeld {
  Result<std::uint64_t> bytes;  // maybe less than was wanted
};
struct SnapshotChunkRead {
  raft::SnapshotChunk chunk;
};
struct SnapshotNotRead {
  NodeId to;
  Error error;
};
struct SnapshotChunkStored {
  raft::SnapshotStored stored;
  std::optional<storage::InstalledSnapshot> installed;  // adopt it before answering
  std::optional<Error> error;                           // why it was refused
};
struct BackupPartRead {
  std::uint64_t backup = 0;
  std::uint64_t reply = 0;
  bool begins = false;
  raft::EntryId applied{};        // where the backup stands
  std::uint64_t about_bytes = 0;  // of all of it
  Slice data{};                   // empty: the end was reached before
  std::optional<Error> error{};
};
using CheckpointerReport =
    std::variant<CheckpointWritten, Disposed, SpareMade, Rewritten, RoomHeld, SnapshotChunkRead,
                 SnapshotNotRead, SnapshotChunkStored, BackupPartRead>;

class CheckpointWorker {
 public:
  // How a long job leaves the disk and its processor to others; both may be empty.
  struct Pace {
    storage::Rest rest;             // between the parts of a checkpoint
    std::function<bool()> go_on{};  // a spare segment is still wanted, and nothing else waits
  };

  // `store` outlives this object.
  CheckpointWorker(storage::Store& store, std::size_t chunk_bytes, Pace pace)
      : store_(store), chunk_bytes_(chunk_bytes), pace_(std::move(pace)) {}

  [[nodiscard]] std::optional<CheckpointerReport> perform(CheckpointerJob job);

 private:
  using Done = std::optional<CheckpointerReport>;

  [[nodiscard]] Done run(storage::CheckpointJob job);
  [[nodiscard]] Done run(Dispose old);
  [[nodiscard]] Done run(MakeSpare spare);
  [[nodiscard]] Done run(Rewrite rewrite);
  [[nodiscard]] Done run(const HoldRoom& room);
  [[nodiscard]] Done run(const raft::SnapshotRead& read);
  [[nodiscard]] Done run(const raft::SnapshotStore& chunk);
  [[nodiscard]] Done run(const EndReads& end);
  [[nodiscard]] Done run(const BackupRead& read);
  [[nodiscard]] Done run(const EndBackup& end);
  [[nodiscard]] Result<raft::SnapshotChunk> read_chunk(const raft::SnapshotRead& read);
  [[nodiscard]] Result<SnapshotChunkStored> store_chunk(const raft::SnapshotStore& chunk);

  // What is sent is also looked at: the digest of a state may have changed in memory before the
  // checkpoint was written. A receiver would believe it, and outvote who is right.
  struct Sending {
    std::unique_ptr<storage::SnapshotReader> reader;
    std::unique_ptr<storage::SnapshotCheck> check;
    std::uint64_t checked_bytes = 0;

    [[nodiscard]] Status look_at(std::uint64_t offset, const storage::SnapshotReader::Chunk& part);
  };

  storage::Store& store_;
  std::size_t chunk_bytes_;
  Pace pace_;
  std::map<NodeId, Sending> readers_;
  std::map<std::uint64_t, std::unique_ptr<storage::SnapshotReader>> backups_;
  // And what is received: its sender may have looked at the end alone.
  struct Receiving {
    raft::EntryId last;
    std::unique_ptr<storage::SnapshotWriter> writer;
    std::unique_ptr<storage::SnapshotCheck> check = std::make_unique<storage::SnapshotCheck>();
  };
  std::optional<Receiving> receiving_;
};

}  // namespace kvcluster::node
