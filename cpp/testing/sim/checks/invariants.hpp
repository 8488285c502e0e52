// Checks cluster-wide invariants after every step: the safety properties in figure 3.2 of the Raft
// dissertation, and the additional guarantees of this store. All checks are incremental.
//
// Not thread-safe.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/digest.hpp"
#include "base/ids.hpp"
#include "base/time.hpp"
#include "kv/machine/state_machine.hpp"
#include "raft/core.hpp"
#include "raft/effects.hpp"
#include "testing/sim/checks/time_check.hpp"

namespace kvcluster::sim {

enum class Check : std::uint8_t {
  kElectionSafety,      // at most one leader per term
  kLogMatching,         // entries with the same id have the same payload and predecessor
  kLeaderCompleteness,  // a new leader has all entries committed in earlier terms
  kStateMachineSafety,  // all nodes apply the same entry at each index
  kStateHash,           // all nodes have the same state checksum and history checksum at each index
  kMonotonicIndexes,    // commit and applied indexes never decrease within a process
  kIndexOrder,          // applied <= commit <= last
  kDurableAck,          // an acknowledged write is synced on a quorum
  kDurability,          // synced entries, terms and votes survive a crash
  kMatchIndex,          // a leader counts only entries that a follower has synced
  kConfiguration,       // the active configuration is the latest one in the log
  kExactlyOnce,         // a retried session command takes effect only once
  kLinearizable,        // the client history is linearizable
  kLogOrder,            // indexes and revisions in replies agree with log order
  kMonotonicReads,      // a local read never returns older data than its client has seen
  kReplies,             // each command gets exactly one reply, within its timeout
  kUncertain,           // an outcome is reported as unknown only after a timeout or snapshot
  kStreams,             // replies to stream commands are mutually consistent
  kDryRun,              // applying an entry gives the reply and data of its dry run
  kMessages,            // published messages arrive once, in the same order on all nodes
  kWakeUps,             // no client stays blocked on a list that has an element
  kListeners,           // a listener receives every change from its start on, or is closed
  kPushOrder,          // a reply does not overtake the messages and invalidations of earlier writes
  kRedelivery,         // no job is lost, and one is repeated only if its confirmation is lost
  kHangUps,            // the commands of a client are run even if it hangs up
  kAbandonedWrites,    // a write that its client gave up on does not overtake a later one
  kAvailability,       // a node closes its Redis clients if it cannot serve, and not without cause
  kLocks,              // two clients never hold one lock within its TTL
  kWatch,              // EXEC aborts if and only if a watched key changed
  kConnectionState,    // a transaction leaves its connection in the state that Redis would
  kPermissions,        // a command fails after a revocation, and never because of a grant
  kResend,             // a pipeline that receives LOADING can be resent without repeating a write
  kProxy,              // through a proxy, a failure is a pause, or an error that tells the truth
  kRecovery,           // a node can restart after any crash
  kWipedNodeRejected,  // a member with a wiped disk does not participate
  kOneCluster,         // nodes that list each other never belong to different clusters
  kLiveness,           // a healed quorum elects a leader and commits in bounded time
  kConvergence,        // the nodes of a healed quorum reach the same state
  kStableTerm,         // a healed quorum holds no unnecessary elections
  kResourceRelease,    // log space and memory are released, and checkpoints complete
  kTime,               // keys never expire early (time_check.hpp)
  kExpiry,             // a read finds a key until its deadline, and never after it
  kFalseAlarm,         // no node reports a fault that did not occur
  kRepair,             // corrupt nodes are repaired in bounded time once faults stop
  kUniqueProcess,      // only one process participates per member, even if it is cloned
  kQuota,              // full disks accept deletes, and then writes again
  kEviction,           // eviction keeps the data below the quota, and follows its policy
  kSickNodes,          // a sick node costs a short pause, and a healthy cluster is left alone
  kAssertion,          // no internal assertion fails
};
[[nodiscard]] std::string_view to_string(Check check);

struct Violation {
  Check check{};
  Duration at{};  // since the start of the run
  std::uint8_t node = 0;
  std::string text;
};

// A shadow of a Raft log that stores only the term of each entry.
class TermLog {
 public:
  void reset(raft::EntryId base);
  // Appends an entry at the next index.
  void append(Term term) { terms_.push_back(term); }
  void truncate(Index from);
  [[nodiscard]] raft::EntryId base() const { return base_; }
  [[nodiscard]] raft::EntryId last() const;
  // Returns nullopt if `index` is before the base or past the end.
  [[nodiscard]] std::optional<Term> term_at(Index index) const;
  // Returns true if the log contains `id` or has been compacted up to its index.
  [[nodiscard]] bool covers(raft::EntryId id) const {
    return id.index <= base_.index || term_at(id.index) == id.term;
  }

 private:
  raft::EntryId base_;
  std::deque<Term> terms_;
};

class Invariants {
 public:
  explicit Invariants(std::size_t nodes, std::int64_t max_drift_ppm = 0);

  // Records a violation, which ends the run. Only the first one is kept.
  void report(Check check, std::uint8_t node, std::string text);
  [[nodiscard]] const std::optional<Violation>& violation() const { return violation_; }
  void set_time(Duration elapsed) { now_ = elapsed; }
  void disable_time_check() { checks_time_ = false; }
  [[nodiscard]] TimeCheck& time_check() { return time_check_; }

  // Called when a process starts from `restored`. Synced entries may be missing only up to the
  // repair floor, the log position that a node under repair must reach again. If `resumes_repair`,
  // all entries synced during the repair must be present.
  void on_start(std::uint8_t node, const raft::Restored& restored, bool resumes_repair = false);
  // Called when the node's disk is wiped or loses recently synced writes.
  void on_wipe(std::uint8_t node);
  void on_disk_rollback(std::uint8_t node);
  // Records the incarnation (random ID) of the node's current data directory.
  void set_incarnation(std::uint8_t node, const raft::Incarnation& incarnation) {
    nodes_[node].incarnation = incarnation;
  }
  // These record the run id of the node's process, and the run id that it last saw from `peer`.
  void set_run_id(std::uint8_t node, std::uint64_t run_id) { nodes_[node].run_id = run_id; }
  void set_peer_run_id(std::uint8_t node, NodeId peer, std::uint64_t run_id) {
    nodes_[node].peer_run_ids[peer.value()] = run_id;
  }
  // Returns true if every other node has synced all entries that this node has synced.
  [[nodiscard]] bool is_fully_replicated(std::uint8_t node) const;
  // Returns true if the node's disk has ever lost synced data.
  [[nodiscard]] bool has_lost_data(NodeId node) const { return nodes_[node.value()].lost_data; }
  // A node whose state checksum was deliberately corrupted is exempt from the state checksum check.
  void set_checksum_corrupt(std::uint8_t node, bool corrupt) {
    nodes_[node].checksum_corrupt = corrupt;
  }
  // Called when the node concludes that its state differs from the majority's.
  void on_divergence(std::uint8_t node);
  // Called for each batch, in the order in which Raft produces them.
  void on_batch_created(std::uint8_t node, const raft::PersistBatch& batch);
  // Called in the same order when each batch becomes durable.
  void on_batch_synced(std::uint8_t node, const raft::PersistBatch& batch);
  // Called after every iteration of a node's event loop.
  void observe(std::uint8_t node, const raft::Core& core, const kv::StateMachine& state);
  void on_elected(std::uint8_t node, Term term, const raft::Core& core);
  // Called for each outgoing message. Checks that the node votes for one candidate per term.
  void on_send(std::uint8_t node, const raft::Message& message);
  // Called when a follower asks for a read index, and when a leader sends it one. The index must
  // cover all entries that were committed when the follower first asked.
  void on_read_index_request(std::uint8_t node, std::uint64_t id) {
    nodes_[node].min_read_indexes.try_emplace(id, committed_.index);
  }
  void on_read_index_reply(std::uint8_t to, std::uint64_t id, Index index);
  // Called when the write at `index` is acknowledged to a client.
  void on_write_acked(std::uint8_t node, Index index);

  // A snapshot may skip entries whose results local or forwarded requests are waiting for.
  void on_snapshot_installed(std::uint8_t node) { nodes_[node].snapshot_at = now_; }
  // Called when the node reports an unknown outcome for a write that it received at `received_at`.
  void on_uncertain(std::uint8_t node, Duration received_at, Duration timeout);

  // Returns the last synced entry of the node's log.
  [[nodiscard]] raft::EntryId synced(std::uint8_t node) const { return nodes_[node].synced.last(); }
  [[nodiscard]] Index committed() const { return committed_.index; }
  // Differs from committed(), because the log of a restored cluster starts at a very large index.
  [[nodiscard]] std::size_t committed_entries() const { return configs_at_commit_.size(); }
  // The number of log indexes at which any node has appended an entry.
  [[nodiscard]] std::size_t logged_indexes() const { return entries_.size(); }
  [[nodiscard]] Term newest_term() const { return newest_term_; }
  [[nodiscard]] std::uint64_t elections() const { return elections_; }
  [[nodiscard]] std::uint8_t last_elected() const { return last_elected_; }
  // Returns the leader of the highest term. This can differ from last_elected(), because delayed
  // votes may still elect a leader for an older term.
  [[nodiscard]] std::uint8_t newest_leader() const;
  // Returns the latest configuration that any node knows to be committed.
  [[nodiscard]] const raft::Configuration& members() const { return members_; }
  // Called when a leader starts a leadership transfer.
  void on_transfer_started() { ++transfers_; }
  [[nodiscard]] std::uint64_t transfers() const { return transfers_; }

 private:
  struct KnownEntry {
    Term term;
    Term prev_term;
    std::uint64_t hash = 0;
  };
  struct AppliedEntry {
    Term term;
    std::uint64_t hash = 0;
    std::uint8_t first_node = 0;  // 0 if no node has applied the entry
  };
  struct KnownHashes {
    std::uint8_t first_node = 0;
    Digest history;
    Digest state;
  };
  struct NodeRecord {
    TermLog appended;
    TermLog synced;
    TermLog lost;  // entries that were synced and later lost to a disk fault
    raft::HardState synced_state;
    Index truncated_from;  // lowest index affected by an unsynced truncation
    bool reset_unsynced = false;
    std::uint64_t last_truncation = 0;  // sequence of the last batch with a truncation or reset
    std::map<std::uint64_t, Index> min_read_indexes;  // by request ID
    bool checksum_corrupt = false;
    bool lost_data = false;
    raft::Incarnation incarnation{};
    Index max_synced;  // highest index that this incarnation had before losing synced data
    std::uint64_t run_id = 0;
    std::array<std::uint64_t, 8> peer_run_ids{};  // indexed by peer id
    std::optional<Term> led_term;  // the last term in which the node was observed as leader
    Index configured_at;
    Index commit;
    Index applied;
    Duration snapshot_at{};  // when the node last installed a snapshot
  };

  void observe_members(const raft::Core& core);
  void check_configuration(std::uint8_t id, const raft::Core& core);
  void check_match_indexes(std::uint8_t id, const raft::Core& core);
  void check_log_matching(std::uint8_t node, const raft::Entry& entry, Term prev_term);
  void check_applied_entry(std::uint8_t node, const raft::Entry& entry);
  static void apply_batch(TermLog& log, const raft::PersistBatch& batch);
  static void record_lost_log(NodeRecord& node);
  static void mark_truncations_synced(NodeRecord& node);

  Duration now_{};
  std::optional<Violation> violation_;
  std::vector<NodeRecord> nodes_;                 // indexed by node id
  std::vector<std::uint8_t> leaders_;             // indexed by term, 0 if none
  std::vector<std::vector<std::uint8_t>> votes_;  // indexed by node and term, 0 if none
  std::unordered_map<Index, std::vector<KnownEntry>> entries_;
  std::unordered_map<Index, AppliedEntry> applied_;
  std::unordered_map<Index, KnownHashes> hashes_;
  std::map<Index, raft::Configuration> configurations_;  // applied configurations
  raft::Configuration members_;
  Index members_index_;
  // The configurations used by successive leaders, whether committed or not.
  std::vector<raft::Configuration> leader_configs_;
  std::pair<Term, Index> leader_config_id_;
  // Size of leader_configs_ at the time each index was committed.
  std::unordered_map<Index, std::size_t> configs_at_commit_;
  raft::EntryId committed_;
  Term commit_term_;  // a term in which committed_ was observed to be committed
  Term newest_term_;
  TimeCheck time_check_;
  bool checks_time_ = true;
  std::uint64_t elections_ = 0;
  std::uint8_t last_elected_ = 0;
  std::uint64_t transfers_ = 0;
};

}  // namespace kvcluster::sim
