#include "node/checkpoints.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

#include "node/directory_state.hpp"

namespace kvcluster::node {

namespace {

constexpr auto kRetry = std::chrono::seconds(1);
// A spare segment may take one part in so many of the free disk.
constexpr std::uint64_t kSpareShare = 16;
// One part in so many of a segment, logged without a pause, is load.
constexpr std::uint64_t kLoadShare = 16;
// Logged while the disk has little room, it makes a checkpoint due, which gives the log back.
constexpr std::uint64_t kScarceShare = 4;
// A checkpoint that writes less is not worth it while there is room.
constexpr std::uint64_t kWorthwhileBytes = 64U << 10U;
// So long without a write, what was written and deleted before is tidied up.
constexpr auto kRest = std::chrono::seconds(5);
// After so many attempts without room a checkpoint may take the log's share of the disk. The second
// has the pages that the last commit gave up. More are worth it when deletes make it no larger.
constexpr unsigned kAttemptsBesideLog = 2;
constexpr unsigned kAttemptsWhileDeleting = 6;
constexpr auto kRewritePause = std::chrono::seconds(5);
// A file under load has room for three commits, all of whose pages may differ.
constexpr std::uint64_t kSparseUnderLoad = 4;
constexpr std::uint64_t kSparseAtRest = 2;
// Of Options::rewrite_above_bytes: less is not worth it even when the disk has little room.
constexpr std::uint64_t kLeastGainShare = 64;

// Room is held anew when so small a part of the reserve is missing.
constexpr std::uint64_t kHoldStep = 16;

// What the checkpoint takes when it is written anew, at most.
std::uint64_t copy_bytes(const storage::TreeSpace& file) {
  return file.used_bytes + file.used_bytes / 4;
}

std::uint64_t millis(Duration duration) {
  return static_cast<std::uint64_t>(
      std::chrono::duration_cast<std::chrono::milliseconds>(duration).count());
}

}  // namespace

Checkpoints::Checkpoints(const Options& options, const Parts& parts, std::uint64_t log_bytes)
    : options_(options),
      parts_(parts),
      due_(options.due, parts.state.applied(), parts.log.counters().logged_bytes, log_bytes),
      backups_(parts.ports.workers, parts.ports.clients, parts.ports.log),
      idle_bytes_(parts.log.counters().logged_bytes),
      busy_at_(parts.ports.machine.now()) {
  counters_.checkpoint_index = parts.state.applied();
}

CheckpointDue::Load Checkpoints::load() const {
  return {parts_.state.applied(), parts_.log.counters().logged_bytes,
          parts_.store.table().memory_bytes()};
}

Backups::Stand Checkpoints::stand() const {
  return {parts_.ports.machine.now(), parts_.state.applied(), due_.newest()};
}

void Checkpoints::want() {
  if (uses_disk()) parts_.ports.workers.hurry();
  if (!under_way_) due_.want();
}

Status Checkpoints::begin_if_due() {
  const CheckpointDue::Load load = this->load();
  const bool full = parts_.store.table().full();  // entries wait for the next one
  const bool scarce = parts_.disk.scarce();
  if (uses_disk() && (full || scarce || due_.due_again(load))) parts_.ports.workers.hurry();
  const auto wanted = backups_.go_on(stand());
  if (!wanted) return std::unexpected(wanted.error());
  if (*wanted) want();
  if (rewriting_ || (waits_for_deletes() && parts_.ports.machine.now() < retry_at_)) return {};
  if (full) due_.want();
  if (scarce && due_.logged_since(load) >= options_.segment_bytes / kScarceShare) due_.want();
  if (!due_.due(load, parts_.replica.core().configuration())) return {};
  const bool tight = may_reach_log_share();
  if (tight && parts_.log.compacting()) return {};  // what the log lacks is not known yet
  if (!parts_.state.nearly_settled()) {
    parts_.replica.settle_soon();
    return {};
  }
  auto meta = checkpoint_meta(parts_.state);
  if (!meta) return std::unexpected(std::move(meta).error());
  parts_.ports.log.debug(fmt::format("checkpoint at index {} begins", meta->applied.index.value()),
                         {{"event", "checkpoint_begin"},
                          {"index", meta->applied.index},
                          {"bytes", parts_.store.table().memory_bytes()}});
  under_way_ = true;
  held_bytes_ = 0;
  due_.begun(load);
  storage::CheckpointJob job = parts_.store.begin_checkpoint(std::move(*meta));
  if (tight) job.spared_bytes = spared_bytes();
  if (!scarce) job.changes = parts_.changes.keep();  // they are worth less than the records
  return parts_.ports.workers.work(std::move(job));
}

bool Checkpoints::may_reach_log_share() const {
  // Pages are seldom full.
  const std::uint64_t written = 2 * parts_.store.table().next_checkpoint_bytes();
  return parts_.ports.machine.free_disk_bytes().value_or(UINT64_MAX) <
         parts_.disk.log_share_bytes(0) + written;
}

std::uint64_t Checkpoints::spared_bytes() const {
  const unsigned attempts = rewrites_all_ ? kAttemptsWhileDeleting : kAttemptsBesideLog;
  const bool last_resort = failures_ >= attempts || (lacks_room() && parts_.disk.spent());
  const std::uint64_t log_bytes = parts_.log.file_bytes();
  if (!last_resort) return parts_.disk.log_share_bytes(log_bytes);
  if (parts_.store.table().hides_base()) return 0;  // nothing that clients do makes it smaller
  // A file that has taken all cannot be written anew, not even when it is empty: it gets half.
  return parts_.disk.log_share_bytes(log_bytes + parts_.disk.log_share_bytes(0) / 2);
}

bool Checkpoints::waits_for_deletes() const {
  return failures_ > (rewrites_all_ ? 0 : kAttemptsBesideLog);
}

Status Checkpoints::reported(Instant now, CheckpointerReport report) {
  return std::visit([&](auto& what) { return answer(now, std::move(what)); }, report);
}

Status Checkpoints::answer(Instant now, CheckpointWritten written) {
  if (written.job.environment != parts_.store.table().environment_number()) {
    parts_.ports.log.debug("an installed snapshot has overtaken the checkpoint",
                           {{"event", "checkpoint_overtaken"}});
    return dispose(storage::OldLayers{.frozen = std::move(written.job.frozen)});
  }
  const auto ended = parts_.store.end_checkpoint(written.status);
  if (!ended && ended.error().code == ErrorCode::kBusy) {
    // Views for snapshots keep the map from growing. Their transfers start anew; the job finds the
    // map full once more and comes back here.
    KV_TRY(parts_.ports.workers.work(EndReads{kNoNode}));
    KV_TRY(parts_.ports.workers.work(EndBackup{}));
    return parts_.ports.workers.work(std::move(written.job));
  }
  if (!ended) return std::unexpected(ended.error());  // no other begins: the state is given up
  const bool no_room = !written.status && written.status.error().code == ErrorCode::kDiskFull;
  failures_ = no_room ? failures_ + 1 : 0;
  if (!*ended && !no_room) return parts_.ports.workers.work(std::move(written.job));
  under_way_ = false;
  if (no_room) {
    parts_.ports.log.warn("checkpoint postponed: " + written.status.error().message(),
                          {{"event", "checkpoint_postponed"}});
    // Their views keep what the next attempt could write to.
    KV_TRY(parts_.ports.workers.work(EndReads{kNoNode}));
    KV_TRY(parts_.ports.workers.work(EndBackup{}));
    parts_.store.give_up_checkpoint(std::move(written.job));
    due_.given_up();
    rewrites_all_ = parts_.store.table().next_checkpoint_rewrites_all();
    if (!waits_for_deletes()) due_.want();
    backups_.refuse_waiting("no checkpoint can be made for a backup: the disk is full");
    make_room_at_ = retry_at_ = now + kRetry;
    return {};
  }
  const Index index = written.job.meta.applied.index;
  due_.ended(index);
  counters_.checkpoint_index = index;
  counters_.checkpoint_time += written.took;
  ++counters_.checkpoints;
  parts_.ports.log.info(
      fmt::format("checkpoint at index {} in {} ms", index.value(), millis(written.took)),
      {{"event", "checkpoint"}, {"index", index}, {"took_ms", millis(written.took)}});
  parts_.replica.checkpointed(now, index);
  return {};
}

Status Checkpoints::dispose(Result<storage::OldLayers> layers) {
  if (!layers) return std::unexpected(std::move(layers).error());
  disposed_bytes_ += layers->file_bytes;
  return parts_.ports.workers.work(Dispose{std::move(*layers)});
}

Status Checkpoints::answer(Instant /*now*/, Disposed disposed) {
  disposed_bytes_ -= std::min(disposed_bytes_, disposed.file_bytes);
  return {};
}

Status Checkpoints::tend(Instant now) {
  KV_TRY(make_spare_if_idle(now));
  KV_TRY(backups_.review(stand(), parts_.disk.full()));
  const storage::LayeredTable& table = parts_.store.table();
  const bool tidies = now - busy_at_ >= kRest &&
                      (table.hides_base() || table.next_checkpoint_bytes() >= kWorthwhileBytes);
  const bool makes_room = parts_.disk.full() && now >= make_room_at_;
  if (parts_.state.applied() > due_.newest() && (tidies || makes_room)) {
    due_.want();
    make_room_at_ = now + kRetry;
  }
  KV_TRY(rewrite_if_sparse(now));
  return hold_room(now);
}

// Of the reserve: more would be a long write, and is not needed once deletes are taken.
Status Checkpoints::hold_room(Instant now) {
  if (under_way_ || rewriting_ || holding_) return {};
  if (received_at_ && now - *received_at_ < kRetry) return {};
  const storage::LayeredTable& table = parts_.store.table();
  const std::uint64_t copy = copy_bytes(table.space());
  std::uint64_t wanted = parts_.disk.scarce() ? std::max(table.next_checkpoint_bytes(), copy) : 0;
  // The log is left its share, and half of what is free.
  const std::uint64_t free = parts_.disk.free_bytes();
  const std::uint64_t room = held_bytes_ + free;
  const std::uint64_t left = std::max(parts_.disk.log_share_bytes(0), free / 2);
  wanted = std::min({wanted, options_.min_free_disk_bytes, room - std::min(room, left)});
  const bool much_more = wanted > held_bytes_ + options_.min_free_disk_bytes / kHoldStep;
  if (!much_more && (parts_.disk.scarce() || held_bytes_ == 0)) return {};
  holding_ = true;
  return parts_.ports.workers.work(HoldRoom{wanted});
}

Status Checkpoints::answer(Instant /*now*/, RoomHeld held) {
  holding_ = false;
  if (!held.bytes) return std::unexpected(std::move(held.bytes).error());
  // One that began behind it has taken the room already.
  held_bytes_ = under_way_ || rewriting_ ? 0 : *held.bytes;
  return {};
}

Status Checkpoints::rewrite_if_sparse(Instant now) {
  if (under_way_ || rewriting_ || now < next_rewrite_) return {};
  const storage::TreeSpace file = parts_.store.table().space();
  const bool small = file.file_bytes < options_.rewrite_above_bytes;
  const bool in_need = parts_.disk.scarce() || now - busy_at_ >= kRest;
  const std::uint64_t sparse = in_need ? kSparseAtRest : kSparseUnderLoad;
  // Pages are seldom full, and a copy may take less than they do: on a full disk that is tried, and
  // again when an eighth of them is gone.
  const bool worth_a_try = parts_.disk.full() && file.used_bytes < no_room_for_ - no_room_for_ / 8;
  if ((small && !parts_.disk.scarce()) || file.file_bytes <= sparse * file.used_bytes ||
      file.unused_bytes() < options_.rewrite_above_bytes / kLeastGainShare ||
      (parts_.disk.spare_bytes() + held_bytes_ < copy_bytes(file) && !worth_a_try)) {
    return {};
  }
  next_rewrite_ = now + kRewritePause;
  rewriting_ = true;
  held_bytes_ = 0;
  return parts_.ports.workers.work(Rewrite{});
}

Status Checkpoints::answer(Instant /*now*/, Rewritten rewritten) {
  rewriting_ = false;
  if (!rewritten.environment) {
    const Error& error = rewritten.environment.error();
    if (error.code == ErrorCode::kIo || error.code == ErrorCode::kCorruption) {
      return std::unexpected(error);
    }
    if (error.code == ErrorCode::kDiskFull) no_room_for_ = parts_.store.table().space().used_bytes;
    parts_.ports.log.debug("the checkpoint's file stays as it is: " + error.message(),
                           {{"event", "not_rewritten"}});
    return {};
  }
  no_room_for_ = UINT64_MAX;
  const std::uint64_t before = parts_.store.table().space().file_bytes;
  KV_TRY(dispose(parts_.store.table().move_base(*rewritten.environment)));
  const std::uint64_t after = parts_.store.table().space().file_bytes;
  parts_.ports.log.info(
      fmt::format("the checkpoint was written anew: {} bytes instead of {}", after, before),
      {{"event", "rewritten"}, {"bytes", after}, {"before", before}});
  return {};
}

// One at a time, and none after one that failed. A node that catches up is not idle.
Status Checkpoints::make_spare_if_idle(Instant now) {
  const LogCounters& persisted = parts_.log.counters();
  const bool behind = parts_.state.applied() < parts_.replica.core().commit_index();
  if (std::exchange(syncs_seen_, persisted.syncs) != persisted.syncs || behind) busy_at_ = now;
  const bool idle = now - busy_at_ >= options_.idle && parts_.log.idle();
  had_load_ |= persisted.logged_bytes - idle_bytes_ >= options_.segment_bytes / kLoadShare;
  if (idle) idle_bytes_ = persisted.logged_bytes;
  if (!idle || !had_load_ || making_spare_ || parts_.store.wal().spares().complete()) return {};
  const auto free = parts_.ports.machine.free_disk_bytes();
  // Below the mark and a quarter a node may refuse writes (disk_space.hpp).
  const std::uint64_t needed =
      options_.min_free_disk_bytes / 4 * 5 + kSpareShare * options_.segment_bytes;
  if (!free || *free < needed) return {};
  making_spare_ = true;
  return parts_.ports.workers.work(MakeSpare{});
}

Status Checkpoints::answer(Instant /*now*/, SpareMade made) {
  making_spare_ = !made.status;
  if (!made.status) {
    parts_.ports.log.warn("the log does without spare segments: " + made.status.error().message(),
                          {{"event", "no_spare_segment"}});
  }
  return {};
}

Status Checkpoints::answer(Instant now, SnapshotChunkRead read) {
  if (read.chunk.done) ++counters_.snapshots_sent;
  parts_.replica.snapshot_chunk(now, std::move(read.chunk));
  return {};
}

Status Checkpoints::answer(Instant now, SnapshotNotRead failed) {
  const ErrorCode code = failed.error.code;
  if (code == ErrorCode::kIo || code == ErrorCode::kCorruption) {
    return std::unexpected(std::move(failed.error));
  }
  if (code == ErrorCode::kNotFound) due_.want();
  parts_.ports.log.debug(
      fmt::format("snapshot for node {} not ready: {}", failed.to.value(), failed.error.message()),
      {{"event", "snapshot_unavailable"}, {"peer", failed.to}});
  parts_.replica.snapshot_unavailable(now, failed.to);
  return {};
}

Status Checkpoints::answer(Instant now, SnapshotChunkStored stored) {
  if (stored.error) {
    if (stored.error->code == ErrorCode::kIo) return std::unexpected(std::move(*stored.error));
    parts_.ports.log.warn(fmt::format("snapshot at index {} refused: {}",
                                      stored.stored.last.index.value(), stored.error->message()),
                          {{"event", "snapshot_refused"}, {"index", stored.stored.last.index}});
    if (stored.error->code == ErrorCode::kDiskFull) snapshot_without_room_ = stored.stored.last;
  }
  if (stored.installed) {
    const storage::InstalledSnapshot& snapshot = *stored.installed;
    KV_CHECK(snapshot.meta.applied.index > parts_.state.applied(),
             "a snapshot never takes the state back");
    KV_TRY(dispose(parts_.store.adopt(snapshot)));
    KV_TRY(parts_.state.restore(snapshot.meta.state_machine));
    under_way_ = false;
    failures_ = 0;
    due_.installed(snapshot.meta.applied.index, parts_.replica.core().leader(),
                   parts_.log.counters().logged_bytes);
    counters_.checkpoint_index = snapshot.meta.applied.index;
    ++counters_.snapshots_installed;
  }
  parts_.replica.snapshot_stored(now, stored.stored);
  return {};
}

Status Checkpoints::answer(Instant now, BackupPartRead part) {
  return backups_.answer(now, std::move(part));
}

Status Checkpoints::read_snapshots(Instant now, const std::vector<raft::SnapshotRead>& reads) {
  for (const raft::SnapshotRead& read : reads) {
    busy_at_ = now;
    reading_.insert(read.to);
    KV_TRY(parts_.ports.workers.work(read));
  }
  return {};
}

Status Checkpoints::store_snapshot(Instant now, raft::SnapshotStore chunk) {
  busy_at_ = now;
  received_at_ = now;
  held_bytes_ = 0;
  return parts_.ports.workers.work(std::move(chunk));
}

Status Checkpoints::end_transfer(NodeId peer) {
  if (peer != kNoNode) {
    return reading_.erase(peer) > 0 ? parts_.ports.workers.work(EndReads{peer}) : Status{};
  }
  if (reading_.empty()) return {};
  reading_.clear();
  return parts_.ports.workers.work(EndReads{kNoNode});
}

}  // namespace kvcluster::node
