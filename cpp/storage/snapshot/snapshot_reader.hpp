// Reads a durable checkpoint as a byte stream for a peer (dissertation, 5.1).
//
// A reader holds a read transaction, which prevents LMDB from reusing pages. Destroy the reader as
// soon as the transfer ends.
//
// Thread-safety: must be used by one thread at a time, normally the checkpointer.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "base/bytes.hpp"
#include "base/digest.hpp"
#include "base/result.hpp"
#include "storage/checkpoint/checkpoint.hpp"
#include "storage/directory/identity.hpp"
#include "storage/snapshot/snapshot_format.hpp"

namespace kvcluster::storage {

class SnapshotReader {
 public:
  struct Chunk {
    Slice data;
    bool done = false;  // true for the last chunk
  };

  // Errors: kNotFound when there is no checkpoint yet; kIo; kLimitExceeded (too many readers).
  [[nodiscard]] static Result<std::unique_ptr<SnapshotReader>> open(
      const std::shared_ptr<Environment>& environment, const ClusterId& cluster);
  ~SnapshotReader();

  [[nodiscard]] const CheckpointMeta& meta() const { return meta_; }
  [[nodiscard]] std::uint64_t last_offset() const { return last_offset_; }
  [[nodiscard]] SnapshotPosition position() const {
    return {data_size_of(buffer_offset_ + buffer_.size(), counts_), data_size_};
  }

  // Returns `max_bytes` starting at `offset`, or fewer at the end of the stream. Offsets must not
  // decrease. The caller may reread the last chunk with any size, or skip ahead to resume an
  // earlier transfer.
  // Errors: kInvalidArgument if `offset` is out of range; kCorruption. Restart with a new reader.
  [[nodiscard]] Result<Chunk> read(std::uint64_t offset, std::size_t max_bytes);
  // Encodes the chunk after the last one that was read. The next read() reports any error.
  void encode_ahead(std::size_t chunk_bytes) {
    static_cast<void>(fill(last_offset_ - buffer_offset_ + 2 * chunk_bytes));
  }

 private:
  SnapshotReader(ReadTransaction view, CheckpointMeta meta);
  [[nodiscard]] Status fill(std::size_t min_bytes);
  void encode_records(std::size_t min_bytes);
  void emit(const Bytes& encoded);

  ReadTransaction view_;
  CheckpointMeta meta_;
  std::uint64_t data_size_ = 0;
  std::unique_ptr<ReadCursor> cursor_;
  std::size_t space_ = 0;
  SpaceCounts counts_{};
  Blake2b256 hash_;
  Status status_;
  bool eof_ = false;
  Bytes buffer_;                     // encoded bytes
  std::uint64_t buffer_offset_ = 0;  // stream offset of buffer_[0]
  std::uint64_t last_offset_ = 0;    // offset of the most recent read()
};

// Encodes `table` as a snapshot stream and passes it to `sink` in chunks of about 1 MiB.
// Requires: `meta` describes `table`, which is not modified during the call.
// Errors: any error returned by `sink`. Throws kv::CorruptRecord before the stream is complete.
using SnapshotSink = std::function<Status(BytesView)>;
[[nodiscard]] Status write_snapshot(const kv::Table& table, const ClusterId& cluster,
                                    const CheckpointMeta& meta, const SnapshotSink& sink);

}  // namespace kvcluster::storage
