#include "node/checkpoint/checkpoint_worker.hpp"

#include <algorithm>
#include <utility>

#include "base/check.hpp"

namespace kvcluster::node {
namespace {

// A file system takes about 0.3 s to free this much.
constexpr std::uint64_t kDeleteStepBytes = 512U << 20U;

}  // namespace

std::optional<CheckpointerReport> CheckpointWorker::perform(CheckpointerJob job) {
  return std::visit([this](auto& typed_job) { return run(std::move(typed_job)); }, job);
}

CheckpointWorker::OptionalReport CheckpointWorker::run(storage::CheckpointJob job) {
  // Cancel an incoming snapshot that this checkpoint makes obsolete.
  if (incoming_ && incoming_->last.index <= job.meta.applied.index) incoming_.reset();
  Status status = scrub_ ? scrub_->before_checkpoint(job) : Status();
  if (status) status = store_.write_checkpoint(job);
  if (!status) scrub_.reset();
  if (status) job.changes.reset();  // freeing it would delay the event loop
  return CheckpointWritten{std::move(job), std::move(status)};
}

CheckpointWorker::OptionalReport CheckpointWorker::run(Dispose old) {
  if (old.layers.base.use_count() == 1 && old.layers.base->tree().shrink_deleted(kDeleteStepBytes))
    return Unfinished{std::move(old)};
  return Disposed{std::exchange(old.layers, {}).file_bytes};
}

CheckpointWorker::OptionalReport CheckpointWorker::run(PreallocateSpare /*spare*/) {
  return SparePreallocated{store_.wal().spares().preallocate(may_preallocate_)};
}

CheckpointWorker::OptionalReport CheckpointWorker::run(RemoveSegments /*job*/) {
  return SegmentsRemoved{store_.wal().spares().remove_obsolete(kDeleteStepBytes)};
}

CheckpointWorker::OptionalReport CheckpointWorker::run(CompactFile job) {
  auto report = copy_records(job);
  if (report) return std::move(*report);
  FileCompacted failed{std::unexpected(std::move(report).error())};
  if (const auto writer = std::exchange(copy_, {}).writer)
    failed.discarded = {.base = writer->environment(), .file_bytes = writer->next_offset()};
  return failed;
}

Result<CheckpointerReport> CheckpointWorker::copy_records(const CompactFile& job) {
  constexpr std::uint64_t kBufferBytes = 64U << 10U;
  if (job.step == CompactFile::Step::kCancel) return fail(ErrorCode::kBusy, "a checkpoint is due");
  if (job.step == CompactFile::Step::kFirst && !incoming_) {
    auto reader = store_.open_snapshot();
    if (!reader) return std::unexpected(std::move(reader).error());
    auto writer = store_.begin_install();
    if (!writer) return std::unexpected(std::move(writer).error());
    copy_ = {std::move(*reader), std::move(*writer)};
  }
  if (!copy_.writer) return fail(ErrorCode::kBusy, "a snapshot is being received");
  const std::uint64_t end = copy_.writer->next_offset() + job.bytes;
  for (bool done = false; !done;) {
    const std::uint64_t offset = copy_.writer->next_offset();
    if (offset == end) return CompactionAdvanced{copy_.reader->position()};
    const auto chunk = copy_.reader->read(offset, std::min(kBufferBytes, end - offset));
    KV_TRY(chunk);
    KV_TRY(copy_.writer->write(offset, chunk->data.view()));
    done = chunk->done;
  }
  auto written = std::exchange(copy_, {}).writer->finish_copy();
  KV_TRY(written);
  return FileCompacted{std::move(written->environment)};
}

// The stream's digest covers the skipped bytes, so they must be read too. After an error, the read
// of `offset` fails in the same way.
bool CheckpointWorker::skip_toward(storage::SnapshotReader& reader, std::uint64_t offset) const {
  constexpr std::uint64_t kChunksPerStep = 8;
  const std::uint64_t next = reader.last_offset() + kChunksPerStep * chunk_bytes_;
  return next < offset && reader.read(next, 0).has_value();
}

CheckpointWorker::OptionalReport CheckpointWorker::run(ScrubStep step) {
  if (!scrub_) scrub_.emplace(store_.checkpoints());
  auto progress = scrub_->step(step.bytes, step.requests);
  if (!progress || progress->done) scrub_.reset();
  return Scrubbed{std::move(progress)};
}

CheckpointWorker::OptionalReport CheckpointWorker::run(const raft::SnapshotRead& read) {
  auto chunk = read_chunk(read);
  if (chunk) return std::move(*chunk);
  outgoing_.erase(read.to);
  return SnapshotReadFailed{read.to, std::move(chunk).error()};
}

Result<CheckpointerReport> CheckpointWorker::read_chunk(const raft::SnapshotRead& read) {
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
  if (same_snapshot && skip_toward(*reader, read.offset)) return Unfinished{read};
  auto chunk = reader->read(read.offset, chunk_bytes_);
  if (!chunk) return std::unexpected(std::move(chunk).error());
  KV_TRY(outgoing.verify(read.offset, *chunk));
  return SnapshotChunkRead{{.to = read.to,
                            .last = reader->meta().applied,
                            .configuration = reader->meta().configuration,
                            .offset = read.offset,
                            .data = std::move(chunk->data),
                            .done = chunk->done},
                           reader->position()};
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
    copy_ = {};         // the snapshot replaces the file that is being compacted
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
  result.position = incoming_->check->position();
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
    report.position = (*opened)->position();
    backups_[read.backup] = std::move(*opened);
    return report;
  }
  const auto found = backups_.find(read.backup);
  KV_CHECK(found != backups_.end(), "a backup must be opened before it is read");
  if (skip_toward(*found->second, read.offset)) return Unfinished{read};
  auto chunk = found->second->read(read.offset, chunk_bytes_);
  report.position = found->second->position();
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
