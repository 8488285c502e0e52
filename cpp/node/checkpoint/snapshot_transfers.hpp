// Moves snapshot chunks between the replica and the checkpoint worker, in both directions.
//
// Errors: as for CheckpointScheduler.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "base/result.hpp"
#include "base/time.hpp"
#include "node/checkpoint/checkpoint_worker.hpp"
#include "node/job_progress.hpp"
#include "node/ports.hpp"
#include "replica/replica.hpp"

namespace kvcluster::node {

class SnapshotTransfers {
 public:
  // Both arguments outlive this object.
  SnapshotTransfers(const Ports& ports, replica::Replica& replica)
      : ports_(ports), replica_(replica) {}

  // Queues the chunks that the replica wants to read or store.
  [[nodiscard]] Status start(Instant now, replica::Output& out);
  // Ends the LMDB read transaction of the transfer to `peer`, so that later checkpoints can reuse
  // its pages.
  [[nodiscard]] Status release(NodeId peer);
  [[nodiscard]] Status release_all();
  // Calls release() for the followers that have caught up, or for all followers if this node is no
  // longer the leader.
  [[nodiscard]] Status release_finished(const replica::Output& out);
  // Calls release() for the followers that have installed their snapshot or have long been silent.
  // Call it periodically.
  [[nodiscard]] Status release_unused();

  // Handlers for the worker's reports. The caller must adopt an installed snapshot first.
  void on_read(Instant now, SnapshotChunkRead read);
  [[nodiscard]] Status on_read_failed(Instant now, const SnapshotReadFailed& failed);
  [[nodiscard]] Status on_stored(Instant now, const SnapshotChunkStored& stored);

  [[nodiscard]] bool is_sending() const { return !recipients_.empty(); }
  [[nodiscard]] Instant last_active() const { return last_active_; }
  void list_jobs(std::vector<JobProgress>& jobs) const;

 private:
  const Ports& ports_;
  replica::Replica& replica_;
  std::map<NodeId, JobProgress> recipients_;  // the worker may hold a read transaction for each
  std::optional<JobProgress> incoming_;
  Instant last_active_ = Instant::min();
};

}  // namespace kvcluster::node
