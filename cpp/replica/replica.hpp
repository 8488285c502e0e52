// A replica combines the Raft core, the state machine and the client requests in progress. Its
// caller, the *driver* (node::Node), performs all I/O. In each iteration of its event loop, the
// driver:
//
//   1. Reports events by calling receive(), submit(), persisted() and so on.
//   2. Calls end_iteration(), and starts the disk writes and network sends that it returns.
//   3. Calls apply() to apply committed entries.
//
// routing/queued_write.hpp lists the states of a write, and the component that owns each.
//
// A replica uses no clock, I/O or threads, so the simulator runs the same code as the server. The
// `now` arguments must never decrease.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "kv/machine/state_machine.hpp"
#include "raft/core.hpp"
#include "replica/cold_wait.hpp"
#include "replica/disk_space.hpp"
#include "replica/options.hpp"
#include "replica/output.hpp"
#include "replica/peer_message.hpp"
#include "replica/request_batch.hpp"
#include "replica/service_state.hpp"
#include "replica/status.hpp"

namespace kvcluster::replica {

class Replica {
 public:
  // `seed` randomizes the election timeouts. Requires: state.applied() == restored.applied.
  Replica(const Options& options, raft::Restored restored, kv::StateMachine& state,
          std::uint64_t seed, Instant now);
  ~Replica();
  Replica(const Replica&) = delete;
  Replica& operator=(const Replica&) = delete;

  // The following methods report events. An iteration may have any number of them.
  //
  // Errors: kCorruption if no correct node could have sent `message`. The message is ignored.
  [[nodiscard]] Status receive(Instant now, NodeId from, PeerMessage message);
  // Reports that the driver could not send the Forward message with this `id` to node `to`. To
  // preserve order, the driver must also drop all later Forward messages to that node in the same
  // Output. The replica retries all of these commands.
  void forward_not_sent(Instant now, NodeId to, std::uint64_t id);
  void submit(Instant now, RequestBatch& batch);  // empties `batch`
  // The connection's reads and unstarted writes are discarded without a completion.
  void connection_closed(std::uint64_t connection);
  void persisted(Instant now, std::uint64_t sequence);
  void peer_connected(Instant now, const Hello& hello);
  // Reports that part of a large message has arrived from `peer`, which shows that the peer is
  // alive although its heartbeats are delayed.
  void peer_alive(Instant now, NodeId peer);
  // Returns the peers that would treat a lack of messages from this node as a failure. May be
  // called while a command is executing.
  [[nodiscard]] std::vector<NodeId> peers_awaiting_heartbeats() const;
  // Reports that this node was busy and processed no events for the duration `stall`. That time
  // does not count toward the timeouts for its disk and its followers. It counts as an outage only
  // if the work `was_interrupted`, as by a pause of the process.
  void resumed(Instant now, Duration stall, bool was_interrupted = false);
  void set_limits(const kv::Limits& limits);
  void peer_lost(Instant now, NodeId peer);
  // A connection to or from `peer` was replaced, which may have lost forwarded writes or replies.
  void peer_switched(Instant now, NodeId peer);
  void checkpointed(Instant now, Index through);  // the checkpoint must be durable
  void snapshot_chunk(Instant now, raft::SnapshotChunk chunk);
  void snapshot_unavailable(Instant now, NodeId to);
  // Requires: if the snapshot was installed, the caller has already restored the state machine.
  void snapshot_stored(Instant now, const raft::SnapshotStored& stored);
  void transfer_leadership(Instant now, NodeId to);
  void set_disk_space(const DiskSpace& disk);
  // Proposes a configuration that records the data directory ID (incarnation) in `hello` for the
  // member that sent it. Does nothing unless this node is the leader.
  void bind_member(Instant now, const Hello& hello);
  // Starts a membership change and returns its first configuration. The remaining steps are
  // automatic. If `dry_run` is true, nothing is proposed.
  // Errors: see raft::Core::plan_change().
  [[nodiscard]] Result<raft::Configuration> change_members(Instant now,
                                                           const raft::MemberChange& change,
                                                           bool dry_run = false);

  // Processes the iteration's requests and timers, and returns the work for the driver. `wall` is
  // the current wall clock time.
  [[nodiscard]] Output end_iteration(Instant now, WallMillis wall);
  // Applies committed entries, normally at most Options::apply_batch_entries. It applies more if
  // this node is far behind the commit index or a state checksum comparison is due. Call it after
  // starting the iteration's I/O, so that entries are applied while the disk and the peers are
  // working. It stops after a change to the users, so that the driver can disconnect listeners that
  // must not see later entries. Returns true if the driver must run another iteration immediately.
  [[nodiscard]] bool apply(Instant now);

  [[nodiscard]] const raft::Core& core() const;
  [[nodiscard]] const kv::StateMachine& state() const;
  [[nodiscard]] StateHashStatus state_hash_status() const;
  [[nodiscard]] const ServiceState& service() const;
  // Returns true if this node's state is so far behind the leader's that reads may time out.
  [[nodiscard]] bool is_lagging() const;
  // This node's estimate of the cluster time at its last event. The state's own time does not
  // advance while the log is idle.
  [[nodiscard]] WallMillis estimated_time() const;
  // The same clock in microseconds, for TIME. Each result exceeds the previous one.
  [[nodiscard]] std::uint64_t next_time_us(Instant now) const;
  // On a follower, the result is as recent as its last linearizable read.
  [[nodiscard]] DurableIndices durable_indices() const;
  [[nodiscard]] std::size_t pending_requests() const;
  [[nodiscard]] const ColdReads& cold_reads() const;
  // The memory used by the cached Lua interpreters.
  [[nodiscard]] std::size_t script_bytes() const;
  // Returns true if this node is the leader and the first entry of its term is committed.
  [[nodiscard]] bool is_leader() const;
  // The quota in effect, or 0 if there is none.
  [[nodiscard]] std::uint64_t max_data_bytes() const;
  // Returns the error for writes that grow the data, if it has reached a limit (see DataQuota).
  [[nodiscard]] std::optional<std::string> quota_error() const;
  // Identifies the leader, or explains why there is no leader or why writes are waiting.
  [[nodiscard]] Health diagnose(Instant now) const;
  // If a majority finds this node slow, says who does and what follows. Otherwise it is empty.
  [[nodiscard]] std::string slowness() const;

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace kvcluster::replica
