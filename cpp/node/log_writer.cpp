#include "node/log_writer.hpp"

#include <algorithm>
#include <utility>
#include <variant>

#include "base/check.hpp"

namespace kvcluster::node {

LogWritten write_jobs(storage::Wal& wal, std::deque<storage::WriterJob>& pending, Instant (*now)(),
                      std::vector<raft::PersistBatch>& synced) {
  LogWritten written;
  std::vector<raft::PersistBatch> appended;
  for (; !pending.empty(); pending.pop_front()) {
    auto* const batch = std::get_if<raft::PersistBatch>(&pending.front());
    const Status result =
        batch != nullptr ? wal.append(*batch) : wal.compact(std::get<Index>(pending.front()));
    if (!result) {
      written.error = result.error();
      return written;
    }
    if (batch != nullptr) appended.push_back(std::move(*batch));
    ++written.jobs;
  }
  written.file_bytes = wal.file_bytes();
  if (appended.empty()) return written;
  const Instant begin = now();
  const Status status = wal.sync();
  written.sync_time = now() - begin;
  written.syncs = 1;
  if (!status) {
    written.error = status.error();
    return written;
  }
  written.sequence = appended.back().sequence;
  synced = std::move(appended);
  return written;
}

Status LogWriter::queue(std::vector<raft::PersistBatch> batches) {
  counters_.queued_batches += batches.size();
  for (raft::PersistBatch& batch : batches) KV_TRY(workers_.write_log(std::move(batch)));
  return {};
}

Status LogWriter::start(std::vector<raft::PersistBatch> batches, bool disk_busy) {
  if (!batches.empty()) workers_.before_log_write(batches);
  const bool allow_inline = !disk_busy && average_sync_ <= inline_sync_ &&
                            machine_.now() >= backoff_until_ && workers_.is_log_responsive();
  auto queued = order_.start(std::move(batches), allow_inline);
  counters_.logged_bytes = order_.logged_bytes();
  return queue(std::move(queued));
}

Result<std::uint64_t> LogWriter::finish() {
  if (order_.inline_batches().empty()) return order_.release();

  KV_CHECK(idle(), "the event loop and the writer must not use the WAL at once");
  for (const raft::PersistBatch& batch : order_.inline_batches()) KV_TRY(wal_.append(batch));
  counters_.inline_batches += order_.inline_batches().size();
  const Instant begin = machine_.now();
  KV_TRY(wal_.sync());
  record_sync(machine_.now() - begin);
  workers_.on_inline_sync(order_.inline_batches());
  order_.inline_synced();
  return order_.release();
}

std::uint64_t LogWriter::written(const LogWritten& written) {
  KV_CHECK(!written.error, "a failed write must not count as durable");
  order_.writer_synced(written.sequence, written.jobs);
  file_bytes_ = written.file_bytes;
  if (written.syncs > 0) record_sync(written.sync_time);
  return order_.release();
}

void LogWriter::record_sync(Duration elapsed) {
  ++counters_.syncs;
  counters_.sync_time += elapsed;
  average_sync_ = (7 * average_sync_ + elapsed) / 8;
  if (elapsed / kStallFactor > inline_sync_) back_off(kStallBackoff);
  mark_due_ = true;
}

void LogWriter::back_off(Duration duration) {
  backoff_until_ = std::max(backoff_until_, machine_.now() + duration);
}

Status LogWriter::compact(Index through) {
  KV_TRY(queue(order_.begin_compaction()));
  return workers_.write_log(through);
}

Status LogWriter::maintain() {
  KV_CHECK(order_.inline_batches().empty(), "finish() must precede maintain()");
  if (!idle() || !workers_.is_log_responsive()) return {};
  KV_TRY(wal_.compact(Index{}));  // vote records alone can fill entire segments
  file_bytes_ = wal_.file_bytes();
  if (!mark_due_) return {};
  mark_due_ = false;
  return wal_.write_mark();
}

}  // namespace kvcluster::node
