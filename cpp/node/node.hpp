// One node of a cluster, without threads, sockets or clocks. The server runs it in an event loop
// (server/driver.hpp), and the simulator runs many in one thread.
//
// Call open(), then repeatedly deliver events and call iterate(). The node is deterministic: the
// same calls, clock, seed and disk produce the same output. iteration.cpp implements the event loop
// iteration, and node.cpp the lifecycle.
//
// Thread-safety: none.
#pragma once

#include <absl/functional/function_ref.h>

#include <cstdint>
#include <memory>
#include <optional>

#include "base/result.hpp"
#include "node/options.hpp"
#include "node/phase.hpp"
#include "node/ports.hpp"
#include "node/repair.hpp"
#include "node/replica_runner.hpp"
#include "node/shutdown.hpp"
#include "node/stall_reporter.hpp"

namespace kvcluster::node {

class Node {
 public:
  Node(Options options, const Ports& ports);
  ~Node();
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  // Opens the data directory. An empty node then waits for its cluster (see Peers::open()).
  // Errors: any error from storage::Store::open(); kWrongIdentity for another cluster's directory.
  [[nodiscard]] Status open();
  // Calls `work`. If it meets a corrupt record, the node closes its client connections and discards
  // its replica and state, which may be half changed. It then starts a repair, or stops if it has
  // no peers. Events, iterate() and all other code that reads the state must run inside this call.
  void guard(absl::FunctionRef<void()> work);
  // Runs one iteration of the event loop.
  void iterate();
  // Returns the deadline for the next call to iterate().
  [[nodiscard]] Instant next_iteration() const;

  // --- Events. A call to iterate() must follow.

  void on_log_written(const LogWritten& written);
  void on_checkpointer_report(CheckpointerReport report);
  void connection_closed(std::uint64_t connection);
  // kNoNode selects the best follower. Does nothing unless this node is the leader.
  void transfer_leadership(NodeId to);
  void set_limits(const kv::Limits& limits);
  void set_dump_interval(Duration interval) { options_.dump_interval = interval; }
  void set_dump_at_stop(bool enabled) { options_.dump_at_stop = enabled; }
  // See replica::Replica. Errors: also kUnavailable if this node is not a member.
  [[nodiscard]] Result<raft::Configuration> change_members(const raft::MemberChange& change,
                                                           bool dry_run);
  // Begins a graceful shutdown. Idempotent.
  void stop();
  void stop_now() { stopped_ = true; }
  // Stops at once, and writes no dump.
  void fail(Error error);

  // --- State.

  [[nodiscard]] Phase phase() const;
  // The error that stopped the node, if any.
  [[nodiscard]] const std::optional<Error>& failure() const { return failure_; }
  // Explains why there is no leader, why writes wait, or what is being repaired.
  [[nodiscard]] replica::Health diagnose() const;
  // These two are null while the node is not a member.
  [[nodiscard]] const replica::Replica* replica() const {
    return runner_ ? &runner_->replica() : nullptr;
  }
  [[nodiscard]] CheckpointScheduler* checkpoints() const {
    return runner_ ? &runner_->checkpoints() : nullptr;
  }
  // These two are null if the store failed to open, or was corrupt and could not be repaired.
  [[nodiscard]] storage::Store* store() const { return store_.get(); }
  [[nodiscard]] const LogWriter* log() const { return log_ ? &*log_ : nullptr; }
  // Recent key changes, for watchers. Null while store() is null.
  [[nodiscard]] const ChangeRing* changes() const { return store_ ? &changes_ : nullptr; }
  [[nodiscard]] const Quota& quota() const { return quota_; }
  // Long-running work on the event loop must report its progress to this object.
  [[nodiscard]] kv::ProgressReporter& progress() { return stall_reporter_; }

 private:
  [[nodiscard]] Instant now() const { return ports_.machine.now(); }

  [[nodiscard]] Status try_open();
  [[nodiscard]] bool is_clean_start() const;
  [[nodiscard]] Result<storage::OpenedStore> open_store();
  void mark_store(storage::TreeState state);
  void close_store();
  [[nodiscard]] Status reopen_store();
  [[nodiscard]] Status join_cluster(const Formation& formation);
  [[nodiscard]] Status start_runner(raft::Restored restored, BytesView state_machine_meta);

  // Handles a repair request by transferring leadership, or by stopping if a shutdown is in
  // progress.
  void leave_service();
  void on_diverged();
  // Makes Phase::kFenced outlast a restart, and disconnects the clients.
  [[nodiscard]] Status record_fence();
  [[nodiscard]] Status begin_repair(storage::RepairMarker initial_marker);
  [[nodiscard]] Status advance_repair();

  // An iteration proposes, sends and syncs one or more batches of work. These two methods process
  // one batch, and return true if there is work for another.
  [[nodiscard]] Result<bool> process_batch();
  [[nodiscard]] Result<bool> replicate();
  // Measures the disk and passes the result to the log and the replica.
  void update_quota();
  void log_overridden_settings();
  void log_slowness();
  [[nodiscard]] Status housekeeping(Instant now);
  void advance_shutdown();
  [[nodiscard]] bool needs_final_dump() const;

  Options options_;
  Ports ports_;
  StallReporter stall_reporter_;
  ChangeRing changes_;
  Quota quota_;
  Repair repair_;
  std::optional<Shutdown> shutdown_;

  // A repair replaces these three.
  std::unique_ptr<storage::Store> store_;
  std::optional<LogWriter> log_;
  std::unique_ptr<ReplicaRunner> runner_;
  Bytes backup_meta_;  // the state machine's metadata in a restored directory, until the cluster
                       // forms

  bool over_quota_ = false;  // as last logged
  std::string overrides_;    // as last logged
  std::string slowness_;     // as last logged
  bool fence_recorded_ = false;
  bool stopped_ = false;
  std::optional<Error> failure_;
  bool busy_ = false;  // the next iteration is due immediately
  Instant next_deadline_{};
  Instant next_housekeeping_{};
};

}  // namespace kvcluster::node
