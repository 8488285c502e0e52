#include "node/checkpoint/checkpoint_scheduler.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>
#include <variant>

#include "base/check.hpp"

namespace kvcluster::node {
namespace {

// A node counts as idle for checkpoints and compactions after this long without a write.
constexpr auto kIdleCheckpointAfter = std::chrono::seconds(5);
// A leader transfers leadership after writes have waited this long for one job.
constexpr auto kMaxWriteStall = std::chrono::seconds(10);
// Under overload, snapshots and backups still get this much time between two checkpoints.
constexpr Duration kMaxStallForStreams = std::chrono::milliseconds(500);

template <typename... Handlers>
struct ReportHandlers : Handlers... {
  using Handlers::operator()...;
};

}  // namespace

CheckpointScheduler::CheckpointScheduler(const Options& options, const JobContext& node,
                                         std::uint64_t log_bytes)
    : node_(node),
      checkpointing_(node, counters_, options.policy, log_bytes),
      disposal_(node.ports.workers),
      compaction_(node, disposal_, options.min_compaction_bytes, options.short_compaction_bytes),
      scrubbing_(node.ports, counters_, options.scrub_interval, options.scrub_reads_per_second,
                 options.scrub_step_bytes),
      preallocation_(node, options.segment_bytes, options.idle),
      transfers_(node.ports, node.replica),
      backups_(node.ports.workers, node.ports.clients, node.ports.log),
      saves_(node.ports.clients, node.ports.machine.wall()),
      last_busy_at_(node.ports.machine.now()) {
  if (!options.dump_file.empty()) dumps_.emplace(node_, exports_);
}

Status CheckpointScheduler::begin_if_due() {
  // Several checkpoints can run between two calls of maintain(), and they may need the disk space
  // of the held files.
  if (disposal_.holds_files()) KV_TRY(release_held_files());
  KV_CHECK(!compaction_.in_progress() || !policy().in_progress(),
           "a compaction and a checkpoint must not overlap");
  KV_TRY(checkpointing_.submit_if_log_durable());
  const CheckpointPolicy::Load load = checkpointing_.load();
  checkpointing_.count_write_stall(load);
  // A write stall is worse than slow syncs, and a node that receives a snapshot syncs no log.
  node_.store.checkpoints().disk().paces_checkpoints =
      !is_stopping_ && !policy().will_throttle_soon(load) &&
      !node_.replica.core().is_receiving_snapshot();
  const bool needed_for_quota = node_.quota.needs_checkpoint(policy().logged_since(load));
  const auto needed_for_backup = backups_.process(node_progress());
  if (!needed_for_backup) return std::unexpected(needed_for_backup.error());
  if (saves_.status().pending > 0) saves_.complete(policy().newest(), node_.ports.machine.wall());
  if (*needed_for_backup || saves_.status().pending > 0) request();
  process_exports();
  if (compaction_.in_progress()) return {};
  if (needed_for_quota) request();
  if (!policy().due(load, node_.replica.core().configuration())) return {};
  // A large file is deleted in steps, and the checkpoint would run after the first one.
  if (disposal_.is_deleting() &&
      node_.quota.free_bytes() < 2 * node_.store.table().next_checkpoint_bytes())
    return {};
  const Instant now = node_.ports.machine.now();
  const Instant earliest = writes_must_wait() ? stall_for_streams_until_ : yield_to_streams_until_;
  if (is_streaming() && now < earliest) return {};
  if (compaction_due(now)) return compaction_.begin(now);
  compaction_.before_checkpoint(now, idle_time(now) >= kIdleCheckpointAfter);
  file_bytes_before_checkpoint_ = node_.store.table().usage().file_bytes;
  saves_.on_started(now);
  return checkpointing_.begin(load);
}

void CheckpointScheduler::process_exports() {
  if (dumps_) dumps_->begin_if_requested();
  exports_.process(policy().newest());
  if (dumps_) dumps_->finish_if_done();
  if (exports_.needs_checkpoint()) request();
}

Status CheckpointScheduler::maintain(Instant now) {
  const std::uint64_t syncs = node_.log.counters().syncs;
  const bool behind = node_.state.applied() < node_.replica.core().commit_index();
  const bool has_synced = std::exchange(syncs_seen_, syncs) != syncs;
  if (has_synced || behind) last_busy_at_ = now;
  KV_TRY(preallocation_.begin_if_due(idle_time(now)));
  KV_TRY(scrubbing_.step_if_due(now));
  transfer_leadership_if_stalled(now);
  compaction_.check_disk();
  // Entries are read back from the WAL for lagging followers. This node has already applied those
  // entries, so a checkpoint can replace any that are unreadable.
  if (const auto error = node_.store.wal().reader().take_error()) {
    node_.ports.log.warn(
        "cannot read old log entries; lagging followers will receive a snapshot: " +
            error->message(),
        {{"event", "log_unreadable"}});
    request();
  }
  KV_TRY(transfers_.release_unused());
  KV_TRY(release_held_files());
  const bool log_is_idle = !has_synced && node_.log.idle();
  KV_TRY(disposal_.remove_segments(node_.store.wal().spares(), log_is_idle));
  if (compaction_.in_progress()) return {};
  checkpointing_.request_if_due(now, idle_time(now) >= kIdleCheckpointAfter,
                                compaction_.min_file_bytes());
  return compaction_due(now) ? compaction_.begin(now) : Status();
}

Status CheckpointScheduler::handle_report(Instant now, CheckpointerReport report) {
  stalled_since_.reset();
  const ReportHandlers handlers{
      [&](Unfinished& rest) { return node_.ports.workers.submit_job(std::move(rest.job)); },
      [&](CompactionAdvanced& step) {
        return compaction_.on_advanced(now, step.position, checkpoint_due());
      },
      [&](CheckpointWritten& written) { return on_checkpoint_written(now, written); },
      [&](FileCompacted& compacted) { return compaction_.on_compacted(now, std::move(compacted)); },
      [&](Scrubbed& scrubbed) { return scrubbing_.on_scrubbed(now, scrubbed); },
      [&](BackupChunkRead& chunk) { return backups_.on_chunk_read(now, std::move(chunk)); },
      [&](SegmentsRemoved& removed) { return disposal_.on_segments_removed(removed); },
      [&](Disposed& disposed) {
        disposal_.on_disposed(disposed);
        return Status();
      },
      [&](SparePreallocated& result) {
        preallocation_.on_preallocated(result);
        return Status();
      },
      [&](SnapshotChunkRead& read) {
        if (read.chunk.done) ++counters_.snapshots_sent;
        transfers_.on_read(now, std::move(read));
        return Status();
      },
      [&](SnapshotReadFailed& failed) {
        if (failed.error.code == ErrorCode::kNotFound) checkpointing_.request_next();
        return transfers_.on_read_failed(now, failed);
      },
      [&](SnapshotChunkStored& stored) -> Status {
        if (stored.installed) KV_TRY(adopt(*stored.installed));
        return transfers_.on_stored(now, stored);
      }};
  return std::visit(handlers, report);
}

Status CheckpointScheduler::on_checkpoint_written(Instant now, CheckpointWritten& written) {
  if (written.job.environment == node_.store.table().environment_number()) {
    KV_TRY(checkpointing_.on_written(now, written));
    saves_.on_checkpoint_finished(node_.ports.machine.wall(), written.elapsed);
    compaction_.after_checkpoint();
    yield_to_streams_until_ = now + written.elapsed;
    stall_for_streams_until_ = now + std::min(written.elapsed, kMaxStallForStreams);
    // Without its readers, the file reuses their pages and stops growing.
    const storage::TreeUsage file = node_.store.table().usage();
    if (has_readers() && !compacting() && file.file_bytes > file_bytes_before_checkpoint_ &&
        compaction_.growth_would_stall_writes())
      KV_TRY(abort_readers(file.unused_bytes()));
  } else {
    node_.ports.log.debug("the checkpoint was superseded by an installed snapshot",
                          {{"event", "checkpoint_overtaken"}});
  }
  return disposal_.dispose(storage::OldLayers{.frozen = std::move(written.job.frozen)});
}

Status CheckpointScheduler::adopt(const storage::InstalledSnapshot& snapshot) {
  KV_CHECK(snapshot.meta.applied.index > node_.state.applied(),
           "a snapshot must be ahead of the applied index");
  checkpointing_.drop_waiting_job();
  KV_TRY(disposal_.dispose(node_.store.adopt(snapshot)));
  KV_TRY(node_.state.restore(snapshot.meta.state_machine));
  checkpointing_.on_snapshot_installed(snapshot.meta.applied.index);
  ++counters_.snapshots_installed;
  saves_.on_checkpoint_finished(node_.ports.machine.wall(), std::nullopt);
  return {};
}

Status CheckpointScheduler::release_held_files() {
  const Quota& quota = node_.quota;
  const bool needs_space = !compacting() && quota.needs_compaction() && disposal_.has_readers();
  if (needs_space) KV_TRY(abort_readers(held_bytes()));
  // The checkpoint file grows while a backup reads it, until a compaction moves the node to a new
  // file. If the disk has no space for that compaction, only aborting the backup ends the growth.
  const bool cannot_compact = !compacting() && quota.disk_full() && !quota.compaction_fits();
  KV_TRY(backups_.expire(node_progress(), cannot_compact));
  if (cannot_compact) exports_.abort_for_space();
  // The worker runs its jobs in order, so it frees space before the next checkpoint.
  return disposal_.release_held(needs_space);
}

Status CheckpointScheduler::abort_readers(std::uint64_t old_bytes) {
  node_.ports.log.warn(
      fmt::format("aborting backups and snapshot transfers: they hold {} bytes of old data, and "
                  "only {} bytes are free. Add disk space",
                  old_bytes, node_.quota.free_bytes()),
      {{"event", "readers_aborted"}, {"bytes", old_bytes}});
  exports_.abort_for_space();
  KV_TRY(transfers_.release_all());
  return backups_.expire(node_progress(), /*disk_full=*/true);
}

std::vector<JobProgress> CheckpointScheduler::jobs() const {
  std::vector<JobProgress> running;
  transfers_.list_jobs(running);
  backups_.list_jobs(running);
  if (const auto& progress = compaction_.progress()) running.push_back(*progress);
  return running;
}

void CheckpointScheduler::transfer_leadership_if_stalled(Instant now) {
  if (!writes_must_wait() || !uses_disk() || node_.replica.core().role() != raft::Role::kLeader) {
    return stalled_since_.reset();
  }
  if (!stalled_since_) stalled_since_ = now;
  if (now - *stalled_since_ < kMaxWriteStall) return;
  stalled_since_.reset();
  node_.ports.log.warn(
      fmt::format("writes have waited {} s for a checkpoint or compaction; trying to transfer "
                  "leadership. Check the disk, or raise --memory-bytes",
                  kMaxWriteStall.count()),
      {{"event", "apply_stalled"}});
  node_.replica.transfer_leadership(now, kNoNode);
}

bool CheckpointScheduler::checkpoint_due() const {
  return policy().due(checkpointing_.load(), node_.replica.core().configuration());
}

bool CheckpointScheduler::compaction_due(Instant now) const {
  return !uses_disk() &&
         compaction_.due(now, {.is_idle = idle_time(now) >= kIdleCheckpointAfter,
                               .is_streaming = has_readers(),
                               .can_checkpoint = node_.state.applied() > policy().newest(),
                               .is_checkpoint_due = checkpoint_due()});
}

Duration CheckpointScheduler::idle_time(Instant now) const {
  return now - std::max(last_busy_at_, transfers_.last_active());
}

Backups::NodeProgress CheckpointScheduler::node_progress() const {
  return {node_.ports.machine.now(), node_.state.applied(), policy().newest()};
}

}  // namespace kvcluster::node
