#include "node/log_writer.hpp"

#include <span>
#include <utility>

#include "storage/append_waiting.hpp"

namespace kvcluster::node {

LogWritten write_round(storage::Wal& wal, std::deque<storage::WriterJob>& waiting, Instant (*now)(),
                       std::vector<raft::PersistBatch>& synced) {
  LogWritten written;
  auto appended = storage::append_waiting(wal, waiting);
  if (!appended) {
    written.error = std::move(appended).error();
    return written;
  }
  written.jobs = appended->jobs();
  written.compacted = appended->compactions > 0;
  written.file_bytes = wal.file_bytes();
  written.disk_full = appended->disk_full;
  written.reserve_spent = !waiting.empty() || wal.reserve_spent();
  if (appended->batches.empty()) return written;
  const Instant begin = now();
  const Status status = wal.sync();
  written.sync_time = now() - begin;
  written.syncs = 1;
  if (!status) {
    written.error = status.error();
    return written;
  }
  written.sequence = appended->batches.back().sequence;
  synced = std::move(appended->batches);
  return written;
}

Status LogWriter::queue(std::vector<raft::PersistBatch> batches) {
  counters_.queued_batches += batches.size();
  for (raft::PersistBatch& batch : batches) KV_TRY(workers_.write_log(std::move(batch)));
  return {};
}

Status LogWriter::start(std::vector<raft::PersistBatch> batches) {
  if (!batches.empty()) workers_.log_needed(batches);
  const bool quick = !expects_stalls_ && usual_sync_ <= inline_sync_ &&
                     machine_.now() >= wary_until_ && workers_.log_answers();
  auto queued = order_.start(std::move(batches), quick);
  counters_.logged_bytes = order_.logged_bytes();
  return queue(std::move(queued));
}

Result<std::uint64_t> LogWriter::finish() {
  if (order_.own().empty()) return order_.release();

  std::size_t appended = 0;
  for (const raft::PersistBatch& batch : order_.own()) {
    const Status status = wal_.append(batch);
    if (!status && status.error().code == ErrorCode::kDiskFull) break;
    if (!status) return std::unexpected(status.error());
    ++appended;
  }
  counters_.inline_batches += appended;
  if (appended > 0) {
    const Instant begin = machine_.now();
    KV_TRY(wal_.sync());
    synced(machine_.now() - begin);
    workers_.log_synced(std::span(order_.own()).first(appended));
  }
  auto refused = order_.own_synced(appended);
  disk_full_ = !refused.empty() || wal_.disk_full();
  reserve_spent_ = !refused.empty() || wal_.reserve_spent();
  KV_TRY(queue(std::move(refused)));
  return order_.release();
}

std::uint64_t LogWriter::written(const LogWritten& written) {
  order_.writer_synced(written.sequence, written.jobs);
  disk_full_ = written.disk_full;
  reserve_spent_ = written.reserve_spent;
  file_bytes_ = written.file_bytes;
  if (written.compacted || written.reserve_spent) compacting_ = false;  // else it waits its turn
  if (written.syncs > 0) synced(written.sync_time);
  return order_.release();
}

void LogWriter::synced(Duration took) {
  ++counters_.syncs;
  counters_.sync_time += took;
  usual_sync_ = (7 * usual_sync_ + took) / 8;
  if (took / kStallFactor > inline_sync_) wary_until_ = machine_.now() + kWaryAfterAStall;
  mark_due_ = true;
}

Status LogWriter::compact(Index through) {
  compacting_ = true;
  KV_TRY(queue(order_.begin_compaction()));
  return workers_.write_log(through);
}

Status LogWriter::rest() {
  if (!idle() || !order_.own().empty() || !workers_.log_answers()) return {};
  KV_TRY(wal_.compact(Index{}));  // votes alone may have filled whole segments since
  KV_TRY(wal_.restore_reserve());
  file_bytes_ = wal_.file_bytes();
  disk_full_ = wal_.disk_full();
  reserve_spent_ = wal_.reserve_spent();
  if (!mark_due_) return {};
  mark_due_ = false;
  return wal_.write_mark();
}

}  // namespace kvcluster::node
