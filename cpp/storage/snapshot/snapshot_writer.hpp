// Writes a snapshot stream into a new LMDB environment (checkpoint directory). Once the stream is
// complete and its digest is verified, the new environment replaces the active one.
//
// Thread-safety: all calls must come from the same thread, normally the checkpointer.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "storage/checkpoint/checkpoint.hpp"
#include "storage/directory/identity.hpp"
#include "storage/snapshot/snapshot_parser.hpp"

namespace kvcluster::storage {

// A snapshot that is durable and active on disk. The table's owner must then call
// LayeredTable::replace_base(environment) and StateMachine::restore(meta.state_machine).
struct InstalledSnapshot {
  CheckpointMeta meta;
  std::shared_ptr<Environment> environment;
};

class SnapshotWriter {
 public:
  // An all-zero `cluster` accepts a snapshot from any cluster. `store` must outlive the writer and
  // can have only one writer at a time.
  // Errors: kDiskFull, kIo.
  [[nodiscard]] static Result<std::unique_ptr<SnapshotWriter>> begin(CheckpointStore& store,
                                                                     const ClusterId& cluster);
  // Deletes the new environment unless it was installed.
  ~SnapshotWriter();

  // Returns the number of bytes received so far.
  [[nodiscard]] std::uint64_t next_offset() const { return received_; }
  [[nodiscard]] const std::shared_ptr<Environment>& environment() const { return environment_; }

  // Omits the records for which `predicate` is true. The state checksum must not cover them.
  void omit(bool (*predicate)(kv::Space, BytesView key)) { is_omitted_ = predicate; }

  // Appends a chunk. Errors:
  // - kInvalidArgument if offset != next_offset(). The chunk is ignored.
  // - kCorruption, kWrongIdentity, kVersionMismatch. Restart the transfer with a new writer.
  // - kDiskFull, kIo.
  [[nodiscard]] Status write(std::uint64_t offset, BytesView data);

  // Verifies that the stream is complete and that its last applied entry is `last`, then durably
  // makes it the active checkpoint. A crash leaves either the old checkpoint or the new one.
  // Errors: kCorruption leaves the old checkpoint active. kIo and kDiskFull are fatal.
  [[nodiscard]] Result<InstalledSnapshot> finish(const raft::EntryId& last);
  // Like finish(), but accepts any last applied entry.
  [[nodiscard]] Result<InstalledSnapshot> finish_at_any_index();
  // Like finish(), but for a copy of the local checkpoint. Preserves the watch history.
  [[nodiscard]] Result<InstalledSnapshot> finish_copy();

 private:
  struct PendingRecord {
    kv::Space space;
    std::size_t offset;
    std::size_t key_size;
    std::size_t value_size;
  };

  SnapshotWriter(CheckpointStore& store, const ClusterId& cluster,
                 std::shared_ptr<Environment> environment);
  [[nodiscard]] Result<InstalledSnapshot> install(CheckpointMeta meta);
  [[nodiscard]] Status add(const SnapshotRecord& record);
  [[nodiscard]] Status store_batch(const CheckpointMeta* meta);

  CheckpointStore& store_;
  SnapshotParser parser_;
  std::shared_ptr<Environment> environment_;
  bool (*is_omitted_)(kv::Space, BytesView key) = nullptr;
  std::uint64_t received_ = 0;
  Bytes batch_;  // keys and values that are not yet in the environment
  std::vector<PendingRecord> batch_records_;
};

}  // namespace kvcluster::storage
