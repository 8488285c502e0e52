// The internal state of the consensus core. The methods are implemented in these files:
//
//   step.cpp                 event dispatch and collection of effects
//   roles.cpp                accessors for role-specific state
//   election.cpp             timeouts, pre-vote, campaigning, becoming a follower
//   recv_vote.cpp            RequestVote and VoteReply
//   leadership.cpp           becoming leader, ticks, check-quorum, transfer, priority
//   membership.cpp           membership changes
//   replicate.cpp            proposals, sending AppendEntries, advancing the commit index
//   recv_append_entries.cpp  AppendEntries on a follower
//   recv_append_reply.cpp    AppendReply on the leader
//   read_index.cpp           ReadIndex rounds
//   lease.cpp                lease reads
//   snapshot_transfer.cpp    sending a snapshot
//   snapshot_install.cpp     receiving a snapshot
//   message_checks.cpp       validation of incoming messages
//   invariants.cpp           checks that run after every step
//   status.cpp               status reporting
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <utility>
#include <variant>
#include <vector>

#include "base/random.hpp"
#include "raft/core.hpp"
#include "raft/log.hpp"
#include "raft/membership_change.hpp"
#include "raft/persist_tracker.hpp"
#include "raft/progress.hpp"

namespace kvcluster::raft {

// Terms grow by one per election, so a larger term indicates corruption.
inline constexpr Term kMaxTerm{std::uint64_t{1} << 62U};

// Timeouts allow one more second for each 16 MiB that must be sent or written.
inline Duration transfer_allowance(std::size_t bytes) { return std::chrono::seconds(bytes >> 24U); }

struct KnownPeer {
  NodeId id;
  std::uint32_t priority = 0;
  std::uint64_t run_id = 0;  // identifies the peer process that connected last
  bool log_lost = false;     // reported on connection; cleared once the peer has caught up
};

struct Vote {
  NodeId from;
  bool granted = false;
};

struct PendingRead {
  std::uint64_t id = 0;
  std::uint64_t round = 0;  // 0 until the read is assigned to a round
  Index index;              // commit_index when the round was opened
  bool confirmed = false;   // true if a lease confirmed the read
};

// The start time of a read round. No message of the round was sent earlier.
struct LeaseRound {
  std::uint64_t number = 0;
  Instant opened_at;
};

// Follower, Candidate and Leader hold role-specific state, which a role change discards.
struct Follower {
  Instant since{};           // when this node became a follower
  bool leader_lost = false;  // a closed connection or a sole voter's start moved the deadline
};

struct Candidate {
  bool pre_vote = false;  // true for a pre-candidate (9.6)
  std::vector<Vote> votes;
  std::uint64_t self_vote_sequence = 0;  // batch that persists the self-vote; 0 if not pending
  bool quick_retry_due = false;          // a voter rejected this attempt, so retry early
};

struct Leader {
  std::vector<Progress> progress;  // sorted by ID; excludes this node
  Index noop_index;                // first entry of this term
  Instant heartbeat_deadline;
  Instant commit_notice_deadline = Instant::max();  // max if no notice is pending
  std::vector<PendingRead> reads;
  std::deque<LeaseRound> lease_rounds;  // oldest first; bounded in size
  bool lease_revoked = false;           // a TimeoutNow was sent in this term
  NodeId transfer_to;
  Instant transfer_deadline;
  bool timeout_now_sent = false;
};

// A snapshot that is being received from the leader.
struct IncomingSnapshot {
  EntryId last;
  std::uint64_t next_offset = 0;
  bool storing = false;         // the caller is storing a chunk
  bool is_last_chunk = false;   // that chunk is the last, so the state is about to be replaced
  Configuration configuration;  // set when the last chunk arrives
};

// A configuration and the index of the entry that made it effective.
struct EffectiveConfiguration {
  Index index;
  Configuration configuration;
};

struct Core::Impl {
  Impl(const Config& config_in, Restored restored, std::uint64_t seed, Instant start,
       const LogCacheOptions& cache);

  // --- state -----------------------------------------------------------------------------------

  Config config;
  Random random;
  Instant now;

  // `term`, `voted_for` and `log` are persistent (dissertation, figure 3.1).
  Term term;
  NodeId voted_for;
  Log log;
  PersistTracker tracker;
  std::uint64_t hard_state_sequence = 0;  // the batch that makes term and vote durable
  std::optional<EntryId> repair_floor;

  Index commit_index;
  // Last index returned in Effects::committed. Invariant: applied <= emitted <= commit_index.
  Index emitted;
  Index applied;
  Index checkpointed;  // last index covered by a durable checkpoint
  // Sorted by index and never empty. The last configuration is in effect. The others are kept in
  // case the log is truncated.
  std::vector<EffectiveConfiguration> configurations;

  bool storage_full = false;  // as reported by the last StorageFull event
  bool storage_low = false;
  Instant storage_full_since{};
  std::uint64_t max_log_bytes = UINT64_MAX;

  std::variant<Follower, Candidate, Leader> state;
  NodeId leader;
  std::vector<KnownPeer> known_peers;
  SlowNodes slow;

  // State that survives role changes.
  Instant last_heard;  // last contact with the current leader
  // Start of the period in which entries have been waiting without the commit index advancing.
  // Empty if all entries are committed.
  std::optional<Instant> uncommitted_since;
  // The election timer starts no earlier than this time, even after an ordinary heartbeat. It is
  // set when the leader reports a long operation, because more delays usually follow while the
  // leader applies the result and sends the reply.
  Instant leader_busy_until = Instant::min();
  Instant election_deadline;
  Duration election_timeout{};
  bool campaigns_early = false;  // trying to become the first leader (Config::primary)
  unsigned quick_retries = 0;    // early retries left after losing the leader's connection
  std::optional<IncomingSnapshot> incoming_snapshot;
  std::uint64_t read_round = 0;  // never decreases within a process
  // Time of the last automatic leadership transfer, and the minimum delay before the next.
  std::optional<Instant> last_auto_transfer;
  Duration auto_transfer_backoff{};

  // Output accumulated during the current step.
  bool heartbeat_due = false;
  bool round_opened = false;
  Effects out;
  std::optional<EntryId> log_reset;
  bool hard_state_changed = false;
  std::optional<Index> truncate_from;
  std::vector<Entry> unwritten;
  std::vector<Message> after_persist;

  // --- roles -----------------------------------------------------------------------------------

  [[nodiscard]] Role role() const;
  // Requires: this node is the leader.
  [[nodiscard]] Leader& leader_state();
  [[nodiscard]] const Leader& leader_state() const;
  // Empty unless this node is the leader.
  [[nodiscard]] std::span<const Progress> followers() const;
  [[nodiscard]] const Progress* find_progress(NodeId id) const;
  [[nodiscard]] Progress* find_progress(NodeId id);
  // Calls raft::quorum_value() with the current configuration.
  template <typename ValueOf>
  [[nodiscard]] auto quorum_value(ValueOf&& value_of) const {
    return raft::quorum_value(configuration(), std::forward<ValueOf>(value_of));
  }

  // --- step.cpp --------------------------------------------------------------------------------

  Effects step(Instant at, Event event);
  void on(Tick);
  void on(Receive event);
  void on(Propose event);
  void on(Persisted event);
  void on(ReadRequest event);
  void on(AnnounceCommit event);
  void on(PeerConnected event);
  void on(PeerAlive event);
  void on(PeerBusy event);
  void on(Resumed event);
  void on(PeerLost event);
  void on(Applied event);
  void on(Compact event);
  void on(SnapshotChunk event);
  void on(SnapshotUnavailable event);
  void on(SnapshotStored event);
  void on(TransferLeadership event);
  void on(StorageFull event);
  void on(SlowNodes event) { slow = std::move(event); }

  void evict();
  // Discards checkpointed entries that need not be retained for followers.
  void compact();
  // Returns the lowest index after which a snapshot recipient resumes replication, or the last
  // index if there is no recipient.
  [[nodiscard]] Index min_snapshot_resume_index() const;
  [[nodiscard]] Index min_active_match_index() const;
  // Stops retaining the entries that follow the snapshot sent to `peer`.
  void release_log(Progress& peer);
  // Adopts a newer term, or rejects a message from an older term. Returns false if the message
  // needs no further processing.
  bool check_term(const Message& message);
  // The highest index that the state machine may apply now.
  [[nodiscard]] Index max_appliable_index() const;
  void collect_committed();
  void collect_persist();
  // The commit index that is safe to persist in the same batch as `appended`.
  [[nodiscard]] Index persistable_commit_index(const std::vector<Entry>& appended) const;
  Effects finish();

  void send_now(NodeId to, Body body);
  // Sends the message once the writes of this step and all earlier steps are durable.
  void send_after_persist(NodeId to, Body body);
  // Sends a reply as soon as the hard state and the log through `acked_index` are durable.
  void send_reply(NodeId to, Body body, Index acked_index = Index(0));
  void trace(Trace::Kind kind, NodeId peer = kNoNode, std::uint64_t value = 0,
             const char* detail = "");

  // Updates the term and vote. Messages that depend on them must wait until they are durable.
  void set_hard_state(Term new_term, NodeId vote);
  [[nodiscard]] bool hard_state_durable() const;
  void append(Entry entry);
  void truncate(Index from);
  void maybe_clear_repair_floor();
  [[nodiscard]] const Configuration& configuration() const;
  [[nodiscard]] bool is_voter(NodeId id) const { return configuration().is_voter(id); }
  [[nodiscard]] std::uint32_t priority_of(NodeId id) const;
  [[nodiscard]] bool is_slow(NodeId id) const { return std::ranges::count(slow.peers, id) > 0; }
  // Calls visit(id) for every voter except this node.
  template <typename Visit>
  void for_each_other_voter(Visit&& visit) const {
    for (const Member& member : configuration().members) {
      if (member.role != MemberRole::kLearner && member.id != config.self) visit(member.id);
    }
  }

  // --- election.cpp ----------------------------------------------------------------------------

  void restart_election_timer();
  // Shortens the election deadline of a primary. See Config::primary.
  void maybe_campaign_early();
  void on_leader_contact(NodeId from);
  void postpone_election();
  // Returns true if the leader is connected and was heard from within the minimum election timeout
  // (4.2.3).
  [[nodiscard]] bool has_active_leader() const;
  void track_commit_progress(Index commit_before);
  [[nodiscard]] bool leader_cannot_commit() const;
  [[nodiscard]] bool may_campaign() const;
  // Config::disk_stall_timeout, extended while the log has many pending bytes.
  [[nodiscard]] Duration stall_timeout() const;
  // The size of the entries that are not yet both committed and durable on this node.
  [[nodiscard]] std::size_t pending_bytes() const;
  [[nodiscard]] bool apply_is_backlogged() const;
  [[nodiscard]] bool disk_stalled() const;
  void become_follower(Term new_term, NodeId new_leader, const char* reason);
  void on_election_timeout();
  void become_pre_candidate();
  void become_candidate(bool transfer);
  void count_vote(NodeId from, bool granted);
  [[nodiscard]] bool has_won_election() const;
  void on_vote_rejected();
  void schedule_quick_retry();

  // --- recv_vote.cpp ---------------------------------------------------------------------------

  void receive_vote_request(const Message& message, const RequestVote& request);
  void handle_pre_vote(NodeId from, Term for_term, const RequestVote& request);
  void handle_vote(NodeId from, const RequestVote& request);
  // Returns why this node cannot vote for a candidate whose log ends at `last_log`, or nullptr.
  [[nodiscard]] const char* vote_rejection_reason(EntryId last_log) const;
  void receive(NodeId from, const VoteReply& reply);

  // --- leadership.cpp --------------------------------------------------------------------------

  void become_leader();
  // Adds and removes Progress records to match the current configuration.
  void match_progress_to_configuration();
  [[nodiscard]] bool ready() const;
  void tick_leader();
  [[nodiscard]] bool recently_active(const Progress& peer) const;
  [[nodiscard]] bool has_active_quorum() const;
  [[nodiscard]] bool is_blocked_by_failing_snapshot();
  void update_health(Progress& peer);
  void start_transfer(NodeId to, const char* reason = "");
  void abort_transfer();
  // Sends TimeoutNow as soon as the target holds the whole log.
  void advance_transfer();
  [[nodiscard]] NodeId best_transfer_target() const;
  void maybe_auto_transfer();
  [[nodiscard]] bool quorum_may_have_space() const;
  // Returns true if `peer` would be a better leader than this node.
  [[nodiscard]] bool is_preferred(const Progress& peer) const;
  // Returns true if this leader is slow, and `peer` can take over without a wait.
  [[nodiscard]] bool can_relieve(const Progress& peer) const;
  // Returns true if it is too soon for another automatic transfer. The previous target may have
  // been unable to keep leadership.
  [[nodiscard]] bool in_auto_transfer_backoff() const;
  void receive(NodeId from, const TimeoutNow&);

  // --- membership.cpp --------------------------------------------------------------------------

  // Returns true if no membership change is in progress.
  [[nodiscard]] bool membership_is_stable() const;
  // Returns true if `id` is a voter once the change in progress, if any, completes.
  [[nodiscard]] bool stays_voter(NodeId id) const {
    const Member* const member = configuration().find(id);
    return member != nullptr && votes_in(Side::kNew, member->role);
  }
  [[nodiscard]] Result<Configuration> plan_change(const MemberChange& change) const;
  [[nodiscard]] bool is_nearly_caught_up(const Progress& learner) const;
  [[nodiscard]] bool is_promotable(const Progress& learner) const;
  void advance_membership();

  // --- replicate.cpp ---------------------------------------------------------------------------

  [[nodiscard]] bool may_propose() const;
  void propose(EntryKind kind, Slice payload);
  void replicate();
  bool replicate_to(Progress& peer);
  bool send_append(Progress& peer, std::size_t max_bytes);
  void send_empty_append(Progress& peer);
  // Counts the entries sent to `peer` that are committed but not yet announced as committed.
  [[nodiscard]] std::uint64_t unannounced_commits(const Progress& peer) const;
  void advance_commit();

  // --- recv_append_entries.cpp, recv_append_reply.cpp ------------------------------------------

  void receive(NodeId from, AppendEntries& request);
  void reject_append(NodeId from, const AppendEntries& request);
  void receive(NodeId from, const AppendReply& reply);
  void on_append_rejected(Progress& peer, const AppendReply& reply);
  void maybe_mark_caught_up(Progress& peer);

  // --- read_index.cpp --------------------------------------------------------------------------

  [[nodiscard]] bool is_confirmed_by(NodeId follower) const;
  void open_read_round();
  void resolve_reads();
  void fail_reads();
  void record_round_ack(Progress& peer, std::uint64_t round);

  // --- lease.cpp -------------------------------------------------------------------------------

  // A voter grants a read lease by promising not to vote or campaign for some time, except in a
  // leadership transfer. Returns the time at which this node's promise expires.
  // Returns Instant::min() if leases are disabled.
  [[nodiscard]] Instant promised_until() const;
  [[nodiscard]] bool has_lease_promise() const { return now < promised_until(); }
  // The value for AppendReply::lease_duration.
  [[nodiscard]] Duration lease_promise() const;
  // Starts a round that renews the lease, on election and with every heartbeat.
  void open_lease_round();
  void record_round_start();
  void record_lease_promise(Progress& peer, const AppendReply& reply);
  [[nodiscard]] Instant lease_until() const;
  [[nodiscard]] bool has_valid_lease() const;

  // --- snapshot_transfer.cpp, snapshot_install.cpp ---------------------------------------------

  void begin_snapshot(Progress& peer);
  void request_chunk(Progress& peer);
  void send_chunk(Progress& peer);
  void restart_snapshot(Progress& peer);
  void tick_snapshot(Progress& peer);
  void receive(NodeId from, const SnapshotReply& reply);
  void receive(NodeId from, const InstallSnapshot& request);
  void install(EntryId last, Configuration snapshot_configuration);

  // --- invariants.cpp, status.cpp --------------------------------------------------------------

  // The state before a step, which check_invariants() compares with the state after it.
  struct PreviousState {
    Role role;
    Term term;
    NodeId voted_for;
    NodeId leader;
    Index commit_index;
    Index applied;
    Index last_index;
  };
  [[nodiscard]] PreviousState capture_state() const;
  void check_invariants(const PreviousState& previous) const;
  [[nodiscard]] CoreStatus status() const;
  [[nodiscard]] Instant next_deadline() const;
};

// Returns true if a correct leader of `term` could have sent `request`.
[[nodiscard]] bool is_well_formed(const AppendEntries& request, Term term);

}  // namespace kvcluster::raft
