// The write-ahead log (WAL): Raft's entries, term and vote.
//
// Segments are zero-filled ahead of the writer, so a sync changes no metadata. A recycled segment
// gets a new sequence number, which invalidates its old checksums. Checksums are chained, so no
// stale record can follow a truncated tail. Each write begins with a mark that records the durable
// offset. Recovery truncates a torn tail after that offset, and reports invalid data before it as
// corruption. See docs/internals/format.md.
//
// A failed write or sync is fatal, including kDiskFull. It is never retried, and all later calls
// return the same error.
//
// Thread-safety: must be used by one thread at a time. This is the WAL writer, or the event loop
// for small batches.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/result.hpp"
#include "raft/configuration.hpp"
#include "raft/effects.hpp"
#include "raft/log_entry.hpp"
#include "storage/disk.hpp"
#include "storage/wal/log_terms.hpp"
#include "storage/wal/spare_segments.hpp"
#include "storage/wal/wal_reader.hpp"

namespace kvcluster::storage {

struct WalOptions {
  std::uint64_t segment_bytes = 64U << 20U;
  // The step by which the active segment grows.
  std::uint64_t grow_bytes = 1U << 20U;
  // The maximum number of spare segments that an idle log keeps.
  std::size_t spare_segments = 2;
  // The write buffer is flushed without waiting for sync() once it reaches this size.
  std::size_t write_buffer_bytes = 4U << 20U;
  // append() rejects batches larger than this.
  std::uint64_t max_batch_bytes = 256U << 20U;
  // Size of the checkpointed entries that open() still loads, for lagging followers.
  std::uint64_t retained_bytes = 32U << 20U;
};

// The log's owner, stored in every segment header.
struct WalIdentity {
  NodeId node;
  raft::Incarnation incarnation{};

  friend bool operator==(const WalIdentity&, const WalIdentity&) = default;
};

// A byte position in the log.
struct WalPosition {
  std::uint64_t sequence = 0;  // segment number
  std::uint64_t offset = 0;    // offset in the segment file

  friend auto operator<=>(const WalPosition&, const WalPosition&) = default;
};

struct WalRecovered;
struct SegmentHeader;
struct ScannedLog;

class Wal {
 public:
  // Durably creates the "wal" directory and an empty first segment.
  // Requires: no segments exist.
  [[nodiscard]] static Status create(Disk& disk, const WalOptions& options,
                                     const WalIdentity& identity);

  // Reads all segments, truncates a torn tail and syncs the rest. `disk` must outlive the Wal.
  // Entries through `checkpointed` are compacted, except for WalOptions::retained_bytes.
  // Errors: kCorruption naming file and offset (see wal_salvage.hpp); kVersionMismatch;
  // kWrongIdentity; kIo.
  [[nodiscard]] static Result<WalRecovered> open(Disk& disk, const WalOptions& options,
                                                 const WalIdentity& identity,
                                                 Index checkpointed = {});

  // Durably creates a segment after `newest` that starts an empty log. The next open() deletes all
  // older segments.
  [[nodiscard]] static Status recreate(Disk& disk, const WalOptions& options,
                                       const WalIdentity& identity, std::uint64_t newest,
                                       const raft::HardState& hard_state);

  ~Wal();
  Wal(const Wal&) = delete;
  Wal& operator=(const Wal&) = delete;

  // Appends a batch: log reset, hard state, truncation, then entries. A reset is durable on return,
  // and the rest after the next sync(). The batch may be empty.
  // Requires: entries are consecutive, and a truncation starts inside the log.
  // Errors: kLimitExceeded: the batch is too large and was ignored. All others are fatal.
  [[nodiscard]] Status append(const raft::PersistBatch& batch);

  // Makes all appended batches durable with one write and one sync.
  [[nodiscard]] Status sync();

  // Writes a mark with the durable offset, without a sync. Call it when idle, so that recovery can
  // distinguish corruption of the last batch from a torn write.
  [[nodiscard]] Status write_mark();

  // Discards all entries and continues after `base`, the end of a snapshot. Durable on return.
  [[nodiscard]] Status reset(raft::EntryId base, const raft::HardState& hard_state);

  // Hands the closed segments whose entries are all at or before `through` to spares(). If an
  // earlier call passed a higher index, that index is used instead.
  // Requires: a durable checkpoint includes all entries up to `through`.
  [[nodiscard]] Status compact(Index through);
  // While set, compact() deletes the spare segments and closes a large active segment early, so
  // that it can be deleted too. Thread-safe.
  void set_disk_low(bool low) { disk_low_ = low; }

  [[nodiscard]] WalPosition durable_position() const;
  // Whether a mark covers everything that is durable. See write_mark().
  [[nodiscard]] bool all_marked() const { return marked_ == durable_; }
  [[nodiscard]] WalPosition appended_position() const;
  [[nodiscard]] raft::EntryId base() const { return terms_.base(); }
  [[nodiscard]] raft::EntryId last() const { return terms_.last(); }
  [[nodiscard]] const raft::HardState& hard_state() const { return hard_state_; }
  [[nodiscard]] std::size_t segment_count() const { return segments_.size(); }
  // The size of all segments, including spare ones.
  [[nodiscard]] std::uint64_t file_bytes() const;
  [[nodiscard]] WalReader& reader() { return reader_; }
  [[nodiscard]] SpareSegments& spares() { return spares_; }

 private:
  struct Segment {
    std::uint64_t sequence = 0;
    Index max_index;  // highest index ever written to the segment
    std::uint64_t bytes = 0;
    raft::EntryId prev;  // last log entry when the segment was created
  };

  Wal(Disk& disk, const WalOptions& options, const WalIdentity& identity);
  void adopt(ScannedLog& log);
  [[nodiscard]] Status make_durable(Disk& disk);

  [[nodiscard]] Status poison(Error error);
  [[nodiscard]] Status allocate(std::uint64_t bytes);
  [[nodiscard]] Status grow_to(std::uint64_t end);
  [[nodiscard]] Status rotate(std::uint64_t bytes, const SegmentHeader& header);
  [[nodiscard]] Result<SpareSegments::Spare> prepare_segment(std::uint64_t bytes);
  [[nodiscard]] Status retire_oldest();
  [[nodiscard]] Status release_space();
  [[nodiscard]] Status flush();
  void begin_write();
  void encode_batch(const raft::PersistBatch& batch);
  [[nodiscard]] SegmentHeader next_header(raft::EntryId prev,
                                          const raft::HardState& hard_state) const;
  [[nodiscard]] std::uint64_t end() const { return written_ + pending_.size(); }

  Disk& disk_;
  WalOptions options_;
  WalIdentity identity_;
  std::optional<Error> poisoned_;
  std::atomic<bool> disk_low_ = false;

  std::vector<Segment> segments_;  // oldest first; the last is the active segment
  SpareSegments spares_;
  std::unique_ptr<File> file_;   // the active segment, described by the fields below
  bool sealed_ = false;          // accepts no more records
  std::uint64_t allocated_ = 0;  // zero-filled or recycled size
  std::uint64_t written_ = 0;    // end offset of the data written to the file
  std::uint64_t durable_ = 0;    // Invariant: durable_ <= written_ <= allocated_
  std::uint64_t marked_ = 0;     // durable offset recorded in the newest mark
  bool unsynced_ = false;        // records (not only marks) were written since the last sync
  bool vote_pending_ = false;    // a term or a vote was appended since the last sync
  std::uint32_t chain_ = 0;      // checksum of the last record
  Bytes pending_;                // appended, not yet written

  WalReader reader_{disk_};
  LogTerms terms_;
  Index compacted_;  // entries through this index are no longer needed
  raft::HardState hard_state_;
};

struct WalRecovered {
  std::unique_ptr<Wal> wal;
  raft::HardState hard_state;
  raft::EntryId log_base;  // the entry just before `entries`
  std::vector<raft::Entry> entries;
  std::uint64_t torn_bytes = 0;  // size of the truncated, unacknowledged tail
};

}  // namespace kvcluster::storage
