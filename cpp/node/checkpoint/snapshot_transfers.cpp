#include "node/checkpoint/snapshot_transfers.hpp"

#include <fmt/format.h>

#include <utility>

namespace kvcluster::node {

Status SnapshotTransfers::start(Instant now, replica::Output& out) {
  if (!out.snapshot_reads.empty() || out.snapshot_store) last_active_ = now;
  for (const raft::SnapshotRead& read : out.snapshot_reads) {
    recipients_.insert(read.to);
    KV_TRY(ports_.workers.submit_job(read));
  }
  return out.snapshot_store ? ports_.workers.submit_job(std::move(*out.snapshot_store)) : Status();
}

Status SnapshotTransfers::release(NodeId peer) {
  return recipients_.erase(peer) > 0 ? ports_.workers.submit_job(EndSnapshotReads{peer}) : Status();
}

Status SnapshotTransfers::release_finished(const replica::Output& out) {
  for (const raft::Trace& step : out.trace) {
    if (step.kind == raft::Trace::Kind::kFollowerCaughtUp) KV_TRY(release(step.peer));
  }
  return replica_.core().role() == raft::Role::kLeader ? Status() : release_all();
}

Status SnapshotTransfers::release_all() {
  if (recipients_.empty()) return {};
  recipients_.clear();
  return ports_.workers.submit_job(EndSnapshotReads{kNoNode});
}

Status SnapshotTransfers::on_read_failed(Instant now, const SnapshotReadFailed& failed) {
  const ErrorCode code = failed.error.code;
  if (code == ErrorCode::kIo || code == ErrorCode::kCorruption)
    return std::unexpected(failed.error);
  ports_.log.debug(
      fmt::format("snapshot for node {} not ready: {}", failed.to.value(), failed.error.message()),
      {{"event", "snapshot_unavailable"}, {"peer", failed.to}});
  replica_.snapshot_unavailable(now, failed.to);
  return {};
}

Status SnapshotTransfers::on_stored(Instant now, const SnapshotChunkStored& stored) {
  if (stored.error) {
    if (is_disk_failure(*stored.error)) return std::unexpected(*stored.error);
    ports_.log.warn(fmt::format("snapshot at index {} refused: {}",
                                stored.stored.last.index.value(), stored.error->message()),
                    {{"event", "snapshot_refused"}, {"index", stored.stored.last.index}});
  }
  replica_.snapshot_stored(now, stored.stored);
  return {};
}

}  // namespace kvcluster::node
