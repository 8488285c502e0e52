// The output of Core::step(): the actions that the caller must carry out after an event.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/time.hpp"
#include "raft/log_entry.hpp"
#include "raft/message.hpp"

namespace kvcluster::raft {

enum class Role : std::uint8_t { kFollower, kPreCandidate, kCandidate, kLeader };

// One unit of WAL writes. Write batches in `sequence` order. Within a batch, write the log reset,
// the hard state, the truncation and the entries, in that order. Once the batch is durable, send
// `messages` and then step Persisted.
struct PersistBatch {
  std::uint64_t sequence = 0;  // 1, 2, 3, ... without gaps
  // Set if an installed snapshot replaced the log. The log restarts after this entry, and the hard
  // state is kept. The reset is part of the batch so that it is ordered with the other writes.
  std::optional<EntryId> log_reset;
  std::optional<HardState> hard_state;
  std::optional<Index> truncate_from;  // first index to remove
  std::vector<Entry> entries;
  // Votes and acknowledgements to send once the batch is durable. A batch may contain only
  // messages, in which case it still waits for the earlier batches.
  std::vector<Message> messages;
};

// The outcome of one Propose.
struct Proposed {
  bool accepted = false;  // if false, nothing was appended; see Core::may_propose()
  Term term;
  Index first;  // item k has index first + k
};

// The outcome of a ReadRequest. A confirmed read may be served once the `committed` entries of this
// step and all earlier steps are applied.
struct ReadOutcome {
  std::uint64_t id = 0;
  bool confirmed = false;  // this node was the leader after the request arrived
};

// A protocol event for logging. The events are detailed enough to reconstruct an election.
struct Trace {
  enum class Kind : std::uint8_t {
    kElectionTimeout,  // value: milliseconds since the last contact with the leader
    kLeaderLost,       // peer: the leader whose connection closed
    kAskedToCampaign,  // peer: the leader that sent TimeoutNow
    kPreCandidate,
    kCandidate,
    kVoteGranted,        // peer: the candidate
    kVoteRefused,        // peer: the candidate; detail: the reason
    kVoteReceived,       // peer: the voter; value: votes so far
    kBecameLeader,       // value: last index
    kBecameFollower,     // peer: the leader, if known; detail: the reason
    kSteppedDown,        // detail: the reason
    kLogTruncated,       // value: first index removed
    kSnapshotSending,    // peer: the recipient; value: snapshot index
    kSnapshotInstalled,  // value: snapshot index
    kFollowerCaughtUp,   // peer: the follower; value: match index
    kEntriesLost,        // peer: the follower; value: its previous match index
    kTransferStarted,    // peer: the target; detail: the reason, if the leader is slow
    kTransferAborted,    // peer: the target
    kMembersChanging,    // peer: the promoted learner, if any; detail: the step
  };
  Kind kind{};
  Term term;
  NodeId peer;
  std::uint64_t value = 0;
  const char* detail = "";  // points to a string literal
};

// Asks the caller to read a chunk of its latest durable snapshot and step SnapshotChunk.
struct SnapshotRead {
  NodeId to;
  // Set once a transfer has started. The chunk must then come from this snapshot.
  std::optional<EntryId> last;
  std::uint64_t offset = 0;
};

// Asks the caller to store a chunk and step SnapshotStored. For the last chunk, the caller must
// first verify the snapshot, install it durably and restore the state machine from it. The core
// replaces its log when it receives that event.
struct SnapshotStore {
  EntryId last;
  Configuration configuration;
  std::uint64_t offset = 0;
  Slice data;
  bool done = false;
};

struct Effects {
  std::optional<PersistBatch> persist;
  std::vector<Message> messages_now;
  // Newly committed entries to apply, in order. Each is returned once. They are durable on a
  // quorum, but possibly not on this node. The caller must not write a checkpoint of the state
  // machine until Core::durable_index() has reached its index.
  std::vector<Entry> committed;
  std::optional<Proposed> proposed;
  std::vector<ReadOutcome> reads;
  std::vector<SnapshotRead> snapshot_reads;
  std::optional<SnapshotStore> snapshot_store;
  // The core has discarded the entries through this index, so the WAL may discard them too.
  std::optional<Index> log_compacted;
  bool role_changed = false;  // the role, the term or the leader changed
  std::vector<Trace> trace;
  Instant next_deadline;  // the caller must step a Tick by this time
};

}  // namespace kvcluster::raft
