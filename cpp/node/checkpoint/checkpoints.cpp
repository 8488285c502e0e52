#include "node/checkpoint/checkpoints.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/mutant.hpp"
#include "node/directory_state.hpp"

namespace kvcluster::node {

namespace {

// The minimum time between two attempts to reclaim space.
constexpr auto kReclaimInterval = std::chrono::seconds(1);
// A spare segment may take a sixteenth of the free space.
constexpr std::uint64_t kSpareSpaceDivisor = 16;
// Logging a sixteenth of a segment without a pause counts as load.
constexpr std::uint64_t kLoadDivisor = 16;
// An idle node checkpoints only if at least this much would be written.
constexpr std::uint64_t kMinIdleCheckpointBytes = 64U << 10U;
// An idle node checkpoints and compacts after this long.
constexpr auto kIdleCheckpointAfter = std::chrono::seconds(5);
// The pause after a compaction, as a multiple of its duration.
constexpr int kCompactionPauseFactor = 4;
// On a full disk, the file is compacted again once a sixteenth of it has changed.
constexpr std::uint64_t kChangedDivisor = 16;
// A leader transfers leadership after writes have waited this long for one job.
constexpr auto kMaxWriteStall = std::chrono::seconds(10);

std::uint64_t millis(Duration duration) {
  return static_cast<std::uint64_t>(
      std::chrono::duration_cast<std::chrono::milliseconds>(duration).count());
}

}  // namespace

Checkpoints::Checkpoints(const Options& options, const Dependencies& deps, std::uint64_t log_bytes)
    : options_(options),
      deps_(deps),
      policy_(options.policy, deps.state.applied(), deps.log.counters().logged_bytes, log_bytes),
      backups_(deps.ports.workers, deps.ports.clients, deps.ports.log),
      saves_(deps.ports.clients, deps.ports.machine.wall()),
      transfers_(deps.ports, deps.replica),
      changed_bytes_(deps.store.table().usage().file_bytes),
      idle_bytes_(deps.log.counters().logged_bytes),
      last_busy_at_(deps.ports.machine.now()) {
  counters_.checkpoint_index = deps.state.applied();
}

CheckpointPolicy::Load Checkpoints::load() const {
  const std::uint64_t dirty_bytes = deps_.store.table().dirty_page_bytes();
  return {deps_.state.applied(),
          deps_.log.counters().logged_bytes,
          deps_.store.table().active_bytes(),
          dirty_bytes,
          dirty_bytes >= Quota::kMaxReplacedBytes / 2 && deps_.quota.disk_low(),
          deps_.state.apply_work()};
}

Backups::NodeProgress Checkpoints::node_progress() const {
  return {deps_.ports.machine.now(), deps_.state.applied(), policy_.newest()};
}

Duration Checkpoints::idle_time(Instant now) const {
  return now - std::max(last_busy_at_, transfers_.last_active());
}

void Checkpoints::request() {
  if (!in_progress_) policy_.request();
}

Status Checkpoints::begin_if_due() {
  // Several checkpoints can fit between two calls of maintain(), and they may need the space.
  if (!held_files_.empty()) KV_TRY(release_held_files());
  KV_TRY(submit_if_log_durable());
  const CheckpointPolicy::Load load = this->load();
  const bool throttled = policy_.throttles(load);
  if (!std::exchange(was_throttled_, throttled) && throttled) ++counters_.write_stalls;
  const Quota& quota = deps_.quota;
  const bool early = quota.needs_checkpoint(policy_.logged_since(load));
  const auto needed_for_backup = backups_.process(node_progress());
  if (!needed_for_backup) return std::unexpected(needed_for_backup.error());
  if (saves_.status().pending > 0) saves_.complete(policy_.newest(), deps_.ports.machine.wall());
  if (*needed_for_backup || saves_.status().pending > 0) request();
  if (copying_) return {};
  if (early && !in_progress_) policy_.request();
  if (!policy_.due(load, deps_.replica.core().configuration())) return {};
  const Instant now = deps_.ports.machine.now();
  if (is_streaming() && now < yield_to_streams_until_) return {};
  if (compaction_due(now)) return begin_compaction(now);
  auto meta = checkpoint_meta(deps_.state);
  if (!meta) return std::unexpected(std::move(meta).error());
  deps_.ports.log.debug(
      fmt::format("starting a checkpoint at index {}", meta->applied.index.value()),
      {{"event", "checkpoint_begin"},
       {"index", meta->applied.index},
       {"bytes", deps_.store.table().memory_bytes()}});
  in_progress_ = true;
  changed_bytes_ += deps_.store.table().next_checkpoint_bytes();
  policy_.on_started(load);
  saves_.on_checkpoint_started(now);
  waiting_job_ = deps_.store.begin_checkpoint(std::move(*meta));
  if (!quota.disk_low()) waiting_job_->changes = deps_.changes.save();
  return submit_if_log_durable();
}

// Recovery treats a checkpoint that is ahead of the log as a loss of WAL segments. Under load, the
// applied index can stay ahead of the durable index, so the state is frozen before this wait.
Status Checkpoints::submit_if_log_durable() {
  if (!waiting_job_) return {};
  bool is_durable = waiting_job_->meta.applied.index <= deps_.replica.core().durable_index();
  if (mutated(Mutant::kCheckpointBeforeSync)) is_durable = true;
  if (!is_durable) return {};
  return deps_.ports.workers.submit_job(*std::exchange(waiting_job_, std::nullopt));
}

Status Checkpoints::handle_report(Instant now, CheckpointerReport report) {
  stalled_since_.reset();
  return std::visit([&](auto& typed_report) { return on_report(now, std::move(typed_report)); },
                    report);
}

Status Checkpoints::on_report(Instant now, CheckpointWritten written) {
  if (written.job.environment != deps_.store.table().environment_number()) {
    deps_.ports.log.debug("the checkpoint was superseded by an installed snapshot",
                          {{"event", "checkpoint_overtaken"}});
    return dispose(storage::OldLayers{.frozen = std::move(written.job.frozen)});
  }
  KV_TRY(deps_.store.end_checkpoint(written.status));
  in_progress_ = false;
  const Index index = written.job.meta.applied.index;
  policy_.on_finished(index);
  saves_.on_checkpoint_finished(deps_.ports.machine.wall(), written.elapsed);
  counters_.checkpoint_index = index;
  ++counters_.checkpoints;
  yield_to_streams_until_ = now + written.elapsed;
  checkpointed_while_full_ = deps_.quota.disk_full();
  deps_.ports.log.info(
      fmt::format("checkpoint at index {} in {} ms", index.value(), millis(written.elapsed)),
      {{"event", "checkpoint"}, {"index", index}, {"took_ms", millis(written.elapsed)}});
  deps_.replica.checkpointed(now, index);
  return dispose(storage::OldLayers{.frozen = std::move(written.job.frozen)});
}

Status Checkpoints::dispose(Result<storage::OldLayers> layers) {
  if (!layers) return std::unexpected(std::move(layers).error());
  if (layers->base.use_count() > 1) {
    held_files_.push_back(
        {.base = std::move(layers->base), .file_bytes = std::exchange(layers->file_bytes, 0)});
  }
  disposed_bytes_ += layers->file_bytes;
  return deps_.ports.workers.submit_job(Dispose{std::move(*layers)});
}

Status Checkpoints::on_report(Instant /*now*/, Disposed disposed) {
  disposed_bytes_ -= std::min(disposed_bytes_, disposed.file_bytes);
  return {};
}

std::uint64_t Checkpoints::held_bytes() const {
  std::uint64_t bytes = 0;
  for (const storage::OldLayers& file : held_files_) bytes += file.file_bytes;
  return bytes;
}

Status Checkpoints::release_held_files() {
  const auto is_read = [](const storage::OldLayers& file) { return file.base.use_count() > 1; };
  const Quota& quota = deps_.quota;
  const bool needs_space =
      !compacting() && quota.needs_compaction() && std::ranges::any_of(held_files_, is_read);
  if (needs_space) {
    deps_.ports.log.warn(
        fmt::format("aborting backups and snapshot transfers: they hold {} bytes of old data, and "
                    "only {} bytes are free. Add disk space",
                    held_bytes(), quota.free_bytes()),
        {{"event", "readers_aborted"}, {"bytes", held_bytes()}});
    KV_TRY(transfers_.release_all());
  }
  // Without space for a compaction, a backup cannot be separated from the file that it makes grow.
  const bool cannot_compact = !compacting() && quota.disk_full() && !quota.compaction_fits();
  KV_TRY(backups_.expire(node_progress(), needs_space || cannot_compact));
  // The worker runs its jobs in order, so it frees these files before the next checkpoint.
  for (storage::OldLayers& file : std::exchange(held_files_, {})) {
    if (is_read(file) && !needs_space) {
      held_files_.push_back(std::move(file));
    } else {
      disposed_bytes_ += file.file_bytes;
      KV_TRY(deps_.ports.workers.submit_job(Dispose{std::move(file)}));
    }
  }
  return {};
}

Status Checkpoints::maintain(Instant now) {
  KV_TRY(preallocate_if_idle(now));
  KV_TRY(scrub_if_due(now));
  transfer_leadership_if_stalled(now);
  checkpointed_while_full_ &= deps_.quota.disk_full();
  // The entries are applied already, so a checkpoint can replace them.
  if (const auto error = deps_.store.wal().reader().take_error()) {
    deps_.ports.log.warn(
        "cannot read old log entries; lagging followers will receive a snapshot: " +
            error->message(),
        {{"event", "log_unreadable"}});
    request();
  }
  KV_TRY(release_held_files());
  const Quota& quota = deps_.quota;
  const storage::LayeredTable& table = deps_.store.table();
  const bool idle_flush_due = idle_time(now) >= kIdleCheckpointAfter &&
                              (table.hides_base(kv::Space::kData) ||
                               table.next_checkpoint_bytes() >= kMinIdleCheckpointBytes);
  const bool reclaim_due = quota.disk_full() && now >= next_reclaim_;
  if (deps_.state.applied() > policy_.newest() && (idle_flush_due || reclaim_due)) {
    policy_.request();
    next_reclaim_ = now + kReclaimInterval;
  }
  return compaction_due(now) ? begin_compaction(now) : Status();
}

void Checkpoints::transfer_leadership_if_stalled(Instant now) {
  if (!writes_must_wait() || !uses_disk() || deps_.replica.core().role() != raft::Role::kLeader) {
    return stalled_since_.reset();
  }
  if (!stalled_since_) stalled_since_ = now;
  if (now - *stalled_since_ < kMaxWriteStall) return;
  stalled_since_.reset();
  deps_.ports.log.warn(
      fmt::format("writes have waited {} s for a checkpoint or compaction; trying to transfer "
                  "leadership. Check the disk, or raise --memory-bytes",
                  kMaxWriteStall.count()),
      {{"event", "apply_stalled"}});
  deps_.replica.transfer_leadership(now, kNoNode);
}

Status Checkpoints::scrub_if_due(Instant now) {
  if (options_.scrub_interval == Duration::zero() || now < next_scrub_step_) return {};
  next_scrub_step_ = Instant::max();
  return deps_.ports.workers.submit_job(ScrubStep{options_.scrub_step_bytes});
}

Status Checkpoints::on_report(Instant now, Scrubbed scrubbed) {
  if (!scrubbed.progress) return std::unexpected(std::move(scrubbed.progress).error());
  counters_.scrubbed_bytes += scrubbed.progress->bytes;
  next_scrub_step_ = now;
  if (!scrubbed.progress->done) return {};
  next_scrub_step_ += options_.scrub_interval;
  ++counters_.scrubs;
  deps_.ports.log.debug("scrub completed: no corruption found", {{"event", "scrubbed"}});
  return {};
}

bool Checkpoints::compaction_due(Instant now) const {
  const Quota& quota = deps_.quota;
  const storage::LayeredTable& table = deps_.store.table();
  if (uses_disk() || changed_bytes_ == 0 || table.hides_base(kv::Space::kData) ||
      !quota.compaction_fits())
    return false;
  if (quota.needs_compaction()) return held_files_.empty();  // releasing those is cheaper
  if (now < next_compaction_) return false;
  const storage::TreeUsage file = table.usage();
  if (quota.disk_full() && !is_streaming()) {
    // A checkpoint is cheaper and often suffices, so it goes first.
    if (!checkpointed_while_full_ && deps_.state.applied() > policy_.newest()) return false;
    // Scattered deletes leave pages half empty, which the page counts do not show.
    return changed_bytes_ >= file.used_bytes / kChangedDivisor;
  }
  // Under load, the pages that recent checkpoints replaced are about to be reused.
  // While a snapshot or backup is being read, no page is reused. A compaction then frees nothing,
  // but it ends the growth, because the reader stays on the old file.
  const bool is_busy = idle_time(now) < kIdleCheckpointAfter || is_streaming();
  const std::uint64_t tolerated = is_busy ? 2 * file.used_bytes : 0;
  // On a small disk, the growth must end long before it reaches the reserve.
  const bool is_large = file.file_bytes >= options_.min_compaction_bytes ||
                        (is_streaming() && file.unused_bytes() > quota.headroom_bytes());
  return is_large && file.unused_bytes() > file.used_bytes + tolerated;
}

Status Checkpoints::begin_compaction(Instant now) {
  copying_ = true;
  compaction_started_at_ = now;
  changed_bytes_ = 0;
  return deps_.ports.workers.submit_job(CompactFile{});
}

Status Checkpoints::on_report(Instant now, FileCompacted compacted) {
  copying_ = false;
  next_compaction_ =
      now + kReclaimInterval + kCompactionPauseFactor * (now - compaction_started_at_);
  if (!compacted.environment) {
    const Error& error = compacted.environment.error();
    if (is_disk_failure(error) || error.code == ErrorCode::kCorruption) {
      return std::unexpected(error);
    }
    deps_.ports.log.debug("compaction skipped: " + error.message(),
                          {{"event", "compaction_skipped"}});
    return {};
  }
  const std::uint64_t before = deps_.store.table().usage().file_bytes;
  KV_TRY(dispose(deps_.store.table().move_base(*compacted.environment)));
  const std::uint64_t after = deps_.store.table().usage().file_bytes;
  deps_.ports.log.info(
      fmt::format("compacted the checkpoint file from {1} to {0} bytes", after, before),
      {{"event", "compacted"}, {"bytes", after}, {"before", before}});
  return {};
}

// Preallocates one segment at a time and stops after a failure. A node that is catching up does not
// count as idle.
Status Checkpoints::preallocate_if_idle(Instant now) {
  const LogCounters& persisted = deps_.log.counters();
  const bool behind = deps_.state.applied() < deps_.replica.core().commit_index();
  if (std::exchange(syncs_seen_, persisted.syncs) != persisted.syncs || behind) last_busy_at_ = now;
  const bool idle = idle_time(now) >= options_.idle && deps_.log.idle();
  had_load_ |= persisted.logged_bytes - idle_bytes_ >= options_.segment_bytes / kLoadDivisor;
  if (idle) idle_bytes_ = persisted.logged_bytes;
  if (!idle || !had_load_ || preallocating_ || deps_.store.wal().spares().full()) return {};
  if (deps_.quota.disk_low() ||
      deps_.quota.headroom_bytes() < kSpareSpaceDivisor * options_.segment_bytes)
    return {};
  preallocating_ = true;
  return deps_.ports.workers.submit_job(PreallocateSpare{});
}

Status Checkpoints::on_report(Instant /*now*/, SparePreallocated result) {
  preallocating_ = !result.status;
  if (!result.status) {
    deps_.ports.log.warn("cannot preallocate a WAL segment, continuing without spares: " +
                             result.status.error().message(),
                         {{"event", "no_spare_segment"}});
  }
  return {};
}

Status Checkpoints::on_report(Instant now, SnapshotChunkRead read) {
  if (read.chunk.done) ++counters_.snapshots_sent;
  deps_.replica.snapshot_chunk(now, std::move(read.chunk));
  return {};
}

Status Checkpoints::on_report(Instant now, const SnapshotReadFailed& failed) {
  if (failed.error.code == ErrorCode::kNotFound) policy_.request();
  return transfers_.on_read_failed(now, failed);
}

Status Checkpoints::on_report(Instant now, const SnapshotChunkStored& stored) {
  if (stored.installed) {
    const storage::InstalledSnapshot& snapshot = *stored.installed;
    KV_CHECK(snapshot.meta.applied.index > deps_.state.applied(),
             "a snapshot must be ahead of the applied index");
    waiting_job_.reset();
    KV_TRY(dispose(deps_.store.adopt(snapshot)));
    KV_TRY(deps_.state.restore(snapshot.meta.state_machine));
    in_progress_ = false;
    policy_.on_snapshot_installed(snapshot.meta.applied.index, deps_.replica.core().leader(),
                                  deps_.log.counters().logged_bytes);
    counters_.checkpoint_index = snapshot.meta.applied.index;
    ++counters_.snapshots_installed;
    saves_.on_checkpoint_finished(deps_.ports.machine.wall(), std::nullopt);
  }
  return transfers_.on_stored(now, stored);
}

Status Checkpoints::on_report(Instant now, BackupChunkRead chunk) {
  return backups_.on_chunk_read(now, std::move(chunk));
}

}  // namespace kvcluster::node
