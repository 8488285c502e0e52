#include "storage/wal/damaged_log.hpp"

#include <algorithm>
#include <memory>
#include <utility>

#include "storage/wal/wal_format.hpp"
#include "storage/wal/wal_recovery.hpp"

namespace kvcluster::storage {
namespace {

Result<Bytes> read_whole_segment(Disk& disk, std::uint64_t sequence) {
  const auto file = disk.open(segment_name(sequence), OpenMode::kExisting);
  if (!file) return std::unexpected(file.error());
  return read_segment_file(**file);
}

class DamagedLogReader {
 public:
  DamagedLogReader(DamagedLog& log, Index checkpointed) : log_(log), checkpointed_(checkpointed) {}

  // Ignores the header, because the first mark repeats it.
  void read_segment(const std::shared_ptr<const Bytes>& raw, std::uint64_t sequence, bool newest) {
    log_.end.reset();
    const auto marks = find_marks(*raw, kSegmentHeaderBytes, sequence);
    std::uint64_t durable = newest ? 0 : raw->size();
    for (const std::size_t mark : marks)
      durable = std::max(durable, mark_at(*raw, mark, sequence).durable);
    std::size_t offset = 0;
    for (const std::size_t mark : marks) {
      if (mark < offset) continue;
      if (offset >= durable) break;  // the rest is a torn write
      offset = mark;
      for (std::optional record = mark_at(*raw, mark, sequence); record;
           record = parse_record(*raw, offset, sequence, record->checksum)) {
        replay(*record, raw);
        offset += record->size;
      }
    }
  }

 private:
  void replay(const WalRecord& record, const std::shared_ptr<const Bytes>& owner) {
    switch (record.type) {
      case RecordType::kMark:
        log_.hard_state.current_term = record.hard_state.current_term;
        log_.hard_state.voted_for = record.hard_state.voted_for;
        return continue_after(record.last);
      case RecordType::kHardState:
        log_.hard_state = record.hard_state;
        return;
      case RecordType::kTruncate:
        return continue_after({record.term, record.index.prev()});
      case RecordType::kEntry:
        return append({record.term, record.index, record.kind, Slice(owner, record.payload)});
      case RecordType::kSeal:
        return;
    }
  }

  // Two logs that end with the same entry are identical (dissertation, 3.5), so it does not matter
  // which records were skipped.
  void continue_after(raft::EntryId last) {
    log_.end = last;
    while (!log_.entries.empty() && log_.entries.back().index > last.index) log_.entries.pop_back();
    if (log_.last() != last && last.index <= checkpointed_) {
      log_.base = last;
      log_.entries.clear();
    }
    if (log_.last() == last) log_.later_configuration.reset();
  }

  void append(raft::Entry entry) {
    const raft::EntryId last = log_.last();
    const bool follows =
        log_.end == last && entry.index == last.index.next() && entry.term >= last.term;
    log_.end = entry.id();
    if (follows) {
      log_.entries.push_back(std::move(entry));
    } else if (entry.kind == raft::EntryKind::kConfiguration) {
      log_.later_configuration = std::move(entry);
    }
  }

  DamagedLog& log_;
  Index checkpointed_;
};

// Every entry is followed by a mark, so that later damage costs as few entries as possible. The
// marks can claim that everything is durable, because the file is synced before it is renamed.
Status write_log_copy(File& file, const SegmentHeader& header, const DamagedLog& log) {
  Bytes pending = encode_segment_header(header);
  std::uint64_t written = 0;
  std::uint32_t chain = chain_start(header.sequence);
  const auto add_mark = [&](raft::EntryId last) {
    const std::uint64_t position = written + pending.size();
    encode_mark(header.sequence, {position, log.hard_state, last}, position, pending, chain);
  };
  add_mark(log.base);
  for (const raft::Entry& entry : log.entries) {
    encode_entry(entry, pending, chain);
    add_mark(entry.id());
    if (pending.size() < WalOptions().write_buffer_bytes) continue;
    KV_TRY(file.write_at(written, pending));
    written += pending.size();
    pending.clear();
  }
  pending.append(kOverheadBytes, '\0');
  KV_TRY(file.write_at(written, pending));
  return file.sync_data();
}

}  // namespace

bool DamagedLog::completes(raft::EntryId checkpoint) const {
  return end == last() &&
         (base == checkpoint ||
          std::ranges::find(entries, checkpoint, &raft::Entry::id) != entries.end());
}

Result<DamagedLog> read_damaged_log(Disk& disk, Index checkpointed, std::uint64_t retained_bytes) {
  const auto sequences = list_segments(disk);
  if (!sequences) return std::unexpected(sequences.error());
  DamagedLog log;
  DamagedLogReader reader(log, checkpointed);
  for (const std::uint64_t sequence : *sequences) {
    auto raw = read_whole_segment(disk, sequence);
    if (!raw) return std::unexpected(raw.error());
    reader.read_segment(std::make_shared<const Bytes>(std::move(*raw)), sequence,
                        sequence == sequences->back());
    drop_checkpointed(checkpointed, retained_bytes, log.base, log.entries);
    log.newest_segment = sequence;
  }
  log.hard_state.commit_index = std::max(log.hard_state.commit_index, checkpointed);
  return log;
}

Status rewrite_log(Disk& disk, const WalIdentity& identity, const DamagedLog& log) {
  const SegmentHeader header{.sequence = log.newest_segment + 1,
                             .identity = identity,
                             .prev = log.base,
                             .hard_state = log.hard_state,
                             .resets_log = true};
  const auto file = disk.open(kTempSegmentName, OpenMode::kCreateNew);
  if (!file) return std::unexpected(file.error());
  KV_TRY(write_log_copy(**file, header, log));
  KV_TRY(disk.rename(kTempSegmentName, segment_name(header.sequence)));
  return disk.sync_directory(kWalDirectory);
}

Result<WalIdentity> read_log_owner(Disk& disk) {
  auto sequences = list_segments(disk);
  if (!sequences) return std::unexpected(sequences.error());
  std::ranges::reverse(*sequences);
  for (const std::uint64_t sequence : *sequences) {
    const auto raw = read_whole_segment(disk, sequence);
    if (!raw) return std::unexpected(raw.error());
    if (const auto header = decode_segment_header(*raw, segment_name(sequence)))
      return header->identity;
  }
  return fail(ErrorCode::kCorruption, "no log segment has a valid header");
}

}  // namespace kvcluster::storage
