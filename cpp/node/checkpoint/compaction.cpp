#include "node/checkpoint/compaction.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/check.hpp"

namespace kvcluster::node {
namespace {

// The pause after a compaction is this minimum plus a multiple of the compaction's duration.
constexpr auto kMinCompactionPause = std::chrono::seconds(1);
constexpr int kCompactionPauseFactor = 4;
// On a full disk, the file is compacted again once 1/16 of its data has changed.
constexpr std::uint64_t kChangedDivisor = 16;

}  // namespace

bool Compaction::due(Instant now, const Activity& activity) const {
  const Quota& quota = node_.quota;
  const storage::LayeredTable& table = node_.store.table();
  if (changed_bytes_ == 0 || table.hides_base(kv::Space::kData) || !quota.compaction_fits())
    return false;
  // Deleting an old file frees space more cheaply than a compaction, so it goes first.
  if (quota.needs_compaction()) return !disposal_.holds_files();
  if (now < pause_until_) return false;
  const storage::TreeUsage file = table.usage();
  if (quota.disk_full() && !activity.is_streaming) {
    // A checkpoint is cheaper too, and often frees enough space.
    if (!checkpointed_while_full_ && activity.can_checkpoint) return false;
    // Scattered deletes leave pages half empty, which the page counts do not show. The amount of
    // changes serves as an estimate.
    return changed_bytes_ >= file.used_bytes / kChangedDivisor;
  }
  if (is_long()) {
    // The time without a checkpoint so far predicts the time until the next one.
    const Duration expected = std::chrono::seconds(file.used_bytes / short_bytes_);
    if (activity.is_streaming || activity.is_checkpoint_due ||
        now - quiet_since_ < std::max(expected, min_quiet_))
      return false;
  }
  // A busy node tolerates more unused pages, because its next checkpoints will reuse them.
  // While a snapshot or backup is being read, no page is reused. A compaction then frees nothing,
  // but it ends the growth, because the reader stays on the old file.
  const bool is_busy = !activity.is_idle || activity.is_streaming;
  const std::uint64_t tolerated = is_busy ? 2 * file.used_bytes : 0;
  // On a small disk, that growth could use up the free space before the file has the minimum size.
  const bool is_large = file.file_bytes >= min_file_bytes_ ||
                        (activity.is_streaming && file.unused_bytes() > quota.headroom_bytes());
  return is_large && file.unused_bytes() > file.used_bytes + tolerated;
}

bool Compaction::growth_would_stall_writes() const {
  constexpr std::uint64_t kMarginDivisor = 16;  // a few checkpoints of a large file
  return is_long() && node_.quota.needs_compaction(live_bytes() / kMarginDivisor);
}

Status Compaction::begin(Instant now) {
  KV_CHECK(!in_progress(), "a compaction is already in progress");
  progress_.emplace("compaction", now);
  started_at_ = now;
  const bool is_needed = node_.quota.needs_compaction() || node_.quota.disk_full();
  may_cancel_ = is_long() && !is_needed;
  if (is_long() && is_needed) {
    node_.ports.log.warn(
        fmt::format("compacting {} bytes of data, because only {} bytes of the disk are free. "
                    "Writes may wait until it ends. Add disk space, or see "
                    "docs/runbooks/members.md#shrink-a-large-file",
                    live_bytes(), node_.quota.free_bytes()),
        {{"event", "long_compaction"}, {"bytes", live_bytes()}});
  }
  return submit(CompactFile::Step::kFirst);
}

Status Compaction::submit(CompactFile::Step step) {
  constexpr std::uint64_t kStepsPerSecond = 8;
  return node_.ports.workers.submit_job(CompactFile{step, short_bytes_ / kStepsPerSecond});
}

Status Compaction::on_advanced(Instant now, storage::SnapshotPosition position,
                               bool is_checkpoint_due) {
  KV_CHECK(progress_, "no compaction was submitted");
  progress_->update(node_.ports.log, now, position.done, position.total);
  if (!may_cancel_ || !is_checkpoint_due) return submit(CompactFile::Step::kNext);
  min_quiet_ = 2 * std::max(min_quiet_, now - started_at_);
  node_.ports.log.info("cancelling the compaction, because a checkpoint is due",
                       {{"event", "compaction_abandoned"}});
  return submit(CompactFile::Step::kCancel);
}

Status Compaction::on_compacted(Instant now, FileCompacted compacted) {
  KV_CHECK(in_progress(), "no compaction was submitted");
  progress_.reset();
  if (compacted.environment || !may_cancel_) changed_bytes_ = 0;
  pause_until_ = now + kMinCompactionPause + kCompactionPauseFactor * (now - started_at_);
  if (!compacted.environment) {
    const Error& error = compacted.environment.error();
    if (is_disk_failure(error) || error.code == ErrorCode::kCorruption) {
      return std::unexpected(error);
    }
    node_.ports.log.debug("compaction skipped: " + error.message(),
                          {{"event", "compaction_skipped"}});
    return disposal_.dispose(std::move(compacted.discarded));
  }
  min_quiet_ = {};
  const std::uint64_t before = node_.store.table().usage().file_bytes;
  KV_TRY(disposal_.dispose(node_.store.table().move_base(*compacted.environment)));
  const std::uint64_t after = node_.store.table().usage().file_bytes;
  node_.ports.log.info(
      fmt::format("compacted the checkpoint file from {1} to {0} bytes", after, before),
      {{"event", "compacted"}, {"bytes", after}, {"before", before}});
  return {};
}

}  // namespace kvcluster::node
