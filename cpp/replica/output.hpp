// What a replica returns to its driver.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/ids.hpp"
#include "base/time.hpp"
#include "kv/reply.hpp"
#include "raft/effects.hpp"
#include "replica/peer_message.hpp"

namespace kvcluster::replica {

struct Completion {
  enum class Outcome : std::uint8_t {
    kReplied,    // `reply` is the result (or a deterministic error of the command)
    kUncertain,  // appended at `index`, outcome unknown
    kNotLeader,  // definitely not applied; this node is not the leader
    kNoLeader,   // definitely not applied; no leader was found in time (see ClientWait)
    kRefused,    // definitely not applied; `reply` is the error
  };
  std::uint64_t id = 0;
  Outcome outcome = Outcome::kReplied;
  Index index;  // log index (revision) of a write, for kReplied and kUncertain
  kv::Reply reply;
  Duration execution_time{};  // of a read, or of the dry run and the application of a write
  Index applied{};            // this node's applied index when the request completed
};

// The driver's work after an iteration. It must start writing the `persist` batches, send
// `messages` and deliver `completions` to the clients, in that order. It need not wait for the
// batches to be durable before it sends the messages.
struct Output {
  // Log writes. The replica withholds the messages that depend on a batch until the driver calls
  // persisted().
  std::vector<raft::PersistBatch> persist;
  std::vector<Outgoing> messages;
  std::vector<Completion> completions;
  std::vector<raft::SnapshotRead> snapshot_reads;
  std::optional<raft::SnapshotStore> snapshot_store;
  std::optional<Index> log_compacted;
  std::vector<raft::Trace> trace;
  bool role_changed = false;
  // True if this node's state differs from the majority's. It must stop serving and be repaired
  // from a snapshot.
  bool diverged = false;
  Duration clock_jump{};  // by which the cluster time has followed the wall clock forward
  Instant next_deadline;
};

}  // namespace kvcluster::replica
