#include "node/checkpoint/snapshot_transfers.hpp"

#include <fmt/format.h>

#include <chrono>
#include <utility>

namespace kvcluster::node {

Status SnapshotTransfers::start(Instant now, replica::Output& out) {
  if (!out.snapshot_reads.empty() || out.snapshot_store) last_active_ = now;
  for (const raft::SnapshotRead& read : out.snapshot_reads) {
    if (read.offset == 0) recipients_.erase(read.to);
    recipients_.try_emplace(read.to, fmt::format("snapshot for node {}", read.to.value()), now);
    KV_TRY(ports_.workers.submit_job(read));
  }
  if (out.snapshot_store && out.snapshot_store->offset == 0)
    incoming_.emplace("incoming snapshot", now);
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

Status SnapshotTransfers::release_unused() {
  constexpr auto kMaxSilence = std::chrono::seconds(60);  // as for a backup
  if (recipients_.empty()) return {};
  for (const raft::PeerStatus& peer : replica_.core().status().peers) {
    if (peer.silence >= kMaxSilence || !peer.installing_snapshot) KV_TRY(release(peer.id));
  }
  return {};
}

Status SnapshotTransfers::release_all() {
  if (recipients_.empty()) return {};
  recipients_.clear();
  return ports_.workers.submit_job(EndSnapshotReads{kNoNode});
}

void SnapshotTransfers::list_jobs(std::vector<JobProgress>& jobs) const {
  for (const auto& [peer, progress] : recipients_) jobs.push_back(progress);
  if (incoming_ && replica_.core().is_receiving_snapshot()) jobs.push_back(*incoming_);
}

void SnapshotTransfers::on_read(Instant now, SnapshotChunkRead read) {
  if (const auto found = recipients_.find(read.chunk.to); found != recipients_.end())
    found->second.update(ports_.log, now, read.position.done, read.position.total);
  replica_.snapshot_chunk(now, std::move(read.chunk));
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
  if (incoming_) incoming_->update(ports_.log, now, stored.position.done, stored.position.total);
  replica_.snapshot_stored(now, stored.stored);
  return {};
}

}  // namespace kvcluster::node
