// Makes persist batches durable and says up to which one they are; the replica keeps the messages
// that vouch for them until then. storage/persist_order.hpp has their order.
//
// The node writes itself, after it has sent what needs no sync, when the log's writer has nothing
// to do, the turn's batches are small, and syncs have been quick of late; otherwise the writer
// does. At small depth waking another thread costs more than it gives; at depth, or on a slow disk,
// the node has better things to do than to wait. A disk that has stalled may well do so again, so
// the writer has it for a while: reads and heartbeats then go on during the next stall. It has it,
// too, while the node's other work makes a stall likely, and while clients read: even the first
// stall is not to be theirs.
//
// Thread-safety: none; the node's.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "base/result.hpp"
#include "node/ports.hpp"
#include "raft/effects.hpp"
#include "storage/persist_order.hpp"
#include "storage/wal.hpp"

namespace kvcluster::node {

// What the log's writer has done in one round.
struct LogWritten {
  std::uint64_t sequence = 0;  // durable up to this batch; 0: none new
  std::uint64_t jobs = 0;      // finished ones, compactions included
  bool compacted = false;
  std::uint64_t syncs = 0;  // 0 or 1
  Duration sync_time{};
  std::uint64_t file_bytes = 0;  // of the log
  bool disk_full = false;        // as storage::Appended has it
  bool reserve_spent = false;    // no room is left even for deletes
  std::optional<Error> error;    // the log has ended
};

// One round of the writer: appends all of `waiting`, and syncs once (group commit). What finds no
// room stays there, for the next round. `now`: a clock, for the time that the sync takes. The
// batches that are durable now stand in `synced`.
[[nodiscard]] LogWritten write_round(storage::Wal& wal, std::deque<storage::WriterJob>& waiting,
                                     Instant (*now)(), std::vector<raft::PersistBatch>& synced);

struct LogCounters {
  std::uint64_t syncs = 0;
  Duration sync_time{};
  std::uint64_t inline_batches = 0;  // written by the node itself
  std::uint64_t queued_batches = 0;  // written by the writer
  std::uint64_t logged_bytes = 0;    // payloads and about 32 bytes an entry
};

class LogWriter {
 public:
  // What the node writes itself.
  struct Options {
    // So long a sync may usually take: above, it costs more than two changes of thread.
    Duration inline_sync = std::chrono::microseconds(500);
    // So long nobody has read.
    Duration without_reads = std::chrono::milliseconds(100);
    // Of one turn; below either.
    std::size_t inline_entries = storage::PersistOrder::kReactorEntries;
    std::size_t inline_bytes = storage::PersistOrder::kReactorBytes;
  };

  // A sync that takes so many times Options::inline_sync is a stall.
  static constexpr int kStallFactor = 40;
  static constexpr Duration kWaryAfterAStall = std::chrono::seconds(10);

  // All outlive this object.
  LogWriter(storage::Wal& wal, Workers& workers, const Machine& machine, const Options& options)
      : wal_(wal),
        workers_(workers),
        machine_(machine),
        inline_sync_(options.inline_sync),
        without_reads_(options.without_reads),
        order_(options.inline_entries, options.inline_bytes),
        file_bytes_(wal.file_bytes()) {}

  // Whether the disk has other work of this node, from now on.
  void expect_stalls(bool expected) { expects_stalls_ = expected; }
  void client_read(Instant at) { wary_until_ = std::max(wary_until_, at + without_reads_); }
  // Takes the batches of one turn, in their order.
  [[nodiscard]] Status start(std::vector<raft::PersistBatch> batches);
  // Call it when the turn's messages are out: writes and syncs what start() left to the node. Gives
  // the newest batch that is durable, 0 when there is none that was not told before.
  [[nodiscard]] Result<std::uint64_t> finish();
  // The same, from the writer. Requires: `written` carries no error.
  [[nodiscard]] std::uint64_t written(const LogWritten& written);
  // Gives up what a durable checkpoint covers, behind all that is queued.
  [[nodiscard]] Status compact(Index through);

  // What is to be done now and then while the log is idle, else nothing: looks for room if the disk
  // was full, and notes in the log up to where it is durable.
  [[nodiscard]] Status rest();

  // The writer has nothing to do: the Wal may be looked at.
  [[nodiscard]] bool idle() const { return order_.idle(); }
  // The writer is about to give log back: file_bytes() will fall.
  [[nodiscard]] bool compacting() const { return compacting_; }
  [[nodiscard]] bool disk_full() const { return disk_full_; }
  // Something waits for room, or would soon.
  [[nodiscard]] bool reserve_spent() const { return reserve_spent_; }
  [[nodiscard]] const LogCounters& counters() const { return counters_; }
  // On the disk, as it was last seen.
  [[nodiscard]] std::uint64_t file_bytes() const {
    return idle() ? wal_.file_bytes() : file_bytes_;
  }

 private:
  [[nodiscard]] Status queue(std::vector<raft::PersistBatch> batches);
  void synced(Duration took);

  storage::Wal& wal_;
  Workers& workers_;
  const Machine& machine_;
  Duration inline_sync_;
  Duration without_reads_;
  storage::PersistOrder order_;
  Duration usual_sync_{};  // a moving average
  Instant wary_until_ = Instant::min();
  bool expects_stalls_ = false;
  bool mark_due_ = true;  // what was found at the start may have none
  bool compacting_ = false;
  bool disk_full_ = false;
  bool reserve_spent_ = false;
  std::uint64_t file_bytes_;
  LogCounters counters_;
};

}  // namespace kvcluster::node
