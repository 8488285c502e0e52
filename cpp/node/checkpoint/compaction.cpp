#include "node/checkpoint/compaction.hpp"

#include <fmt/format.h>

#include <chrono>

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

Status Compaction::begin(Instant now) {
  KV_CHECK(!in_progress_, "a compaction is already in progress");
  in_progress_ = true;
  started_at_ = now;
  changed_bytes_ = 0;
  return node_.ports.workers.submit_job(CompactFile{});
}

Status Compaction::on_compacted(Instant now, const FileCompacted& compacted) {
  KV_CHECK(in_progress_, "no compaction was submitted");
  in_progress_ = false;
  pause_until_ = now + kMinCompactionPause + kCompactionPauseFactor * (now - started_at_);
  if (!compacted.environment) {
    const Error& error = compacted.environment.error();
    if (is_disk_failure(error) || error.code == ErrorCode::kCorruption) {
      return std::unexpected(error);
    }
    node_.ports.log.debug("compaction skipped: " + error.message(),
                          {{"event", "compaction_skipped"}});
    return {};
  }
  const std::uint64_t before = node_.store.table().usage().file_bytes;
  KV_TRY(disposal_.dispose(node_.store.table().move_base(*compacted.environment)));
  const std::uint64_t after = node_.store.table().usage().file_bytes;
  node_.ports.log.info(
      fmt::format("compacted the checkpoint file from {1} to {0} bytes", after, before),
      {{"event", "compacted"}, {"bytes", after}, {"before", before}});
  return {};
}

}  // namespace kvcluster::node
