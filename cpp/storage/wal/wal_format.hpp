// The WAL segment format: a header followed by records. Each write starts with a "mark", a record
// that states how much of the segment is durable. See docs/internals/format.md, "WAL".
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/result.hpp"
#include "raft/log_entry.hpp"
#include "storage/wal/wal.hpp"

namespace kvcluster::storage {

inline constexpr std::uint16_t kWalVersion = 2;
inline constexpr std::size_t kSegmentHeaderBytes = 512;
inline constexpr std::size_t kRecordHeaderBytes = 28;
inline constexpr std::size_t kHardStateBytes = kRecordHeaderBytes + 8;
inline constexpr std::size_t kTruncateBytes = kRecordHeaderBytes;
inline constexpr std::size_t kSealBytes = kRecordHeaderBytes;
inline constexpr std::size_t kMarkBytes = kRecordHeaderBytes + 44;
// kSealWriteBytes is the size of the final write to a segment. kOverheadBytes is the space reserved
// for each write in addition to its records: a leading mark, a trailing mark (which must always fit
// after a vote), and the final write.
inline constexpr std::size_t kSealWriteBytes = kMarkBytes + kSealBytes;
inline constexpr std::size_t kOverheadBytes = kMarkBytes + kMarkBytes + kSealWriteBytes;
// Every segment starts with a mark that duplicates the header's state in a different sector.
inline constexpr std::size_t kSegmentStartBytes = kSegmentHeaderBytes + kMarkBytes;

struct SegmentHeader {
  // The segment number. It is never reused within a log, so it also distinguishes the current
  // records in a recycled file from stale ones.
  std::uint64_t sequence = 0;
  WalIdentity identity;
  raft::EntryId prev;  // last log entry when the segment was created
  raft::HardState hard_state;
  // If true, the log restarts after `prev`, and all older segments are obsolete.
  bool resets_log = false;
  // If true, the file was recycled, so stale data rather than zeros follows the last record.
  bool recycled = false;
};

// Returns exactly kSegmentHeaderBytes bytes.
[[nodiscard]] Bytes encode_segment_header(const SegmentHeader& header);
// `name` is used in error messages. Errors: kCorruption, kVersionMismatch.
[[nodiscard]] Result<SegmentHeader> decode_segment_header(BytesView in, const std::string& name);

// These values are part of the file format and must not be reused. Zero denotes unwritten space.
enum class RecordType : std::uint8_t {
  kMark = 1,       // starts a write; see MarkContent
  kHardState = 2,  // term, vote, commit index
  kTruncate = 3,   // removes entries from `index` on; `term` is the preceding entry's term
  kEntry = 4,
  kSeal = 5,  // ends a segment; durable before the next segment is created
};

struct WalRecord {
  RecordType type{};
  raft::EntryKind kind{};  // kEntry only
  Term term;
  Index index;
  BytesView payload;           // kEntry only
  raft::HardState hard_state;  // kHardState, or kMark without the commit index
  raft::EntryId last;          // kMark only: last log entry before the mark
  std::uint64_t durable = 0;   // kMark only: durable offset
  std::uint32_t checksum = 0;
  std::size_t size = 0;  // encoded size, including the header
};

// Returns the initial value of a segment's checksum chain.
[[nodiscard]] std::uint32_t chain_start(std::uint64_t sequence);

// These functions append one record to `out` and set `chain` to its checksum.
void encode_entry(const raft::Entry& entry, Bytes& out, std::uint32_t& chain);
void encode_hard_state(const raft::HardState& state, Bytes& out, std::uint32_t& chain);
void encode_truncate(Index from, Term prev_term, Bytes& out, std::uint32_t& chain);
void encode_seal(raft::EntryId last, Bytes& out, std::uint32_t& chain);

// The state of the log at the time a mark is written.
struct MarkContent {
  std::uint64_t durable = 0;   // offset below which the segment is known to be durable
  raft::HardState hard_state;  // the commit index is not written
  raft::EntryId last;
};
// Appends a mark that will be stored at file offset `position`. A mark restarts the checksum chain,
// so it can be verified even if earlier records are corrupt.
void encode_mark(std::uint64_t sequence, const MarkContent& content, std::uint64_t position,
                 Bytes& out, std::uint32_t& chain);

// Parses the record at `offset` in `segment`, which holds the file contents starting at file offset
// `base`. Returns nullopt if the record is invalid or does not continue `chain`.
[[nodiscard]] std::optional<WalRecord> parse_record(BytesView segment, std::size_t offset,
                                                    std::uint64_t sequence, std::uint32_t chain,
                                                    std::uint64_t base = 0);

// Returns the offsets of all valid marks at or after `from`, in ascending order. The data between
// the marks may be corrupt.
[[nodiscard]] std::vector<std::size_t> find_marks(BytesView segment, std::size_t from,
                                                  std::uint64_t sequence);
// Parses the mark at an offset returned by find_marks().
[[nodiscard]] WalRecord mark_at(BytesView segment, std::size_t offset, std::uint64_t sequence);

// Returns true if a valid mark at or after `offset` proves that the data at `offset` was durable.
[[nodiscard]] bool known_durable_at(BytesView segment, std::size_t offset, std::uint64_t sequence);

}  // namespace kvcluster::storage
