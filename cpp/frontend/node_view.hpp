// The interface through which the frontend queries and controls the node.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.hpp"
#include "base/time.hpp"
#include "frontend/process_usage.hpp"
#include "kv/machine/state_machine.hpp"
#include "kv/meter.hpp"
#include "node/change_ring.hpp"
#include "node/checkpoint/backups.hpp"
#include "node/checkpoint/exports.hpp"
#include "node/checkpoint/saves.hpp"
#include "node/job_progress.hpp"
#include "node/peers/upgrade.hpp"
#include "node/phase.hpp"
#include "raft/core.hpp"
#include "replica/genesis.hpp"
#include "replica/replica.hpp"
#include "settings/node_options.hpp"
#include "wire/traffic.hpp"

namespace kvcluster::frontend {

struct MemberStatus {
  NodeId id;
  raft::MemberRole role = raft::MemberRole::kVoter;
  std::string peer_address;    // host:port
  std::string client_address;  // host:port; empty until the peer handshake
  std::uint32_t priority = 0;
  bool connected = false;  // in both directions; always true for this node
};

struct StorageStatus {
  std::uint64_t wal_bytes = 0;         // on disk
  std::uint64_t logged_bytes = 0;      // appended since startup
  std::uint64_t memtable_bytes = 0;    // not yet in a checkpoint
  std::uint64_t log_memory_bytes = 0;  // log entries in memory
  std::uint64_t dirty_page_bytes = 0;  // estimate for the next checkpoint
  std::uint64_t write_stalls = 0;      // checkpoints that writes waited for
  replica::ColdReads cold_reads;
  Index checkpoint_index;
  std::uint64_t checkpoints = 0;  // since startup
  std::uint64_t snapshots_sent = 0;
  std::uint64_t snapshots_installed = 0;
  std::uint64_t scrubs = 0;  // completed passes
  std::uint64_t scrubbed_bytes = 0;
  std::uint64_t syncs = 0;           // WAL syncs
  Duration sync_time{};              // total time in WAL syncs
  std::uint64_t inline_batches = 0;  // persisted by the event loop itself
  std::uint64_t queued_batches = 0;  // persisted by the WAL thread
  std::uint64_t free_disk_bytes = 0;
  std::uint64_t required_disk_bytes = 0;
  std::uint64_t data_bytes = 0;
  std::uint64_t max_data_bytes = 0;
  bool quota_exceeded = false;
};

struct NodeStatus {
  NodeId id;
  replica::ClusterId cluster_id{};
  node::Phase phase = node::Phase::kBootstrapping;
  Duration uptime{};
  std::vector<MemberStatus> members;  // sorted by id; includes this node
  bool cluster_began_alone = false;

  // These fields have default values during kBootstrapping, when there is no replica.
  raft::CoreStatus core;
  kv::Digests hashes;
  replica::StateHashStatus hash_status;
  WallMillis cluster_time = 0;
  std::uint64_t sessions = 0;
  std::size_t pending_requests = 0;
  std::string slowness;  // see replica::Replica

  StorageStatus storage;

  std::optional<std::uint64_t> tls_days_left;  // until the certificate expires, if there is one
  bool tls_expires_soon = false;
  std::uint64_t tls_failures = 0;  // failed client handshakes
};

// Statistics of the running process. Unlike NodeStatus, they are cheap to read.
struct NodeActivity {
  std::uint64_t run_id = 0;  // random; changes with every start
  wire::Traffic clients{};
  wire::Traffic peers{};
  node::SaveStatus saves{};
  std::vector<node::JobProgress> jobs{};
  std::uint64_t script_bytes = 0;    // memory of the cached Lua interpreters
  std::string changed_redis_file{};  // a file of Redis that another program has written
};

// Thread-safety: none.
class NodeView {
 public:
  virtual ~NodeView() = default;

  [[nodiscard]] virtual const settings::NodeOptions& options() const = 0;
  // The simulator lowers this share of the memory alone.
  [[nodiscard]] virtual std::size_t message_history_bytes() const {
    return options().budget().message_history_bytes;
  }
  [[nodiscard]] virtual node::Phase phase() const = 0;
  [[nodiscard]] virtual NodeStatus status() const = 0;
  [[nodiscard]] virtual NodeActivity activity() const = 0;
  // Makes system calls, so it is too slow to call for every command.
  [[nodiscard]] virtual ProcessUsage process_usage() const = 0;
  // The processor time of the event loop. Makes one system call.
  [[nodiscard]] virtual Duration processor_time() const { return {}; }
  // Returns bytes that are suitable for a password.
  [[nodiscard]] virtual Bytes random_bytes(std::size_t count) = 0;
  // Returns a human-readable explanation of why there is no leader or why writes are stalled.
  [[nodiscard]] virtual std::string why() const = 0;

  // Returns true if this node is the leader and is ready to serve. Called for every command, so it
  // must be cheap.
  [[nodiscard]] virtual bool is_leader() const = 0;
  // The result is valid until the node runs again.
  [[nodiscard]] virtual const replica::ServiceState& service() const = 0;
  // Returns kNoNode if the leader is unknown.
  [[nodiscard]] virtual NodeId leader() const = 0;
  // Returns the leader's client address as host:port, or an empty string if it is unknown. A
  // removed node returns the address of the leader that removed it.
  [[nodiscard]] virtual std::string leader_client_address() const = 0;
  // Returns this node's client address as host:port.
  [[nodiscard]] virtual const std::string& client_address() const = 0;
  // Returns nullptr during kBootstrapping.
  [[nodiscard]] virtual const kv::StateMachine* state() const = 0;
  // See replica::Replica.
  [[nodiscard]] virtual replica::DurableIndices durable_indices() const = 0;
  [[nodiscard]] virtual bool is_lagging() const = 0;            // Requires: state() is set.
  [[nodiscard]] virtual WallMillis estimated_time() const = 0;  // Requires: state() is set.
  [[nodiscard]] virtual std::uint64_t next_time_us() = 0;       // Requires: state() is set.
  // Returns the recent changes to state(), or nullptr if a repair could not start.
  [[nodiscard]] virtual const node::ChangeRing* changes() const = 0;
  // The monotonic and wall-clock time of the current event loop iteration.
  [[nodiscard]] virtual Instant now() const = 0;
  [[nodiscard]] virtual WallMillis wall() const = 0;

  // Long-running work reports progress here to avoid triggering an election.
  [[nodiscard]] virtual kv::ProgressReporter& progress() = 0;
  // Updates options() in place. Requires: only runtime-configurable settings differ.
  virtual void change_options(const settings::NodeOptions& options) = 0;
  // Transfers leadership to `to`, or to the best follower if `to` is kNoNode. Has no effect unless
  // this node is the leader.
  virtual void transfer_leadership(NodeId to) = 0;
  // Returns nullopt if the entry has been compacted. Requires: state() has applied it.
  [[nodiscard]] virtual std::optional<raft::Entry> committed_entry(Index index) const = 0;

  // Requests a checkpoint or a dump. See node::Saves::request(). Requires: the node is serving.
  virtual void save(std::optional<std::uint64_t> reply_id) = 0;
  // Begins an RDB export for a client. Requires: the node is serving.
  [[nodiscard]] virtual std::shared_ptr<node::Export> begin_export() = 0;
  // Begins, reads or ends a backup. The completion arrives in a later event loop iteration, with
  // `request.reply` as its id. Requires: the node is serving.
  virtual void back_up(const node::BackupRequest& request) = 0;
  // See replica::Replica. Also fails with kUnavailable if this node is not a member.
  [[nodiscard]] virtual Result<raft::Configuration> change_members(const raft::MemberChange& change,
                                                                   bool dry_run) = 0;
  [[nodiscard]] virtual node::Upgrade upgrade() const = 0;
  // Returns true if this node is empty and waiting to be added to a cluster.
  [[nodiscard]] virtual bool is_joining() const = 0;
  // Makes an empty node join a cluster, like --join and --replaces. Errors: kInvalidArgument.
  [[nodiscard]] virtual Status join(const std::string& addresses, NodeId replaces) = 0;
  // Stops the node gracefully, like SIGTERM.
  virtual void request_stop() = 0;
  // Notifies the node that the connection's pending requests no longer need replies.
  virtual void connection_closed(std::uint64_t connection) = 0;

 protected:
  NodeView() = default;
  NodeView(const NodeView&) = default;
  NodeView& operator=(const NodeView&) = default;
};

// Returns true if the node cannot serve, and fails commands without waiting.
[[nodiscard]] inline bool is_unavailable(const NodeView& view) {
  return !accepts_commands(view.phase()) || view.now() >= view.service().unavailable_from();
}

// Returns a feature level that all members support.
[[nodiscard]] inline FeatureLevel applied_level(const NodeView& view) {
  return view.state() == nullptr ? kFirstLevel : view.state()->level();
}

}  // namespace kvcluster::frontend
