#include "node/checkpoint/checkpoint_worker.hpp"

#include <utility>

#include "base/check.hpp"

namespace kvcluster::node {

std::optional<CheckpointerReport> CheckpointWorker::perform(CheckpointerJob job) {
  return std::visit([this](auto& typed_job) { return run(std::move(typed_job)); }, job);
}

CheckpointWorker::OptionalReport CheckpointWorker::run(storage::CheckpointJob job) {
  // Abandon an incoming snapshot that this checkpoint makes obsolete.
  if (incoming_ && incoming_->last.index <= job.meta.applied.index) incoming_.reset();
  Status status = scrub_ ? scrub_->before_checkpoint(job) : Status();
  if (status) status = store_.write_checkpoint(job);
  if (!status) scrub_.reset();
  if (status) job.changes.reset();  // freeing it would delay the event loop
  return CheckpointWritten{std::move(job), std::move(status)};
}

CheckpointWorker::OptionalReport CheckpointWorker::run(Dispose old) {
  return Disposed{std::exchange(old.layers, {}).file_bytes};
}

CheckpointWorker::OptionalReport CheckpointWorker::run(PreallocateSpare /*spare*/) {
  return SparePreallocated{store_.wal().spares().preallocate(may_preallocate_)};
}

CheckpointWorker::OptionalReport CheckpointWorker::run(RemoveSegments /*job*/) {
  return SegmentsRemoved{store_.wal().spares().remove_obsolete()};
}

CheckpointWorker::OptionalReport CheckpointWorker::run(CompactFile /*job*/) {
  if (incoming_) return FileCompacted{fail(ErrorCode::kBusy, "a snapshot is being received")};
  return FileCompacted{store_.compact_checkpoint()};
}

CheckpointWorker::OptionalReport CheckpointWorker::run(ScrubStep step) {
  if (!scrub_) scrub_.emplace(store_.checkpoints());
  auto progress = scrub_->step(step.bytes, step.requests);
  if (!progress || progress->done) scrub_.reset();
  return Scrubbed{std::move(progress)};
}

CheckpointWorker::OptionalReport CheckpointWorker::run(const raft::SnapshotRead& read) {
  auto chunk = read_chunk(read);
  if (chunk) return SnapshotChunkRead{std::move(*chunk)};
  outgoing_.erase(read.to);
  return SnapshotReadFailed{read.to, std::move(chunk).error()};
}

Result<raft::SnapshotChunk> CheckpointWorker::read_chunk(const raft::SnapshotRead& read) {
  OutgoingSnapshot& outgoing = outgoing_[read.to];
  auto& reader = outgoing.reader;
  // A new transfer uses the newest checkpoint. A transfer in progress keeps its original one.
  const bool same_snapshot = reader && read.last && reader->meta().applied == *read.last;
  if (!same_snapshot) {
    if (read.last && read.offset != 0) {
      return fail(ErrorCode::kNotFound, "the snapshot being sent is no longer available");
    }
    auto opened = store_.open_snapshot();
    if (!opened) return std::unexpected(std::move(opened).error());
    outgoing = {.reader = std::move(*opened),
                .check = std::make_unique<storage::SnapshotCheck>(storage::StreamDigest::kSkip)};
  }
  auto chunk = reader->read(read.offset, chunk_bytes_);
  if (!chunk) return std::unexpected(std::move(chunk).error());
  KV_TRY(outgoing.verify(read.offset, *chunk));
  return raft::SnapshotChunk{.to = read.to,
                             .last = reader->meta().applied,
                             .configuration = reader->meta().configuration,
                             .offset = read.offset,
                             .data = std::move(chunk->data),
                             .done = chunk->done};
}

// The check needs the stream from its first byte. A resumed transfer skips the start, so only its
// receiver can verify it.
Status CheckpointWorker::OutgoingSnapshot::verify(std::uint64_t offset,
                                                  const storage::SnapshotReader::Chunk& chunk) {
  const std::uint64_t end = offset + chunk.data.size();
  if (offset <= checked_bytes && checked_bytes < end) {
    KV_TRY(check->feed(chunk.data.view().substr(static_cast<std::size_t>(checked_bytes - offset))));
    checked_bytes = end;
  }
  if (!chunk.done || checked_bytes != end) return {};
  const auto summary = check->finish();
  return summary ? Status{} : std::unexpected(summary.error());
}

CheckpointWorker::OptionalReport CheckpointWorker::run(const raft::SnapshotStore& chunk) {
  auto stored = store_chunk(chunk);
  if (stored) return std::move(*stored);
  incoming_.reset();
  SnapshotChunkStored refused;
  refused.stored = {.last = chunk.last, .next_offset = 0, .installed = false, .refused = true};
  refused.error = std::move(stored).error();
  return refused;
}

Result<SnapshotChunkStored> CheckpointWorker::store_chunk(const raft::SnapshotStore& chunk) {
  if (chunk.offset == 0 || !incoming_ || incoming_->last != chunk.last) {
    incoming_.reset();  // discard any partial transfer first
    auto new_writer = store_.begin_install();
    if (!new_writer) return std::unexpected(std::move(new_writer).error());
    incoming_ = IncomingSnapshot{.last = chunk.last, .writer = std::move(*new_writer)};
  }
  storage::SnapshotWriter& writer = *incoming_->writer;
  KV_TRY(writer.write(chunk.offset, chunk.data.view()));
  KV_TRY(incoming_->check->feed(chunk.data.view()));
  SnapshotChunkStored result;
  result.stored.last = chunk.last;
  result.stored.next_offset = writer.next_offset();
  if (!chunk.done) return result;

  const auto summary = incoming_->check->finish();
  if (!summary) return std::unexpected(summary.error());
  scrub_.reset();
  auto installed = writer.finish(chunk.last);
  incoming_.reset();
  if (!installed) return std::unexpected(std::move(installed).error());
  result.stored.installed = true;
  result.installed = std::move(*installed);
  return result;
}

CheckpointWorker::OptionalReport CheckpointWorker::run(const EndSnapshotReads& end) {
  if (end.peer == kNoNode) {
    outgoing_.clear();
  } else {
    outgoing_.erase(end.peer);
  }
  return std::nullopt;
}

CheckpointWorker::OptionalReport CheckpointWorker::run(const BackupRead& read) {
  BackupChunkRead report{
      .backup = read.backup, .reply_id = read.reply_id, .is_first = read.is_first};
  if (read.is_first) {
    auto opened = store_.open_snapshot();
    if (!opened) {
      report.error = std::move(opened).error();
      return report;
    }
    report.applied = (*opened)->meta().applied;
    report.approximate_bytes = (*opened)->approximate_bytes();
    backups_[read.backup] = std::move(*opened);
    return report;
  }
  const auto found = backups_.find(read.backup);
  KV_CHECK(found != backups_.end(), "a backup must be opened before it is read");
  auto chunk = found->second->read(read.offset, chunk_bytes_);
  if (chunk) {
    report.data = std::move(chunk->data);
  } else {
    report.error = std::move(chunk).error();
  }
  return report;
}

CheckpointWorker::OptionalReport CheckpointWorker::run(const EndBackup& end) {
  backups_.erase(end.backup);
  return std::nullopt;
}

}  // namespace kvcluster::node
