#include "node/quota.hpp"

#include <algorithm>

namespace kvcluster::node {
namespace {

// A byte of new data needs space in the log, the file, a later checkpoint and a compaction.
constexpr std::uint64_t kCopies = 4;
// A 64-byte change can dirty a 4 KiB page.
constexpr std::uint64_t kPageAmplification = 64;
// Safety margins and the minimum gain of a compaction are 1/8 of the size they apply to.
constexpr std::uint64_t kSlackDivisor = 8;

// Entries up to this size are accepted on any disk, so that clients can always delete.
constexpr std::uint64_t kSmallEntryBytes = 16U << 10U;

std::uint64_t excess(std::uint64_t value, std::uint64_t limit) {
  return value - std::min(value, limit);
}

// The space for a checkpoint that deletes from `live_bytes` of pages, followed by a compaction.
std::uint64_t space_to_shrink(std::uint64_t live_bytes) {
  return std::min(live_bytes, Quota::kMaxReplacedBytes) + live_bytes + live_bytes / kSlackDivisor;
}

}  // namespace

void Quota::update(const Usage& usage) {
  usage_ = usage;
  const std::uint64_t available =
      usage.free_bytes + usage.nodes * excess(usage.file_bytes, usage.live_bytes);
  // The copy that a compaction makes is budgeted below, and must not count twice.
  available_bytes_ = usage.compacting ? std::max(available, available_bytes_) : available;
  const std::uint64_t reusable = available_bytes_ - usage.free_bytes;

  // In the worst case every page that the next checkpoint changes is split.
  const std::uint64_t growth = usage.checkpoint_bytes;
  const std::uint64_t for_data = growth + space_to_shrink(usage.live_bytes + growth);
  const std::uint64_t hysteresis = options_.min_free_bytes / kSlackDivisor;
  const std::uint64_t for_margin = kCopies * (usage.data_bytes / replica::kQuotaMarginDivisor);
  reserve_bytes_ = options_.min_free_bytes + excess(usage.nodes * for_data, reusable);
  required_bytes_ =
      options_.min_free_bytes + excess(usage.nodes * (for_data + for_margin), reusable);
  disk_full_ = usage.free_bytes < required_bytes_ + (disk_full_ ? hysteresis : 0);
  if (disk_full_) required_bytes_ += hysteresis;
}

bool Quota::is_stale(std::uint64_t logged_bytes, std::uint64_t memtable_bytes) const {
  const std::uint64_t written =
      excess(logged_bytes, usage_.logged_bytes) + excess(memtable_bytes, usage_.memtable_bytes);
  return written > headroom_bytes() / (kCopies * kPageAmplification);
}

bool Quota::disk_low() const {
  return headroom_bytes() <= options_.min_free_bytes + kCopies * usage_.checkpoint_bytes;
}

replica::DiskSpace Quota::disk_space() const {
  const auto share_above = [this](std::uint64_t kept) {
    return excess(free_bytes(), kept) / usage_.nodes / kCopies;
  };
  // The limit on the data lies slightly beyond the point at which the disk counts as full.
  // Otherwise writes would be refused before that point, and the node would never report it.
  const std::uint64_t overshoot = options_.min_free_bytes / kSlackDivisor / usage_.nodes;
  const std::uint64_t limit =
      disk_full_ ? 0 : usage_.data_bytes + share_above(required_bytes_) + overshoot;
  return {.state = {.full = disk_full_,
                    .low_space = disk_low(),
                    .max_log_bytes = options_.min_free_bytes / kCopies},
          .free_bytes = free_bytes(),
          .required_bytes = required_bytes_,
          .limit_bytes = limit,
          .hard_limit_bytes = std::max(limit, usage_.data_bytes + share_above(reserve_bytes_)),
          .max_entry_bytes =
              std::max(kSmallEntryBytes, share_above(options_.min_free_bytes / kCopies +
                                                     usage_.nodes * usage_.checkpoint_bytes))};
}

bool Quota::needs_checkpoint(std::uint64_t log_bytes) const {
  return disk_low() &&
         usage_.nodes * (log_bytes + usage_.checkpoint_bytes) > options_.min_free_bytes / kCopies;
}

bool Quota::needs_throttling(std::uint64_t pending_bytes) const {
  // The other half of the headroom is for a running checkpoint, which can exceed its estimate.
  const std::uint64_t share = headroom_bytes() / 2 / kCopies;
  return !disk_full_ && pending_bytes > std::max(share, options_.min_free_bytes / kSlackDivisor);
}

bool Quota::needs_compaction(std::uint64_t growth) const {
  const std::uint64_t live = usage_.live_bytes;
  const std::uint64_t min_gain = std::max(live, options_.min_free_bytes) / kSlackDivisor;
  return excess(usage_.file_bytes + growth, live) > min_gain &&
         free_bytes() < options_.min_free_bytes + usage_.nodes * (growth + usage_.checkpoint_bytes +
                                                                  space_to_shrink(live));
}

bool Quota::compaction_fits() const {
  return free_bytes() >= usage_.nodes * usage_.live_bytes + options_.min_free_bytes / kSlackDivisor;
}

std::uint64_t Quota::headroom_bytes() const {
  return excess(free_bytes(), required_bytes_) / usage_.nodes;
}

}  // namespace kvcluster::node
