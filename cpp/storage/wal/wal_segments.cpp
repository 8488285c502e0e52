// Segment management: growing the active segment, starting the next one, retiring the oldest.
#include <fmt/format.h>

#include <algorithm>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "storage/wal/wal.hpp"
#include "storage/wal/wal_format.hpp"
#include "storage/wal/wal_recovery.hpp"

namespace kvcluster::storage {
namespace {

constexpr std::uint64_t kEmptySegmentBytes = kSegmentStartBytes + kOverheadBytes;

}  // namespace

// Ensures that a write of `bytes` and the seal fit into the allocated part of the active segment.
Status Wal::allocate(std::uint64_t bytes) {
  if (!sealed_) {
    const std::uint64_t needed = end() + kOverheadBytes + bytes;
    if (needed <= allocated_) return {};
    // Switching to a spare segment is faster than growing a file.
    const bool has_spare = spares_.has(kEmptySegmentBytes + bytes);
    if (needed <= options_.segment_bytes && !has_spare) return grow_to(needed);
  }
  return rotate(bytes, next_header(terms_.last(), hard_state_));
}

Status Wal::grow_to(std::uint64_t end) {
  const std::uint64_t target =
      std::min(options_.segment_bytes, std::max(end, allocated_ + options_.grow_bytes));
  if (auto filled = file_->fill_zero(allocated_, target); !filled) {
    return poison(std::move(filled).error());
  }
  allocated_ = target;
  segments_.back().bytes = target;
  return {};
}

SegmentHeader Wal::next_header(raft::EntryId prev, const raft::HardState& hard_state) const {
  SegmentHeader header;
  header.sequence = segments_.empty() ? 1 : segments_.back().sequence + 1;
  header.identity = identity_;
  header.prev = prev;
  header.hard_state = hard_state;
  return header;
}

// Returns a file that can hold `bytes` of records. It is not a segment until it is renamed.
Result<SpareSegments::Spare> Wal::prepare_segment(std::uint64_t bytes) {
  const std::uint64_t needed = kEmptySegmentBytes + bytes;
  if (auto spare = spares_.take(needed)) return *std::move(spare);
  auto file = disk_.open(kTempSegmentName, OpenMode::kCreateNew);
  if (!file) return std::unexpected(std::move(file).error());
  const std::uint64_t ahead = std::min(needed + options_.grow_bytes, options_.segment_bytes);
  KV_TRY((*file)->fill_zero(0, std::max(needed, ahead)));
  return SpareSegments::Spare{kTempSegmentName, false};
}

// The old segment's seal and the new header are durable before the rename. So a segment with a
// successor is always complete, and an invalid header always means corruption.
Status Wal::rotate(std::uint64_t bytes, const SegmentHeader& header) {
  auto prepared = prepare_segment(bytes);
  if (!prepared) return poison(std::move(prepared).error());
  std::uint32_t chain = chain_start(header.sequence);
  const auto run = [&]() -> Status {
    if (!sealed_) {
      begin_write();
      encode_seal(terms_.last(), pending_, chain_);
      KV_TRY(flush());
      KV_TRY(file_->sync_data());
    }
    SegmentHeader written = header;
    written.recycled = prepared->recycled;
    auto file = disk_.open(prepared->name, OpenMode::kExisting);
    if (!file) return std::unexpected(std::move(file).error());
    const auto size = (*file)->size();
    if (!size) return std::unexpected(size.error());
    // The mark duplicates the header in another sector, so the vote survives corruption of either.
    Bytes start = encode_segment_header(written);
    encode_mark(header.sequence, {kSegmentHeaderBytes, header.hard_state, header.prev},
                kSegmentHeaderBytes, start, chain);
    KV_TRY((*file)->write_at(0, start));
    KV_TRY((*file)->sync_data());
    KV_TRY(disk_.rename(prepared->name, segment_name(header.sequence)));
    file_ = std::move(*file);
    allocated_ = *size;
    if (mutated(Mutant::kNoDirectorySync)) return {};
    return disk_.sync_directory(kWalDirectory);
  };
  if (auto status = run(); !status) return poison(std::move(status).error());
  segments_.push_back({header.sequence, Index{}, allocated_, header.prev});
  sealed_ = false;
  written_ = kSegmentStartBytes;
  durable_ = kSegmentStartBytes;
  marked_ = kSegmentStartBytes;  // the segment has no records yet
  unsynced_ = false;
  vote_pending_ = false;
  chain_ = chain;
  return {};
}

Status Wal::release_space() {
  if (auto removed = spares_.remove_all(); !removed) return poison(std::move(removed).error());
  const bool is_large = allocated_ > 2 * (kEmptySegmentBytes + options_.grow_bytes);
  if (segments_.size() > 1 || !is_large) return {};
  KV_TRY(rotate(0, next_header(terms_.last(), hard_state_)));
  return segments_.front().max_index <= compacted_ ? retire_oldest() : Status();
}

// Syncs the directory for each segment, so that the remaining segments are consecutive after a
// crash.
Status Wal::retire_oldest() {
  KV_CHECK(segments_.size() > 1, "cannot retire the active segment");
  const Segment oldest = segments_.front();
  const std::string name = segment_name(oldest.sequence);
  const bool keep = !disk_low_;
  const auto run = [&]() -> Status {
    KV_TRY(keep ? disk_.rename(name, spare_name(oldest.sequence)) : disk_.remove(name));
    return disk_.sync_directory(kWalDirectory);
  };
  if (auto status = run(); !status) return poison(std::move(status).error());
  reader_.drop_through(oldest.sequence);
  segments_.erase(segments_.begin());
  if (keep) spares_.add_retired(spare_name(oldest.sequence), oldest.bytes);
  return {};
}

}  // namespace kvcluster::storage
