#include "storage/wal/wal.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "storage/wal/wal_format.hpp"
#include "storage/wal/wal_recovery.hpp"

namespace kvcluster::storage {
namespace {

std::uint64_t encoded_size(const raft::PersistBatch& batch) {
  std::uint64_t size = 0;
  if (batch.hard_state) size += kHardStateBytes;
  if (batch.truncate_from) size += kTruncateBytes;
  for (const raft::Entry& entry : batch.entries) size += kRecordHeaderBytes + entry.payload.size();
  return size;
}

Status sync_segment(File& file) {
  if (mutated(Mutant::kNoSync)) return {};
  if (mutated(Mutant::kSyncRetried)) return file.sync_data() ? Status() : file.sync_data();
  return file.sync_data();
}

}  // namespace

Wal::Wal(Disk& disk, const WalOptions& options, const WalIdentity& identity)
    : disk_(disk),
      options_(options),
      identity_(identity),
      spares_(disk, options.segment_bytes, options.spare_segments) {
  KV_CHECK(options.segment_bytes >= kSegmentStartBytes + kOverheadBytes,
           "a segment must hold its header");
}

Wal::~Wal() = default;

Status Wal::create(Disk& disk, const WalOptions& options, const WalIdentity& identity) {
  KV_TRY(disk.make_directory(kWalDirectory));
  KV_TRY(disk.sync_directory(""));
  Wal wal(disk, options, identity);
  wal.sealed_ = true;  // there is no segment before the first
  return wal.rotate(0, wal.next_header({}, {}));
}

Status Wal::recreate(Disk& disk, const WalOptions& options, const WalIdentity& identity,
                     std::uint64_t newest, const raft::HardState& hard_state) {
  Wal wal(disk, options, identity);
  wal.sealed_ = true;  // never append to the existing segments
  SegmentHeader header = wal.next_header({}, hard_state);
  header.sequence = newest + 1;
  header.resets_log = true;
  return wal.rotate(0, header);
}

Result<WalRecovered> Wal::open(Disk& disk, const WalOptions& options, const WalIdentity& identity,
                               Index checkpointed) {
  std::unique_ptr<Wal> wal(new Wal(disk, options, identity));
  auto log = scan_log(disk, identity,
                      {.reader = &wal->reader_,
                       .checkpointed = checkpointed,
                       .retained_bytes = options.retained_bytes});
  if (!log) return std::unexpected(std::move(log).error());
  wal->adopt(*log);
  // Erase the marks that a torn write left. They would look valid once new records precede them.
  for (const std::uint64_t mark : log->stale_marks) {
    KV_TRY(wal->file_->write_at(mark, Bytes(kMarkBytes, '\0')));
  }
  KV_TRY(wal->make_durable(disk));
  for (const std::uint64_t sequence : log->obsolete) {
    KV_TRY(disk.remove(segment_name(sequence)));
    KV_TRY(disk.sync_directory(kWalDirectory));
  }
  for (const std::string& name : log->spares) {
    KV_TRY(wal->spares_.adopt(name));
  }
  if (log->base != wal->base()) KV_TRY(wal->compact(log->base.index));
  WalRecovered recovered;
  recovered.hard_state = log->hard_state;
  recovered.log_base = log->base;
  recovered.entries = std::move(log->entries);
  recovered.torn_bytes = log->torn_bytes;
  recovered.wal = std::move(wal);
  return recovered;
}

// The recovered tail may exist only in the page cache, after a kill or a failed sync. A failed sync
// leaves its pages marked clean, so everything after the last mark is written again.
Status Wal::make_durable(Disk& disk) {
  Bytes tail(static_cast<std::size_t>(written_ - marked_), '\0');
  const auto count = file_->read_at(marked_, tail);
  if (!count) return std::unexpected(count.error());
  if (*count < tail.size()) {
    return fail(ErrorCode::kIo, fmt::format("{} was truncated during recovery",
                                            segment_name(segments_.back().sequence)));
  }
  if (!tail.empty()) KV_TRY(file_->write_at(marked_, tail));
  KV_TRY(file_->sync_data());
  return disk.sync_directory(kWalDirectory);
}

void Wal::adopt(ScannedLog& log) {
  for (const ScannedSegment& segment : log.segments) {
    segments_.push_back({segment.sequence, segment.max_index, segment.bytes, segment.prev});
  }
  file_ = std::move(log.file);
  sealed_ = log.sealed;
  allocated_ = segments_.back().bytes;
  written_ = log.end;
  durable_ = log.end;
  marked_ = log.marked;
  chain_ = log.chain;
  terms_ = std::move(log.terms);
  hard_state_ = log.hard_state;
}

Status Wal::poison(Error error) {
  if (!poisoned_) poisoned_ = error;
  return std::unexpected(std::move(error));
}

Status Wal::append(const raft::PersistBatch& batch) {
  if (poisoned_) return std::unexpected(*poisoned_);
  if (batch.log_reset) {
    KV_TRY(reset(*batch.log_reset, batch.hard_state.value_or(hard_state_)));
    raft::PersistBatch rest;
    rest.truncate_from = batch.truncate_from;
    rest.entries = batch.entries;
    return append(rest);
  }
  const std::uint64_t size = encoded_size(batch);
  if (size == 0) return {};
  if (size > options_.max_batch_bytes) {
    return fail(ErrorCode::kLimitExceeded,
                fmt::format("batch of {} bytes exceeds the WAL limit of {} bytes", size,
                            options_.max_batch_bytes));
  }
  KV_TRY(allocate(size));
  begin_write();
  pending_.reserve(pending_.size() + static_cast<std::size_t>(size) + kMarkBytes);
  encode_batch(batch);
  if (pending_.size() >= options_.write_buffer_bytes) return flush();
  return {};
}

void Wal::begin_write() {
  if (!pending_.empty()) return;
  encode_mark(segments_.back().sequence, {durable_, hard_state_, terms_.last()}, written_, pending_,
              chain_);
  marked_ = durable_;
}

void Wal::encode_batch(const raft::PersistBatch& batch) {
  if (batch.hard_state) {
    KV_CHECK(batch.hard_state->current_term >= hard_state_.current_term,
             "the term must not decrease");
    const bool voted = batch.hard_state->current_term != hard_state_.current_term ||
                       batch.hard_state->voted_for != hard_state_.voted_for;
    vote_pending_ |= voted;
    hard_state_ = *batch.hard_state;
    encode_hard_state(hard_state_, pending_, chain_);
  }
  if (batch.truncate_from) {
    terms_.truncate_from(*batch.truncate_from);
    encode_truncate(*batch.truncate_from, terms_.last().term, pending_, chain_);
  }
  for (const raft::Entry& entry : batch.entries) {
    terms_.append(entry.id());
    const std::uint64_t begin = end();
    const std::uint32_t chain = chain_;
    encode_entry(entry, pending_, chain_);
    reader_.add({entry.index, entry.index, segments_.back().sequence, begin, end(), chain});
  }
  if (!batch.entries.empty()) {
    Index& max_index = segments_.back().max_index;
    max_index = std::max(max_index, batch.entries.back().index);
  }
}

Status Wal::flush() {
  if (pending_.empty()) return {};
  if (auto status = file_->write_at(written_, pending_); !status) {
    return poison(std::move(status).error());
  }
  written_ += pending_.size();
  unsynced_ = true;
  if (pending_.capacity() > 2 * options_.write_buffer_bytes) {
    Bytes().swap(pending_);  // assignment would keep the capacity
  } else {
    pending_.clear();
  }
  return {};
}

Status Wal::sync() {
  if (poisoned_) return std::unexpected(*poisoned_);
  if (pending_.empty() && !unsynced_) return {};
  KV_TRY(flush());
  if (auto synced = sync_segment(*file_); !synced) return poison(std::move(synced).error());
  durable_ = written_;
  unsynced_ = false;
  // Write a mark right after a vote. Otherwise recovery could mistake a corrupt vote record for a
  // torn write, and the node could vote twice.
  if (std::exchange(vote_pending_, false)) return write_mark();
  return {};
}

Status Wal::write_mark() {
  if (poisoned_) return std::unexpected(*poisoned_);
  const bool nothing_new = marked_ == durable_ || unsynced_ || !pending_.empty();
  if (nothing_new || sealed_ || end() + kMarkBytes + kSealWriteBytes > allocated_) return {};
  begin_write();
  KV_TRY(flush());
  unsynced_ = false;  // a mark need not be durable
  return {};
}

Status Wal::reset(raft::EntryId base, const raft::HardState& hard_state) {
  if (poisoned_) return std::unexpected(*poisoned_);
  KV_CHECK(hard_state.current_term >= hard_state_.current_term, "the term must not decrease");
  SegmentHeader header = next_header(base, hard_state);
  header.resets_log = true;
  KV_TRY(rotate(0, header));
  hard_state_ = hard_state;
  terms_.reset(base);
  while (segments_.size() > 1) KV_TRY(retire_oldest());
  return {};
}

Status Wal::compact(Index through) {
  if (poisoned_) return std::unexpected(*poisoned_);
  const std::uint64_t oldest = segments_.front().sequence;
  compacted_ = std::max(compacted_, through);
  const auto can_retire = [this] {
    return segments_.size() > 1 && segments_.front().max_index <= compacted_;
  };
  if (can_retire()) spares_.shrink();  // the log has not needed these since the last compaction
  while (can_retire()) KV_TRY(retire_oldest());
  if (disk_low_) KV_TRY(release_space());
  const Index to = segments_.front().prev.index;
  const bool retired = segments_.front().sequence != oldest;
  if (retired && to > terms_.base().index) terms_.advance_base(to);
  return {};
}

std::uint64_t Wal::file_bytes() const {
  std::uint64_t bytes = spares_.file_bytes();
  for (const Segment& segment : segments_) bytes += segment.bytes;
  return bytes;
}

WalPosition Wal::durable_position() const { return {segments_.back().sequence, durable_}; }
WalPosition Wal::appended_position() const { return {segments_.back().sequence, end()}; }

}  // namespace kvcluster::storage
