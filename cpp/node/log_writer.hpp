// Writes and syncs the Raft core's batches of log writes (raft::PersistBatch), in the order that
// storage/wal/persist_order.hpp defines.
//
// The event loop writes and syncs a small batch inline, which saves a single client two thread
// switches. The writer thread takes the batch instead if the thread is already busy, or if the sync
// might block reads and heartbeats: the disk is slow, has stalled recently, or has other work.
// Even a fast disk stalls at times, so the thread also takes it while other clients are reading.
//
// Thread-safety: none.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "base/result.hpp"
#include "node/ports.hpp"
#include "raft/effects.hpp"
#include "storage/wal/persist_order.hpp"
#include "storage/wal/wal.hpp"

namespace kvcluster::node {

// The result of one call to write_jobs().
struct LogWritten {
  std::uint64_t sequence = 0;  // last durable batch, or 0 if no batch was synced
  std::uint64_t jobs = 0;      // completed jobs, including compactions
  std::uint64_t syncs = 0;     // 0 or 1
  Duration sync_time{};
  std::uint64_t file_bytes = 0;  // size of the log on disk
  std::optional<Error> error;    // fatal
};

// Runs on the writer thread. Performs and removes all jobs in `pending`, then syncs once
// (group commit). `now` is used to time the sync. Batches that became durable are moved to
// `synced`.
[[nodiscard]] LogWritten write_jobs(storage::Wal& wal, std::deque<storage::WriterJob>& pending,
                                    Instant (*now)(), std::vector<raft::PersistBatch>& synced);

struct LogCounters {
  std::uint64_t syncs = 0;
  Duration sync_time{};
  std::uint64_t inline_batches = 0;  // written by the event loop
  std::uint64_t queued_batches = 0;  // written by the writer
  std::uint64_t logged_bytes = 0;    // payloads plus about 32 bytes per entry
};

class LogWriter {
 public:
  // Limits for inline writes.
  struct Options {
    // Maximum average duration of a sync.
    Duration inline_sync = std::chrono::microseconds(500);
    // The batches of one event loop iteration are written inline only if their total size is
    // below both limits.
    std::size_t inline_entries = storage::PersistOrder::kMaxInlineEntries;
    std::size_t inline_bytes = storage::PersistOrder::kMaxInlineBytes;
  };

  // A sync that takes this many times Options::inline_sync is a stall. After a stall, inline writes
  // are disabled for kStallBackoff.
  static constexpr int kStallFactor = 40;
  static constexpr Duration kStallBackoff = std::chrono::seconds(10);

  // Inline writes are disabled for this long after a read that they could have delayed. Rare reads,
  // such as health checks, then cost a single writer little.
  static constexpr Duration kReadBackoff = std::chrono::milliseconds(20);

  // `wal`, `workers` and `machine` must outlive this object.
  LogWriter(storage::Wal& wal, Workers& workers, const Machine& machine, const Options& options)
      : wal_(wal),
        workers_(workers),
        machine_(machine),
        inline_sync_(options.inline_sync),
        order_(options.inline_entries, options.inline_bytes),
        file_bytes_(wal.file_bytes()) {}

  // Submits the batches of one iteration, in order. `disk_busy` is true while the worker is using
  // the disk.
  [[nodiscard]] Status start(std::vector<raft::PersistBatch> batches, bool disk_busy = false);
  // Reports a read by a client other than the one that is writing.
  void on_concurrent_read() { back_off(kReadBackoff); }
  // Writes and syncs the inline batches. Call it after the iteration's messages were sent. Returns
  // the sequence number of the newest durable batch, or 0 if that has not advanced.
  [[nodiscard]] Result<std::uint64_t> finish();
  // Handles a report from the writer thread. The return value is the same as for finish().
  // Requires: the report has no error.
  [[nodiscard]] std::uint64_t written(const LogWritten& written);
  // Queues the removal of the entries that a durable checkpoint covers.
  [[nodiscard]] Status compact(Index through);

  // Periodic work while the log is idle: deletes obsolete segments and marks the durable offset.
  [[nodiscard]] Status maintain();

  // Returns true if the writer thread has no work, so the caller may use the Wal.
  [[nodiscard]] bool idle() const { return order_.idle(); }
  [[nodiscard]] const LogCounters& counters() const { return counters_; }
  // The last known size of the log on disk.
  [[nodiscard]] std::uint64_t file_bytes() const {
    return idle() ? wal_.file_bytes() : file_bytes_;
  }

 private:
  [[nodiscard]] Status queue(std::vector<raft::PersistBatch> batches);
  void record_sync(Duration elapsed);
  void back_off(Duration duration);

  storage::Wal& wal_;
  Workers& workers_;
  const Machine& machine_;
  Duration inline_sync_;
  storage::PersistOrder order_;
  Duration average_sync_{};  // a moving average
  Instant backoff_until_ = Instant::min();
  // The durable offset has yet to be recorded in the WAL. Initially true, because the previous
  // process may have crashed before recording it.
  bool mark_due_ = true;
  std::uint64_t file_bytes_;
  LogCounters counters_;
};

}  // namespace kvcluster::node
