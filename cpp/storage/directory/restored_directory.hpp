// Restores a backup by creating a new data directory from a snapshot stream.
//
// The directory does not belong to a cluster yet. The node started on it bootstraps a new cluster
// whose other members start empty. The new cluster's first log entry (replica::Genesis) follows the
// snapshot's last entry.
//
// Not thread-safe.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "raft/configuration.hpp"
#include "storage/checkpoint/checkpoint.hpp"
#include "storage/directory/data_directory.hpp"
#include "storage/snapshot/snapshot_writer.hpp"

namespace kvcluster::storage {

// This marker file prevents a node from mistaking a partial restore for a new data directory.
inline constexpr const char* kRestoreMarkerFile = "unfinished-restore";
// The settings of the node's last start that a backup records. Until a restored directory has
// formed its cluster, they are those of the backup, and kNeedsPasswordFile exists if it had one.
inline constexpr const char* kSettingsFile = "SETTINGS";
inline constexpr const char* kNeedsPasswordFile = "NEEDS_PASSWORD";
inline constexpr std::size_t kMaxSettingsBytes = 4096;

// The upper limit for `min_revision`, and for the revision (log index) at which any cluster starts.
// It leaves 7 * 10^12 revisions below 2^53, up to which Lua, JavaScript and Prometheus represent
// integers exactly.
inline constexpr Index kMinRevisionLimit{9'000'000'000'000'000};

// Returns the `min_revision` that the directory was restored with, or 0. Errors: kCorruption, kIo.
[[nodiscard]] Result<Index> read_min_revision(Disk& disk);
// Returns the time given to RestoredDirectory::resume_ttls(), if any. Errors: kCorruption, kIo.
[[nodiscard]] Result<std::optional<WallMillis>> read_resume_time(Disk& disk);
// Returns the values in kSettingsFile by name, if it exists. Errors: kCorruption, kIo.
[[nodiscard]] Result<std::map<Bytes, Bytes>> read_settings(Disk& disk);

class RestoredDirectory {
 public:
  // Starts a restore into `path`. `incarnation` is the new directory's random ID (identity.hpp).
  // `min_revision` is a lower bound for the new cluster's revisions.
  // Errors: kInvalidArgument if `path` is not empty (its contents are preserved) or `min_revision`
  // exceeds kMinRevisionLimit; kBusy if a node is using `path`; kIo; kDiskFull.
  [[nodiscard]] static Result<std::unique_ptr<RestoredDirectory>> begin(
      const std::string& path, NodeId node, const raft::Incarnation& incarnation,
      Index min_revision = {});
  // Deletes an unfinished restore. After a crash the files remain, but nodes refuse to start on
  // them.
  ~RestoredDirectory();

  // Appends the next chunk of the stream. Errors: see SnapshotWriter::write().
  [[nodiscard]] Status feed(BytesView data);
  // Makes each key start in the new cluster with the TTL that it had left at the wall clock time
  // `time`. Requires: finish() has not been called. Errors: kIo, kDiskFull.
  [[nodiscard]] Status resume_ttls(WallMillis time);
  // Keeps the settings that the backup has recorded. The same requirement and errors apply.
  [[nodiscard]] Status keep_settings(BytesView text);
  // Durably completes the restore. Errors: kCorruption if the stream is incomplete; kIo; kDiskFull.
  [[nodiscard]] Status finish();

 private:
  RestoredDirectory(std::unique_ptr<DataDirectory> directory, const Identity& identity,
                    bool created);

  Identity identity_;
  bool created_;  // true if begin() created the directory
  bool finished_ = false;
  // Declaration order matters: later members depend on earlier ones and are destroyed first.
  std::unique_ptr<DataDirectory> directory_;
  std::unique_ptr<CheckpointStore> checkpoints_;
  std::unique_ptr<SnapshotWriter> writer_;
};

}  // namespace kvcluster::storage
