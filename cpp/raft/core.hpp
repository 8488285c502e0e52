// The Raft consensus core. Its entry point is step(now, event), which returns the effects for the
// caller to carry out. The core uses no clock, I/O or threads, so the same seed and events always
// produce the same effects.
//
// Section numbers refer to the Raft dissertation: D. Ongaro, "Consensus: Bridging Theory and
// Practice", 2014.
//
// Thread-safety: none.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "base/ids.hpp"
#include "base/time.hpp"
#include "raft/configuration.hpp"
#include "raft/effects.hpp"
#include "raft/event.hpp"
#include "raft/log_entry.hpp"
#include "raft/log_reader.hpp"
#include "raft/membership_change.hpp"

namespace kvcluster::raft {

struct Config {
  NodeId self;
  Duration election_timeout_min = std::chrono::milliseconds(150);
  Duration election_timeout_max = std::chrono::milliseconds(300);
  Duration heartbeat_interval = std::chrono::milliseconds(50);
  // Maximum random delay between losing the leader's connection and starting a pre-vote. It can be
  // short, because a tie-break resolves the common case of two simultaneous pre-candidates.
  Duration peer_lost_jitter_max = std::chrono::milliseconds(4);
  // A leader steps down if its disk is stalled for this long. It stops proposing once its unsynced
  // entries reach max_uncommitted_bytes, and its heartbeats would prevent the election of a working
  // leader. A voter starts a pre-vote if it has uncommitted entries and the commit index does not
  // advance for this long.
  Duration disk_stall_timeout = std::chrono::milliseconds(2000);
  // How long the leader waits to piggyback a new commit index on another message before it sends an
  // empty AppendEntries.
  Duration commit_notice_delay = std::chrono::milliseconds(1);
  // The commit index is sent immediately once it has advanced by this many entries. Followers then
  // apply in parallel with the leader, and are idle when the next entries arrive.
  std::uint64_t commit_notice_entries = 64;
  // Nodes with a higher priority are preferred as leader.
  std::uint32_t priority = 0;
  // How long a higher-priority follower must be healthy before leadership is transferred to it.
  Duration priority_transfer_delay = std::chrono::milliseconds(1000);
  // How long a learner must stay caught up before it is promoted to voter.
  Duration promote_after = std::chrono::milliseconds(1000);
  // If true, the node campaigns early at startup and whenever a peer connects, until it has been a
  // candidate or heard from a leader. It usually becomes the first leader, but does not reclaim
  // leadership later.
  bool primary = false;

  // Maximum size of one AppendEntries, including a small overhead per entry. A larger entry is sent
  // in a message of its own.
  std::size_t max_append_bytes = 1U << 20U;
  std::size_t max_inflight_bytes = 8U << 20U;      // unacknowledged bytes per follower
  std::size_t max_inflight_messages = 256;         // unacknowledged messages per follower
  std::size_t max_uncommitted_bytes = 64U << 20U;  // further proposals are rejected
  std::size_t max_pending_reads = 65536;           // further ReadRequests are rejected
  // Maximum number of committed entries that one step returns. If more remain, the next step is due
  // immediately.
  std::size_t max_committed_per_step = 4096;
  // Limit on committed but unapplied entries. At this size a leader rejects proposals, and a
  // follower withholds acknowledgements.
  std::size_t max_unapplied_bytes = 64U << 20U;
  // Entries below a checkpoint that are kept for lagging followers. While a follower catches up
  // from a snapshot, the limit is 8 times this size plus twice the size of the snapshot.
  std::size_t retained_log_bytes = 32U << 20U;

  // Enables lease reads (6.4.1), which need no round trip. Only voters that also set this option
  // grant a lease. Reads are linearizable only if clock rates differ by at most
  // lease_drift_percent. Failover is slower, because voters wait for the lease to expire even if
  // the leader's connection has closed.
  //
  // A voter does not persist the leases that it grants. To disable this option or shorten the
  // election timeout, keep the node stopped for one election timeout before restarting it.
  bool lease_reads = false;
  unsigned lease_drift_percent = 10;

  // Only tests disable these, to demonstrate the failures that they prevent.
  bool pre_vote = true;
  bool check_quorum = true;
};

// The state recovered from storage at startup.
struct Restored {
  HardState hard_state;
  // The entry that precedes `entries`, or (0, 0) for an empty log.
  EntryId log_base;
  std::vector<Entry> entries;   // durable, contiguous, from log_base.index + 1
  Index applied;                // last applied index; >= log_base.index
  Configuration configuration;  // as of `applied`; `entries` may contain newer ones
  // Set if acknowledged entries up to this ID were lost to corruption. Until its log reaches the ID
  // again, the node does not campaign, and votes only for candidates whose logs reach it.
  std::optional<EntryId> repair_floor;
};

// PeerStatus and CoreStatus are for monitoring and WAIT. Do not base protocol decisions on them.
struct PeerStatus {
  NodeId id;
  Index match_index;
  Index next_index;
  bool recently_active = false;  // replied within the last election timeout
  bool installing_snapshot = false;
  bool storage_full = false;
  std::size_t inflight_bytes = 0;
  Duration silence{};  // time since the last reply
};

struct CoreStatus {
  NodeId self;
  Role role = Role::kFollower;
  Term term;
  NodeId voted_for;
  NodeId leader;  // kNoNode if unknown
  NodeId transfer_to;
  Index commit_index;
  Index applied;
  Index first_index;  // oldest entry in the log
  EntryId last_log;
  Index durable_index;  // last entry synced to the local disk
  // True on a leader whose no-op is committed, so that reads and transfers can proceed.
  bool ready = false;
  // Expiry of the leader's read lease, or Instant::min() if there is no lease.
  Instant lease_until = Instant::min();
  std::vector<PeerStatus> peers;  // empty unless this node is the leader
};

class Core {
 public:
  // Requires: `restored` is internally consistent.
  Core(const Config& config, Restored restored, std::uint64_t seed, Instant now,
       const LogCacheOptions& cache = {});
  ~Core();
  Core(Core&&) noexcept;
  Core& operator=(Core&&) noexcept;

  // Requires: `now` never decreases.
  [[nodiscard]] Effects step(Instant now, Event event);

  // Returns why no correct node could have sent `message`, or nullptr if it is valid. Call this
  // before step(), which may abort on a message that is malformed or conflicts with the current
  // term or the committed log.
  [[nodiscard]] const char* validation_error(const Message& message) const;

  [[nodiscard]] CoreStatus status() const;
  [[nodiscard]] Role role() const;
  [[nodiscard]] Term term() const;
  [[nodiscard]] NodeId leader() const;
  [[nodiscard]] Index commit_index() const;
  [[nodiscard]] Index last_index() const;
  [[nodiscard]] bool is_receiving_snapshot() const;
  // Returns true if entries have waited for their commit for Config::disk_stall_timeout.
  [[nodiscard]] bool cannot_commit() const;
  // The last entry that is synced to the local disk. The commit index may be higher.
  [[nodiscard]] Index durable_index() const;
  // The newest entry that is known to be committed.
  [[nodiscard]] EntryId committed() const;
  // Returns true if this node is the leader but lacks an entry that a peer in `peer_term` reports
  // as committed. This means that the two histories have diverged.
  [[nodiscard]] bool is_missing_committed(Term peer_term, const EntryId& committed) const;
  // Returns true if this node is the leader and the first entry of its term is committed.
  [[nodiscard]] bool ready() const;
  // Returns true if commit_index() is a read index for the reads that `follower` has just asked
  // for, so that they need no ReadRequest.
  // Requires: the follower asked after those reads arrived, and while its leader() was this node.
  [[nodiscard]] bool is_confirmed_by(NodeId follower) const;
  // Returns true if a Propose would be accepted now.
  [[nodiscard]] bool may_propose() const;
  // Returns false if this node is the leader and knows that too many disks are full to commit.
  [[nodiscard]] bool quorum_may_have_space() const;
  // The size of the entries that are logged but not yet applied.
  [[nodiscard]] std::size_t unapplied_bytes() const;
  // The latest time by which the caller must step a Tick.
  [[nodiscard]] Instant next_deadline() const;
  [[nodiscard]] const Configuration& configuration() const;
  // The index at which configuration() took effect. That entry may be uncommitted, and can then
  // still be truncated.
  [[nodiscard]] Index configuration_index() const;
  // Validates a membership change and returns the configuration to propose.
  // Errors: kUnavailable if this node is not the leader. kInvalidArgument if the change is invalid,
  // another change is in progress, or the reachable voters could not commit it.
  [[nodiscard]] Result<Configuration> plan_change(const MemberChange& change) const;
  [[nodiscard]] std::size_t log_memory_bytes() const;
  // Empty when `index` is compacted, past the end, or evicted and unreadable.
  [[nodiscard]] std::optional<Entry> entry(Index index) const;

 private:
  struct Impl;  // core_impl.hpp
  std::unique_ptr<Impl> impl_;
};

}  // namespace kvcluster::raft
