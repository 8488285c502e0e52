// Decides which thread writes each persist batch, and tracks which batches are durable and may be
// acknowledged (dissertation, figure 3.1: "updated on stable storage before responding").
//
// A batch is written either inline by the event loop or by the WAL writer thread. Writes are never
// concurrent or reordered. The event loop writes only while the writer is idle, and hands over its
// unwritten batches before any newer one. A sync therefore covers a prefix of the batches, and a
// single sequence number describes what is durable.
//
// This class uses no I/O, threads or clocks, so the server and the simulator share it.
//
// Thread-safety: used only by the event loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <variant>
#include <vector>

#include "raft/effects.hpp"

namespace kvcluster::storage {

// A job for the WAL writer: a batch to append, or an index to compact through.
using WriterJob = std::variant<raft::PersistBatch, Index>;

class PersistOrder {
 public:
  using Batches = std::vector<raft::PersistBatch>;

  // Batches that reach either limit go to the writer thread, even on a fast disk.
  static constexpr std::size_t kMaxInlineEntries = 64;
  static constexpr std::size_t kMaxInlineBytes = 16U << 10U;
  // Bytes counted per entry in addition to its payload.
  static constexpr std::size_t kEntryOverhead = 32;

  explicit PersistOrder(std::size_t max_inline_entries = kMaxInlineEntries,
                        std::size_t max_inline_bytes = kMaxInlineBytes)
      : max_inline_entries_(max_inline_entries), max_inline_bytes_(max_inline_bytes) {}

  // Accepts the batches of one event loop iteration. Returns, in order, the batches to submit to
  // the writer now. The others are added to inline_batches(). If `allow_inline` is true, the
  // event loop may block on the disk for small batches.
  // Requires: sequence numbers increase across all calls.
  [[nodiscard]] Batches start(Batches batches, bool allow_inline);

  // Returns the batches that the event loop must write and sync itself, in order.
  [[nodiscard]] const Batches& inline_batches() const { return inline_batches_; }
  // Reports that all inline batches are durable. Requires: inline_batches() is not empty.
  void inline_synced();

  // Registers a compaction job. Returns the batches that must be submitted to the writer before it.
  [[nodiscard]] Batches begin_compaction();
  // Reports that the writer has completed `jobs` jobs (batches and compactions) and synced through
  // the batch `sequence`, which is 0 if none of the jobs was a batch.
  // Requires: these jobs were submitted to the writer.
  void writer_synced(std::uint64_t sequence, std::uint64_t jobs);

  // Returns the sequence number through which all batches are durable, or 0 if it has not advanced
  // since the last call. A batch without writes is durable as soon as its predecessors are.
  [[nodiscard]] std::uint64_t release();

  // Returns true if the writer has no jobs, so the event loop may access the log.
  [[nodiscard]] bool idle() const { return writer_jobs_ == 0; }
  // Returns the total size of all batches so far: payloads plus kEntryOverhead per entry.
  [[nodiscard]] std::uint64_t logged_bytes() const { return logged_bytes_; }

 private:
  struct PendingBatch {
    std::uint64_t sequence = 0;
    bool has_writes = false;
  };

  void track(const raft::PersistBatch& batch);
  [[nodiscard]] bool fits_inline(const Batches& batches) const;
  // Assigns the inline batches, followed by `batches`, to the writer and returns them.
  [[nodiscard]] Batches hand_over(Batches batches);

  std::size_t max_inline_entries_;
  std::size_t max_inline_bytes_;
  std::deque<PendingBatch> pending_;  // Invariant: sorted by sequence number
  Batches inline_batches_;            // Invariant: empty unless idle()
  std::uint64_t writer_jobs_ = 0;
  std::uint64_t newest_ = 0;   // highest sequence number passed to start()
  std::uint64_t durable_ = 0;  // Invariant: durable_ <= newest_
  std::uint64_t logged_bytes_ = 0;
};

}  // namespace kvcluster::storage
