#include "storage/wal/wal_recovery.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <optional>

#include "base/mutant.hpp"
#include "storage/wal/wal_format.hpp"

namespace kvcluster::storage {
namespace {

constexpr std::string_view kSegmentPrefix = "segment-";
constexpr std::string_view kSparePrefix = "spare-";

std::optional<std::uint64_t> sequence_of(std::string_view name, std::string_view prefix) {
  if (!name.starts_with(prefix)) return std::nullopt;
  name.remove_prefix(prefix.size());
  std::uint64_t sequence = 0;
  const auto [end, error] = std::from_chars(name.data(), name.data() + name.size(), sequence);
  if (error != std::errc{} || end != name.data() + name.size()) return std::nullopt;
  return sequence;
}

std::unexpected<Error> corrupt(std::uint64_t sequence, std::uint64_t offset,
                               std::string_view what) {
  return fail(ErrorCode::kCorruption,
              fmt::format("{}, offset {}: {} (corruption of durable data, not a torn write)",
                          segment_name(sequence), offset, what));
}

class Scanner {
 public:
  Scanner(Disk& disk, const WalIdentity& identity, const ScanOptions& options)
      : disk_(disk), identity_(identity), options_(options) {}

  Status run() {
    KV_TRY(list());
    Status headers = read_headers();
    if (!headers && headers.error().code != ErrorCode::kCorruption) return headers;
    for (std::size_t i = 0; i < headers_.size(); ++i) {
      const bool newest = headers.has_value() && i + 1 == headers_.size();
      KV_TRY(read_segment(headers_[i], i == 0, newest));
      drop_checkpointed(options_.checkpointed, options_.retained_bytes, log_.base, log_.entries);
    }
    return headers;
  }

  // Returns the result of run(). After an error, it holds the part before the corruption.
  ScannedLog& log() { return log_; }

 private:
  Status list() {
    auto sequences = list_segments(disk_);
    if (!sequences) return std::unexpected(std::move(sequences).error());
    sequences_ = std::move(*sequences);
    if (sequences_.empty()) {
      return fail(ErrorCode::kCorruption,
                  fmt::format("{}: the log segments are missing, so this node's votes are unknown. "
                              "Restore the directory, or see docs/runbooks/members.md#a-dead-node",
                              kWalDirectory));
    }
    auto names = disk_.list(kWalDirectory);
    if (!names) return std::unexpected(names.error());
    for (const std::string& name : *names) {
      if (name.starts_with(kSparePrefix))
        log_.spares.push_back(fmt::format("{}/{}", kWalDirectory, name));
    }
    return {};
  }

  // Reads the headers of the live segments. Corruption is ignored in segments that precede a log
  // reset.
  Status read_headers() {
    std::vector<std::uint64_t> earlier;  // these become obsolete at a log reset
    Status status;
    for (const std::uint64_t sequence : sequences_) {
      auto header = read_header(sequence);
      if (!header && header.error().code != ErrorCode::kCorruption) {
        return std::unexpected(std::move(header).error());
      }
      if (header && header->resets_log) {
        log_.obsolete = earlier;
        headers_.clear();
        status = {};
      }
      earlier.push_back(sequence);
      if (!status) continue;
      if (!header) {
        status = std::unexpected(std::move(header).error());
      } else if (!headers_.empty() && headers_.back().sequence + 1 != sequence) {
        status = corrupt(headers_.back().sequence + 1, 0, "the segment is missing");
      } else {
        headers_.push_back(*header);
      }
    }
    return status;
  }

  Result<SegmentHeader> read_header(std::uint64_t sequence) {
    const std::string name = segment_name(sequence);
    auto file = disk_.open(name, OpenMode::kExisting);
    if (!file) return std::unexpected(std::move(file).error());
    Bytes raw(kSegmentHeaderBytes, '\0');
    const auto count = (*file)->read_at(0, raw);
    if (!count) return std::unexpected(count.error());
    auto header = decode_segment_header(BytesView(raw).substr(0, *count), name);
    if (!header) return header;
    if (header->sequence != sequence) {
      return corrupt(sequence, 0,
                     fmt::format("the header has segment number {}", header->sequence));
    }
    if (header->identity != identity_) {
      return fail(ErrorCode::kWrongIdentity,
                  fmt::format("{} was written in another data directory, by node {}. Restore this "
                              "directory's own files. If they are lost, so is the directory. See "
                              "docs/runbooks/members.md#a-dead-node",
                              name, header->identity.node.value()));
    }
    return header;
  }

  Status read_segment(const SegmentHeader& header, bool oldest, bool newest) {
    auto file = disk_.open(segment_name(header.sequence), OpenMode::kExisting);
    if (!file) return std::unexpected(std::move(file).error());
    auto bytes = read_segment_file(**file);
    if (!bytes) return std::unexpected(std::move(bytes).error());
    const auto raw = std::make_shared<const Bytes>(std::move(*bytes));

    if (oldest) {
      log_.base = header.prev;
      log_.terms.reset(header.prev);
    } else if (header.prev != log_.terms.last()) {
      return corrupt(header.sequence, 0, "the segment is not contiguous with the previous one");
    }
    log_.hard_state = header.hard_state;
    log_.segments.push_back({header.sequence, Index{}, raw->size(), header.prev});

    if (newest) log_.file = std::move(*file);
    KV_TRY(replay_records(raw, header.sequence));
    return check_tail(*raw, header, newest);
  }

  Status check_tail(BytesView raw, const SegmentHeader& header, bool newest) {
    if (log_.sealed) return {};
    if (!newest) {
      return corrupt(header.sequence, log_.end, "invalid record before the last segment");
    }
    const auto end = static_cast<std::size_t>(log_.end);
    if (end == kSegmentHeaderBytes) {
      return corrupt(header.sequence, end, "invalid mark at the start of the segment");
    }
    for (const std::size_t mark : find_marks(raw, end, header.sequence)) {
      bool was_durable = mark_at(raw, mark, header.sequence).durable > end;
      if (mutated(Mutant::kTruncateCorruptLog)) was_durable = false;
      if (was_durable) {
        return corrupt(header.sequence, end, "invalid record in a range marked as durable");
      }
      log_.stale_marks.push_back(mark);
    }
    const std::size_t last = raw.find_last_not_of('\0');
    if (!header.recycled && last != Bytes::npos && last >= end) log_.torn_bytes = last + 1 - end;
    if (mutated(Mutant::kTornTailRefused)) {
      if (log_.torn_bytes > 0) return corrupt(header.sequence, end, "invalid record");
    }
    return {};
  }

  // Reads up to the first invalid record, or the seal. The entries share `raw`.
  Status replay_records(const std::shared_ptr<const Bytes>& raw, std::uint64_t sequence) {
    log_.end = kSegmentHeaderBytes;
    log_.marked = kSegmentHeaderBytes;
    log_.chain = chain_start(sequence);
    log_.sealed = false;
    while (!log_.sealed) {
      const auto offset = static_cast<std::size_t>(log_.end);
      const auto record = parse_record(*raw, offset, sequence, log_.chain);
      if (!record) break;
      const bool consistent = record->type == RecordType::kEntry       ? replay_entry(*record, raw)
                              : record->type == RecordType::kTruncate  ? replay_truncation(*record)
                              : record->type == RecordType::kHardState ? replay_hard_state(*record)
                                                                       : true;
      if (!consistent)
        return corrupt(sequence, offset, "the record is inconsistent with the preceding log");
      if (record->type == RecordType::kMark) log_.marked = record->durable;
      log_.sealed = record->type == RecordType::kSeal;
      log_.chain = record->checksum;
      log_.end += record->size;
    }
    return {};
  }

  bool replay_entry(const WalRecord& record, const std::shared_ptr<const Bytes>& owner) {
    const raft::EntryId last = log_.terms.last();
    if (record.index != last.index.next() || record.term < last.term) return false;
    log_.terms.append({record.term, record.index});
    log_.entries.push_back({record.term, record.index, record.kind, Slice(owner, record.payload)});
    if (options_.reader != nullptr) {
      options_.reader->add({record.index, record.index, log_.segments.back().sequence, log_.end,
                            log_.end + record.size, log_.chain});
    }
    Index& max_index = log_.segments.back().max_index;
    max_index = std::max(max_index, record.index);
    return true;
  }

  bool replay_truncation(const WalRecord& record) {
    if (record.index == Index{} || record.index > log_.terms.last().index.next()) return false;
    if (record.index <= log_.base.index) {
      // The truncation removes the base entry, whose segment has already been retired. The live log
      // starts at the truncation point.
      log_.base = {record.term, record.index.prev()};
      log_.terms.reset(log_.base);
      log_.entries.clear();
      return true;
    }
    if (log_.terms.term_at(record.index.prev()) != record.term) return false;
    log_.terms.truncate_from(record.index);
    log_.entries.resize(
        static_cast<std::size_t>(record.index.value() - log_.base.index.value() - 1));
    return true;
  }

  bool replay_hard_state(const WalRecord& record) {
    if (record.term < log_.hard_state.current_term) return false;
    log_.hard_state = record.hard_state;
    return true;
  }

  Disk& disk_;
  const WalIdentity& identity_;
  ScanOptions options_;
  std::vector<std::uint64_t> sequences_;
  std::vector<SegmentHeader> headers_;
  ScannedLog log_;
};

}  // namespace

std::string segment_name(std::uint64_t sequence) {
  return fmt::format("{}/{}{:010}", kWalDirectory, kSegmentPrefix, sequence);
}

std::string spare_name(std::uint64_t sequence) {
  return fmt::format("{}/{}{:010}", kWalDirectory, kSparePrefix, sequence);
}

Result<std::vector<std::uint64_t>> list_segments(Disk& disk) {
  const auto present = disk.exists(kWalDirectory);
  if (!present) return std::unexpected(present.error());
  auto names = *present ? disk.list(kWalDirectory) : std::vector<std::string>{};
  if (!names) return std::unexpected(std::move(names).error());
  std::vector<std::uint64_t> sequences;
  for (const std::string& name : *names) {
    if (const auto sequence = sequence_of(name, kSegmentPrefix)) sequences.push_back(*sequence);
  }
  std::sort(sequences.begin(), sequences.end());
  return sequences;
}

Result<Bytes> read_segment_file(File& file) {
  const auto size = file.size();
  if (!size) return std::unexpected(size.error());
  // Avoid zero-initializing the buffer, which would cost as much as the read.
  Bytes raw;
  Result<std::size_t> count;
  raw.resize_and_overwrite(static_cast<std::size_t>(*size),
                           [&](char* buffer, std::size_t capacity) {
                             count = file.read_at(0, {buffer, capacity});
                             return count.value_or(0);
                           });
  if (!count) return std::unexpected(count.error());
  return raw;
}

Result<bool> is_pristine_log(Disk& disk) {
  const auto present = disk.exists(kWalDirectory);
  if (!present || !*present) return present ? Result<bool>(true) : present;
  const auto names = disk.list(kWalDirectory);
  if (!names) return std::unexpected(names.error());
  for (const std::string& name : *names) {
    const auto sequence = sequence_of(name, kSegmentPrefix);
    if (!sequence) continue;
    if (*sequence != 1) return false;
    auto file = disk.open(segment_name(*sequence), OpenMode::kExisting);
    if (!file) return std::unexpected(std::move(file).error());
    Bytes first(kRecordHeaderBytes, '\0');
    const auto count = (*file)->read_at(kSegmentStartBytes, first);
    if (!count) return std::unexpected(count.error());
    if (first.find_first_not_of('\0') != Bytes::npos) return false;
  }
  return true;
}

Status remove_log(Disk& disk) {
  const auto present = disk.exists(kWalDirectory);
  if (!present) return std::unexpected(present.error());
  if (!*present) return {};
  const auto names = disk.list(kWalDirectory);
  if (!names) return std::unexpected(names.error());
  for (const std::string& name : *names) {
    KV_TRY(disk.remove(fmt::format("{}/{}", kWalDirectory, name)));
  }
  return disk.sync_directory(kWalDirectory);
}

void drop_checkpointed(Index checkpointed, std::uint64_t retained_bytes, raft::EntryId& base,
                       std::vector<raft::Entry>& entries) {
  auto first_retained = std::ranges::upper_bound(entries, checkpointed, {}, &raft::Entry::index);
  for (std::uint64_t bytes = 0; first_retained != entries.begin() && bytes < retained_bytes;) {
    --first_retained;
    bytes += kRecordHeaderBytes + first_retained->payload.size();
  }
  if (first_retained == entries.begin()) return;
  base = std::prev(first_retained)->id();
  entries.erase(entries.begin(), first_retained);
}

Result<ScannedLog> scan_log(Disk& disk, const WalIdentity& identity, const ScanOptions& options) {
  Scanner scanner(disk, identity, options);
  if (auto read = scanner.run(); !read) {
    if (options.intact != nullptr) *options.intact = std::move(scanner.log().entries);
    return std::unexpected(std::move(read).error());
  }
  return std::move(scanner.log());
}

}  // namespace kvcluster::storage
