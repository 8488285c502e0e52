// How a Wal gets room: growing the newest segment, turning to the next, retiring the oldest.
#include <fmt/format.h>

#include <algorithm>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "storage/wal.hpp"
#include "storage/wal_format.hpp"
#include "storage/wal_recovery.hpp"

namespace kvcluster::storage {
namespace {

constexpr std::uint64_t kEmptySegmentBytes = kSegmentStartBytes + kOverheadBytes;

}  // namespace

// Invariant: after it, a write of `bytes` and the seal fit into what is allocated, and if the batch
// has entries the reserve is left besides; that for entries, too, unless the disk is full.
Status Wal::make_room(std::uint64_t bytes, bool has_entries) {
  auto found = find_room(bytes, has_entries ? reserves() : 0);
  // That a vote found its reserve says nothing about the disk.
  if (has_entries || !found) disk_full_ = !found && !poisoned_;
  if (!disk_full_ || !has_entries || sealed_) return found;
  const std::uint64_t needed = end() + kOverheadBytes + bytes + options_.reserve_bytes;
  return needed <= capacity() ? grow_to(needed) : found;
}

Status Wal::find_room(std::uint64_t bytes, std::uint64_t reserve) {
  if (!sealed_) {
    const std::uint64_t needed = end() + kOverheadBytes + bytes + reserve;
    // A spare segment needs no new room.
    const bool has_spare = spares_.count() > 0 && fits_segment(bytes);
    if (needed <= allocated_ || (needed <= capacity() && !has_spare)) return grow_to(needed);
  }
  return turn(bytes, next_header(terms_.last(), hard_state_));
}

bool Wal::reserve_spent() const {
  const std::uint64_t rest = options_.reserve_bytes + options_.entry_reserve_bytes / 2;
  return disk_full_ && allocated_ < end() + kOverheadBytes + rest;
}

Status Wal::restore_reserve() {
  if (poisoned_) return std::unexpected(*poisoned_);
  if (!disk_full_) return {};
  auto found = make_room(0, true);
  return disk_full_ ? Status() : found;
}

Status Wal::grow_to(std::uint64_t end) {
  if (end <= allocated_) return {};
  KV_TRY(hold_successor());
  const std::uint64_t step = small_ ? options_.reserve_bytes : options_.grow_bytes;
  std::uint64_t target = std::min(capacity(), std::max(end, allocated_ + step));
  auto filled = file_->fill_zero(allocated_, target);
  if (!filled && filled.error().code == ErrorCode::kDiskFull && target > end) {
    target = end;
    filled = file_->fill_zero(allocated_, target);
  }
  if (!filled) {
    // Only zeroes beyond the end were written, if anything: nothing is lost, and nothing taken.
    if (filled.error().code == ErrorCode::kDiskFull) return filled;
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

// Whether a batch of so many bytes can start a segment of the usual size.
bool Wal::fits_segment(std::uint64_t bytes) const {
  return kEmptySegmentBytes + reserves() + bytes <= options_.segment_bytes;
}

// A file with room for `bytes` of records, not yet a segment.
Result<SpareSegments::Spare> Wal::prepare_segment(std::uint64_t bytes) {
  if (fits_segment(bytes)) {
    if (auto spare = spares_.take()) return *std::move(spare);
  }
  const std::uint64_t needed = smallest_segment_bytes() + bytes;
  const std::string name = kUnfinishedName;
  const std::uint64_t held = holds_successor_ ? smallest_segment_bytes() : 0;
  auto file = disk_.open(name, held > 0 ? OpenMode::kExisting : OpenMode::kCreateNew);
  if (!file) return std::unexpected(std::move(file).error());
  const std::uint64_t ahead =
      small_ ? needed : std::min(needed + options_.grow_bytes, options_.segment_bytes);
  auto filled = (*file)->fill_zero(held, std::max(needed, ahead));
  if (!filled && filled.error().code == ErrorCode::kDiskFull && ahead > needed) {
    filled = (*file)->fill_zero(held, needed);
  }
  if (!filled) {
    // What is held stays; else the first error is the one to tell.
    if (held == 0) static_cast<void>(disk_.remove(name));
    return std::unexpected(std::move(filled).error());
  }
  holds_successor_ = false;
  return SpareSegments::Spare{name, false};
}

// A log without room to turn to another segment gives nothing back, however little of it is needed.
Status Wal::hold_successor() {
  // A long one does not wait until room is scarce: something else may take all of it at once.
  const bool has_much_to_give = file_bytes() > small_segment_bytes();
  if (holds_successor_ || !(small_ || has_much_to_give)) return {};
  const auto run = [&]() -> Status {
    auto file = disk_.open(kUnfinishedName, OpenMode::kCreateNew);
    if (!file) return std::unexpected(std::move(file).error());
    const Status filled = (*file)->fill_zero(0, smallest_segment_bytes());
    if (!filled && filled.error().code == ErrorCode::kDiskFull) {
      KV_TRY(disk_.remove(kUnfinishedName));
    }
    return filled;
  };
  const Status held = run();
  holds_successor_ = held.has_value();
  return held || held.error().code == ErrorCode::kDiskFull ? Status() : poison(held.error());
}

// The old segment is whole and sealed before the new one has a name; the new one's header is
// durable before it has a name. So a segment that is followed by another is complete, and none
// without a valid header was ever made by us.
Status Wal::turn(std::uint64_t bytes, const SegmentHeader& header) {
  auto prepared = prepare_segment(bytes);
  if (!prepared) {
    if (prepared.error().code == ErrorCode::kDiskFull) {
      return std::unexpected(std::move(prepared).error());
    }
    return poison(std::move(prepared).error());
  }
  std::uint32_t chain = chain_start(header.sequence);
  const auto run = [&]() -> Status {
    if (!sealed_) {
      begin_write();
      encode_seal(terms_.last(), pending_, chain_);
      KV_TRY(flush());
      KV_TRY(file_->sync_data());
    }
    SegmentHeader written = header;
    written.recycled = prepared->used;
    auto file = disk_.open(prepared->name, OpenMode::kExisting);
    if (!file) return std::unexpected(std::move(file).error());
    const auto size = (*file)->size();
    if (!size) return std::unexpected(size.error());
    // The mark repeats the header, in another sector: damage to one of them loses no vote.
    Bytes start = encode_segment_header(written);
    encode_mark(header.sequence, {kSegmentHeaderBytes, header.hard_state, header.prev},
                kSegmentHeaderBytes, start, chain);
    KV_TRY((*file)->write_at(0, start));
    KV_TRY((*file)->sync_data());
    KV_TRY(disk_.rename(prepared->name, segment_name(header.sequence)));
    if (!mutated(Mutant::kNoDirectorySync)) KV_TRY(disk_.sync_directory(kWalDirectory));
    file_ = std::move(*file);
    allocated_ = *size;
    return {};
  };
  if (auto status = run(); !status) return poison(std::move(status).error());
  segments_.push_back({header.sequence, Index{}, allocated_, header.prev});
  sealed_ = false;
  written_ = kSegmentStartBytes;
  durable_ = kSegmentStartBytes;
  marked_ = kSegmentStartBytes;  // nothing is there that a mark could tell of
  unsynced_ = false;
  vote_pending_ = false;
  chain_ = chain;
  return {};
}

Status Wal::retire_through(Index through) {
  while (segments_.size() > 1 && segments_.front().max_index <= through) KV_TRY(retire_oldest());
  return {};
}

std::uint64_t Wal::fresh_segment_bytes() const {
  return std::min(smallest_segment_bytes() + options_.grow_bytes, options_.segment_bytes);
}

std::uint64_t Wal::smallest_segment_bytes() const { return kEmptySegmentBytes + reserves(); }

Status Wal::shrink(Index through, bool checkpointed) {
  if (auto removed = spares_.remove_all(); !removed) return poison(std::move(removed).error());
  const bool holds_more = sealed_ || std::ranges::any_of(segments_, [&](const Segment& segment) {
                            return segment.max_index > through;
                          });
  const bool used_up = end() > kSegmentStartBytes && room_bytes() == 0;
  // While entries keep coming no checkpoint covers all of it; the next does, if they go elsewhere.
  const bool from_better_times = checkpointed && !sealed_ && allocated_ > small_segment_bytes();
  const bool worth_it = used_up || allocated_ >= 2 * smallest_segment_bytes();
  if (holds_more ? !from_better_times : !worth_it) return {};
  // A turn that gives nothing back yet leaves the old segment's room behind: it needs some anew.
  const std::uint64_t room = holds_more ? smallest_segment_bytes() : 0;
  const Status turned = turn(room, next_header(terms_.last(), hard_state_));
  if (!turned && !poisoned_) return {};  // there is no room for it yet
  KV_TRY(turned);
  return retire_through(through);
}

// One directory sync each, so that after a crash the segments that are left follow each other.
Status Wal::retire_oldest() {
  KV_CHECK(segments_.size() > 1, "the newest segment stays");
  const Segment oldest = segments_.front();
  const std::string name = segment_name(oldest.sequence);
  const bool keep = !small_ && oldest.bytes == options_.segment_bytes && !spares_.complete();
  const auto run = [&]() -> Status {
    KV_TRY(keep ? disk_.rename(name, spare_name(oldest.sequence)) : disk_.remove(name));
    return disk_.sync_directory(kWalDirectory);
  };
  if (auto status = run(); !status) return poison(std::move(status).error());
  segments_.erase(segments_.begin());
  if (keep) spares_.add_used(spare_name(oldest.sequence));
  return {};
}

}  // namespace kvcluster::storage
