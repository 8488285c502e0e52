#include "node/disk_space.hpp"

#include <algorithm>
#include <chrono>

namespace kvcluster::node {

namespace {

constexpr std::uint64_t kSegmentsKept = 4;
// What a log that has given back all still takes, with the successor that it holds.
constexpr std::uint64_t kSegmentsOfEmptyLog = 3;
// To empty the checkpoint's file takes a list of all its pages, in one piece: free pages here and
// there are of no use for it. And a few pages besides.
constexpr std::uint64_t kFreeListShare = 512;
constexpr std::uint64_t kEmptyStateShare = 32;  // of a segment

}  // namespace

void DiskSpace::measured(const Measured& room) {
  free_bytes_ = room.free_bytes;
  // Disks are smaller than this, sums of it fit.
  const std::uint64_t free = std::min(room.free_bytes, UINT64_MAX / 4);
  const std::uint64_t unlogged = free + room.held_bytes;
  const std::uint64_t usable = unlogged + room.unused_bytes;
  const std::uint64_t margin = low_water_bytes_ / 4;
  // The log cannot use what is free in the checkpoint's file.
  const std::uint64_t for_log = kSegmentsKept * room.segment_bytes;
  // A segment more than writes are taken again with, for a checkpoint that has to take some of it.
  log_share_bytes_ =
      for_log + 2 * room.segment_bytes + kSegmentsOfEmptyLog * room.smallest_segment_bytes;
  // Beyond the log's share, for the checkpoints that deletes need.
  const std::uint64_t reserve = std::max(low_water_bytes_, log_share_bytes_ + room.segment_bytes);
  const std::uint64_t free_list = room.file_bytes / kFreeListShare;
  const std::uint64_t least = reserve + free_list + room.checkpoint_bytes;
  needed_bytes_ = least;
  // Above the marks below, so that taking this ends no write that is accepted.
  const std::uint64_t spare = usable - std::min(usable, least + margin);
  const std::uint64_t log_spare = free - std::min(free, for_log + room.segment_bytes);
  spare_bytes_ = std::min(spare, log_spare);
  if (usable < least || free < for_log) {
    below_mark_ = true;
  } else if (usable >= least + margin && free >= for_log + room.segment_bytes) {
    below_mark_ = false;
  }
  last_room_ = unlogged < free_list + room.segment_bytes;
  flush_fits_ = unlogged >= free_list + room.segment_bytes / kEmptyStateShare;
  scarce_ = unlogged < low_water_bytes_ + margin || usable < least + margin + room.checkpoint_bytes;
}

void DiskSpace::applying(Instant now, bool waits, Index applied, Index committed) {
  constexpr auto kMostDelay = std::chrono::seconds(1);
  if (applied >= committed) {
    behind_ = false;
    awaited_ = Index{};
  } else if (applied < awaited_) {
    behind_ |= now - awaited_since_ > kMostDelay;
  } else {
    behind_ &= now - awaited_since_ > kMostDelay;
    awaited_ = waits || behind_ ? committed : Index{};
    awaited_since_ = now;
  }
}

std::uint64_t DiskSpace::log_share_bytes(std::uint64_t log_bytes) const {
  return log_share_bytes_ - std::min(log_share_bytes_, log_bytes);
}

}  // namespace kvcluster::node
