#include "node/checkpoint/backups.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/check.hpp"
#include "kv/error_line.hpp"
#include "node/ports.hpp"

namespace kvcluster::node {
namespace {

// Backups are limited because each holds a read transaction and one chunk in memory.
constexpr std::size_t kMaxBackups = 8;
// A backup ends if its client takes longer than this to request the next chunk or to reconnect.
constexpr auto kBackupIdleTimeout = std::chrono::seconds(60);
// How long a request waits for this node to apply its `min_index`.
constexpr auto kCatchUpTimeout = std::chrono::seconds(10);

}  // namespace

void Backups::reply(std::uint64_t id, kv::Reply reply) {
  clients_.complete({.id = id,
                     .outcome = replica::Completion::Outcome::kReplied,
                     .index = {},
                     .reply = std::move(reply)});
}

void Backups::reject(std::uint64_t id, const std::string& reason, LimitKind limit) {
  reply(id, kv::Reply::error(kv::error_line("TRYAGAIN", {{"reason", "backup"}}, reason), limit));
}

Result<bool> Backups::process(const NodeProgress& progress) {
  for (const BackupRequest& request : std::exchange(requests_, {}))
    KV_TRY(handle_request(request, progress));
  bool needs_checkpoint = false;
  for (auto pending = pending_.begin(); pending != pending_.end();) {
    if (progress.checkpoint < pending->min_index) {
      needs_checkpoint = needs_checkpoint || progress.applied >= pending->min_index;
      ++pending;
      continue;
    }
    JobProgress job(fmt::format("backup {}", ++last_id_), progress.now);
    active_.emplace(last_id_,
                    ActiveBackup{.last_active = progress.now, .progress = std::move(job)});
    KV_TRY(workers_.submit_job(BackupRead{.backup = last_id_, .reply_id = pending->reply_id}));
    pending = pending_.erase(pending);
  }
  return needs_checkpoint;
}

Status Backups::handle_request(const BackupRequest& request, const NodeProgress& progress) {
  if (request.kind == BackupRequest::Kind::kBegin) {
    if (pending_.size() + active_.size() >= kMaxBackups) {
      reject(
          request.reply_id,
          fmt::format(
              "too many backups in progress on this node (limit {}). End one, or retry in a minute",
              kMaxBackups),
          LimitKind::kBackups);
      return {};
    }
    pending_.push_back(
        {request.reply_id, std::max(request.min_index, progress.applied), progress.now});
    return {};
  }
  if (std::ranges::count(aborted_, request.backup) > 0 &&
      request.kind == BackupRequest::Kind::kRead) {
    reject(request.reply_id,
           fmt::format("backup {} was aborted because this node is running out of disk space. Add "
                       "disk space, read the backup faster, or retry when there are fewer writes",
                       request.backup));
    return {};
  }
  const auto found = active_.find(request.backup);
  if (found == active_.end() || found->second.ended) {
    reject(request.reply_id,
           fmt::format("backup {} does not exist on this node or has expired. Start a new backup",
                       request.backup));
    return {};
  }
  ActiveBackup& backup = found->second;
  backup.last_active = progress.now;
  if (request.kind == BackupRequest::Kind::kEnd) {
    reply(request.reply_id, kv::Reply::ok());
    return end(request.backup);
  }
  if (std::exchange(backup.busy, true)) {
    reject(request.reply_id,
           "another chunk of this backup is being read. Request one chunk at a time");
    return {};
  }
  return workers_.submit_job(BackupRead{.backup = request.backup,
                                        .reply_id = request.reply_id,
                                        .offset = request.offset,
                                        .is_first = false});
}

// If a read is in flight, the backup is released when it completes. This limits the checkpointer's
// queue to one job per backup.
Status Backups::end(std::uint64_t backup) {
  const auto found = active_.find(backup);
  KV_CHECK(found != active_.end(), "only an active backup can end");
  found->second.ended = true;
  if (found->second.busy) return {};
  active_.erase(found);
  log_.info(fmt::format("backup {} ended", backup), {{"event", "backup_end"}, {"backup", backup}});
  return workers_.submit_job(EndBackup{backup});
}

Status Backups::on_chunk_read(Instant now, BackupChunkRead chunk) {
  const auto found = active_.find(chunk.backup);
  KV_CHECK(found != active_.end(), "a backup must stay active while a chunk is being read");
  KV_CHECK(found->second.busy, "no chunk was requested");
  found->second.busy = false;
  found->second.last_active = now;
  if (chunk.error) {
    if (chunk.error->code == ErrorCode::kIo || chunk.error->code == ErrorCode::kCorruption) {
      return std::unexpected(std::move(*chunk.error));
    }
    reject(chunk.reply_id, chunk.error->message());
    return end(chunk.backup);
  }
  if (chunk.is_first) {
    log_.info(
        fmt::format("backup {} started at index {}", chunk.backup, chunk.applied.index.value()),
        {{"event", "backup_begin"}, {"backup", chunk.backup}, {"index", chunk.applied.index}});
    std::vector<std::pair<kv::Reply, kv::Reply>> fields;
    const auto add = [&fields](const char* name, std::uint64_t value) {
      fields.emplace_back(kv::Reply::bulk(name),
                          kv::Reply::integer(static_cast<std::int64_t>(value)));
    };
    add("backup", chunk.backup);
    add("index", chunk.applied.index.value());
    add("term", chunk.applied.term.value());
    add("about_bytes", chunk.position.done + chunk.position.total);
    reply(chunk.reply_id, kv::Reply::map(std::move(fields)));
  } else {
    found->second.progress.update(log_, now, chunk.position.done, chunk.position.total);
    reply(chunk.reply_id, kv::Reply::bulk(Bytes(chunk.data.view())));
  }
  return found->second.ended ? end(chunk.backup) : Status();
}

Status Backups::expire(const NodeProgress& progress, bool disk_full) {
  std::erase_if(pending_, [&](const PendingBackup& pending) {
    if (progress.applied >= pending.min_index || progress.now - pending.since < kCatchUpTimeout)
      return false;
    reject(pending.reply_id,
           fmt::format("this node has only applied entry {}, but the backup requires entry {}",
                       progress.applied.value(), pending.min_index.value()));
    return true;
  });
  std::vector<std::uint64_t> expired;
  for (const auto& [id, backup] : active_) {
    const bool timed_out = !backup.busy && progress.now - backup.last_active >= kBackupIdleTimeout;
    if (!backup.ended && (disk_full || timed_out)) expired.push_back(id);
  }
  if (disk_full && !expired.empty()) aborted_ = expired;
  for (const std::uint64_t id : expired) KV_TRY(end(id));
  return {};
}

}  // namespace kvcluster::node
