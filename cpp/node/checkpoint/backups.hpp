// Serves online backups. A backup is the snapshot stream of one durable checkpoint, which the
// client reads in chunks.
//
// A backup is not tied to a connection, so the client can resume it after reconnecting. An active
// backup keeps the disk space of its checkpoint in use. It is therefore aborted after an idle
// timeout or when the node needs that space.
//
// This class does no I/O. Errors: all are fatal for the node.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/ids.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "kv/reply.hpp"
#include "node/checkpoint/checkpoint_worker.hpp"
#include "node/job_progress.hpp"

namespace kvcluster::node {

class Clients;
class Workers;

// A client request. The response is a replica::Completion whose ID is `reply_id`.
struct BackupRequest {
  enum class Kind : std::uint8_t {
    kBegin,  // starts a backup that includes `min_index` and all entries applied so far
    kRead,   // reads the chunk at `offset`; an empty chunk marks the end
    kEnd,
  };
  Kind kind = Kind::kBegin;
  std::uint64_t reply_id = 0;
  std::uint64_t backup = 0;  // kRead, kEnd
  std::uint64_t offset = 0;  // kRead
  Index min_index{};         // kBegin
};

class Backups {
 public:
  struct NodeProgress {
    Instant now;
    Index applied;
    Index checkpoint;  // index of the newest durable checkpoint
  };

  // All arguments must outlive this object.
  Backups(Workers& workers, Clients& clients, EventLog& log)
      : workers_(workers), clients_(clients), log_(log) {}

  // Queues a request. The reply is sent in a later event loop iteration.
  void submit(const BackupRequest& request) { requests_.push_back(request); }
  // Processes the queued requests. Call it once per iteration. Returns true if a backup needs a new
  // checkpoint.
  [[nodiscard]] Result<bool> process(const NodeProgress& progress);
  [[nodiscard]] Status on_chunk_read(Instant now, BackupChunkRead chunk);
  // Fails requests that have timed out, and aborts idle backups (all backups if `disk_full`). Call
  // it periodically.
  [[nodiscard]] Status expire(const NodeProgress& progress, bool disk_full);
  [[nodiscard]] bool any_active() const { return !active_.empty(); }
  void list_jobs(std::vector<JobProgress>& jobs) const {
    for (const auto& [id, backup] : active_) jobs.push_back(backup.progress);
  }

 private:
  struct PendingBackup {
    std::uint64_t reply_id;
    Index min_index;
    Instant since;
  };
  struct ActiveBackup {
    Instant last_active;
    JobProgress progress;
    bool busy = true;  // a chunk is being read
    bool ended = false;
  };

  [[nodiscard]] Status handle_request(const BackupRequest& request, const NodeProgress& progress);
  [[nodiscard]] Status end(std::uint64_t backup);
  void reply(std::uint64_t id, kv::Reply reply);
  void reject(std::uint64_t id, const std::string& reason, LimitKind limit = LimitKind::kNone);

  Workers& workers_;
  Clients& clients_;
  EventLog& log_;
  std::vector<BackupRequest> requests_;
  std::vector<PendingBackup> pending_;  // waiting for a checkpoint
  std::map<std::uint64_t, ActiveBackup> active_;
  std::vector<std::uint64_t> aborted_;  // the backups that were last aborted for disk space
  std::uint64_t last_id_ = 0;
};

}  // namespace kvcluster::node
