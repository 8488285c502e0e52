// A replica combines the Raft core, the state machine and the client requests in progress. Its
// caller, the *driver* (node::Node), performs all I/O. In each iteration of its event loop, the
// driver:
//
//   1. Reports events by calling receive(), submit(), persisted() and so on.
//   2. Calls end_iteration(), and starts the disk writes and network sends that it returns.
//   3. Calls apply() to apply committed entries.
//
// A write passes through these components. Sequencer orders it among the reads of its connection,
// Router sends it to the leader, Proposer turns it into a log entry, the Raft core replicates the
// entry, Applier applies it, and Responder puts the reply in the Outbox.
//
// A replica uses no clock, I/O or threads, so the simulator runs the same code as the server. The
// `now` arguments must never decrease.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "kv/machine/state_machine.hpp"
#include "kv/state/eviction_policy.hpp"
#include "kv/subscriber_view.hpp"
#include "raft/core.hpp"
#include "replica/cold_wait.hpp"
#include "replica/disk_space.hpp"
#include "replica/peer_message.hpp"
#include "replica/service_state.hpp"

namespace kvcluster::replica {

// Lets the simulator check that applying an entry gives the same result as the leader's trial
// execution of it (kv::DryRun). Must not call back into the replica.
class EntryObserver {
 public:
  virtual void on_evaluated(raft::EntryId entry, const kv::DryRun& dry_run,
                            const kv::Reply& reply) = 0;
  // `reply` is null if no client waits for it on this node.
  virtual void on_applied(raft::EntryId entry, const kv::Reply* reply) = 0;

 protected:
  ~EntryObserver() = default;
};

// How long the client of a connection waits for a leader.
enum class ClientWait : std::uint8_t {
  kHungUp,    // like kElection, but an outage or a failed request drops the rest of its pipeline
  kElection,  // Options::election_wait, for a client that can move to another node
  kOutage,    // Options::leader_wait, for a client that expects no command to fail
};

struct Options {
  raft::Config raft;
  raft::LogCacheOptions log_cache;
  kv::Limits limits;
  std::uint64_t max_data_bytes = 0;  // the quota until CONFIG SET stores one; 0 means none
  kv::EvictionSettings eviction;     // also overridden by CONFIG SET
  std::size_t script_cache_bytes = 64U << 20U;
  const kv::SubscriberView* subscribers = nullptr;  // for scripts; must outlive the replica
  // Returns true if a leader must hold new writes back until a checkpoint has finished.
  // Logged entries are still applied, so reads continue.
  std::function<bool()> writes_must_wait = [] { return false; };
  // Called before each entry is applied. Returns true to pause applying, because the changes that
  // are not in a checkpoint have used up their memory budget.
  std::function<bool()> apply_must_wait = [] { return false; };
  // Returns how often this thread has waited for a page of the checkpoint since the last call.
  std::function<std::uint64_t()> take_page_faults = [] { return std::uint64_t{0}; };
  // If true, a follower serves reads and forwards writes (--follower-mode proxy). Otherwise both
  // complete with kNotLeader, except for kv::encode_applied_index().
  bool forward_to_leader = true;
  // How long every command waits for a leader. Requires: election_wait <= leader_wait.
  Duration election_wait = std::chrono::milliseconds(600);
  // After this time without a leader, all commands complete with kNoLeader at once.
  Duration leader_wait = std::chrono::seconds(10);
  // How long an appended write waits for its commit before it completes with kUncertain.
  Duration request_timeout = std::chrono::milliseconds(5000);
  std::size_t max_pending_requests = 200'000;  // further requests fail with TRYAGAIN
  // Maximum total size of the writes appended in one iteration. Further writes wait in order for
  // later iterations. A single write that exceeds the limit is appended in an iteration of its own.
  std::size_t max_iteration_bytes = 32U << 20U;
  // Returns true if the reads of a connection must wait until its client has read earlier replies.
  std::function<bool(std::uint64_t connection)> has_unread_replies = [](auto) { return false; };
  // May make a system call, to find out whether the connection is closed or half-closed.
  std::function<ClientWait(std::uint64_t connection)> client_wait = [](auto) {
    return ClientWait::kElection;
  };
  // Returns false if nobody needs the reply to a local request. A read is then skipped, and the
  // reply to a write may be incomplete. The saved reply of a session is optional, because an error
  // can replace it.
  std::function<bool(std::uint64_t id, bool is_optional)> wants_reply = [](auto, auto) {
    return true;
  };
  // Returns true if clients of this node cache values. A follower then tries to apply a write
  // before it replies, because it learns only from the log which values to invalidate.
  std::function<bool()> has_tracking_clients = [] { return false; };
  // Used only for Completion::execution_time, so it affects no decision.
  std::function<Instant()> clock = [] { return Instant{}; };
  // Soft limit on the replies in one Output. Further reads and entries wait for the next Output.
  std::size_t max_reply_bytes = 64U << 20U;
  // Number of entries to apply between polls for new events. The default takes about 0.5 ms.
  std::size_t apply_batch_entries = 512;
  EntryObserver* observer = nullptr;  // optional; must outlive the replica
};

// The requests of one iteration, encoded into a single buffer that their log entries then share.
class RequestBatch {
 public:
  enum class Mode : std::uint8_t {
    kWrite,
    kRead,       // linearizable
    kLocalRead,  // reads the local state in any role (READONLY, KV.HASH)
  };
  struct Item {
    std::uint64_t id = 0;          // chosen by the caller and returned in Completion
    std::uint64_t connection = 0;  // commands of one connection keep their order
    Mode mode = Mode::kRead;
    Index min_index;               // a local read waits until this index is applied
    bool has_short_reply = false;  // see kv::RequestInfo
    std::size_t offset = 0;        // start of the encoded request in buffer()
    std::size_t size = 0;
    bool is_brief = false;  // a read that fails after Options::election_wait, whatever the cause
  };

  // To add a request, call begin(), append to buffer() with kv::encode_request(), and then call
  // commit() or abandon(). begin() reserves space for the leader's timestamp.
  Bytes& begin();
  void commit(std::uint64_t id, std::uint64_t connection, Mode mode, Index min_index = {},
              bool has_short_reply = false);
  void abandon();
  // Requires: the last request is a read.
  void mark_last_brief() { items_.back().is_brief = true; }
  // Requires: the batch has at least two requests.
  void swap_last_two() { std::swap(items_.back(), items_[items_.size() - 2]); }

  [[nodiscard]] Bytes& buffer() { return buffer_; }
  // The number of bytes appended since begin().
  [[nodiscard]] std::size_t request_bytes() const { return buffer_.size() - request_offset_; }
  [[nodiscard]] const std::vector<Item>& items() const { return items_; }
  [[nodiscard]] bool empty() const { return items_.empty(); }
  [[nodiscard]] Bytes take_buffer();
  void clear();

 private:
  Bytes buffer_;
  std::vector<Item> items_;
  std::size_t request_offset_ = 0;
};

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

// A human-readable summary of the node's health.
struct Health {
  bool healthy = false;  // all members are healthy, which only a leader can know
  std::string message;
};

struct StateHashStatus {
  Index verified;  // the latest index at which a majority had equal hashes
  std::uint64_t comparisons = 0;
  std::uint64_t mismatches = 0;
  bool diverged = false;  // this node's hashes differ from the majority's
  // True if the history checksum differs, which means that this node applied different entries.
  bool history_diverged = false;
};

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

 private:
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace kvcluster::replica
