// Connects the replica to the log, the checkpoints, the peers and the clients. A ReplicaRunner
// exists only while the node is a member of a cluster. A repair replaces it.
//
// Errors: all are fatal for the node.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <vector>

#include "base/result.hpp"
#include "node/change_feed.hpp"
#include "node/options.hpp"
#include "node/ports.hpp"

namespace kvcluster::node {

class ReplicaRunner {
 public:
  // All of these outlive the ReplicaRunner.
  struct Dependencies {
    const Ports& ports;
    storage::Store& store;
    LogWriter& log;
    ChangeRing& changes;
    const Quota& quota;
    kv::ProgressReporter& progress;
  };

  ReplicaRunner(const Options& options, const Dependencies& deps,
                std::unique_ptr<kv::StateMachine> state, raft::Restored restored);

  // Node calls the next three methods in order, one or more times per event loop iteration.
  // dispatch() and flush_and_sync() return true if the replica has new input to process.

  // Submits the clients' requests as one batch, and returns the replica's output.
  [[nodiscard]] replica::Output propose();
  // Queues the output: log writes, messages, replies and checkpoint work.
  [[nodiscard]] Result<bool> dispatch(replica::Output& out);
  // Flushes the sockets before it syncs the log, so that the peers' disks work in parallel with
  // this one (dissertation, 10.2.1).
  [[nodiscard]] Result<bool> flush_and_sync();

  [[nodiscard]] replica::Replica& replica() { return replica_; }
  [[nodiscard]] CheckpointScheduler& checkpoints() { return checkpoints_; }

 private:
  void submit(Instant begin, replica::RequestBatch& batch);
  // Returns true if a forwarded command could not be sent and was returned to the replica.
  [[nodiscard]] bool send(std::vector<replica::Outgoing>& messages);
  [[nodiscard]] Instant now() const { return ports_.machine.now(); }

  const Ports& ports_;
  storage::Store& store_;
  LogWriter& log_;
  ChangeFeed feed_;
  std::unique_ptr<kv::StateMachine> state_;
  std::uint64_t replay_bytes_;  // size of the recovered log after the checkpoint
  replica::Replica replica_;
  CheckpointScheduler checkpoints_;
  std::uint64_t last_writer_ = 0;         // the connection of the latest write
  std::map<NodeId, Instant> last_reads_;  // of the followers
};

}  // namespace kvcluster::node
