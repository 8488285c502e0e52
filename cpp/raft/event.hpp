// The input events of Core::step().
#pragma once

#include <cstdint>
#include <variant>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "raft/message.hpp"

namespace kvcluster::raft {

// Runs the timers. Must be stepped no later than Effects::next_deadline.
struct Tick {};

struct Receive {
  Message message;
};

// Proposes entries to append, in order. The outcome is in Effects::proposed.
struct Propose {
  struct Item {
    EntryKind kind = EntryKind::kCommand;
    Slice payload;
  };
  std::vector<Item> items;
};

// All persist batches through `sequence` are durable.
//
// A completion carries a sequence number instead of a (term, index) pair. This prevents a late
// completion from marking an entry as durable after it was truncated and appended again. See
// PersistTracker.
struct Persisted {
  std::uint64_t sequence = 0;
};

// Requests a linearizable read (Raft dissertation, section 6.4). The outcome is in Effects::reads.
struct ReadRequest {
  std::uint64_t id = 0;
};

// A follower waits for the commit index, so it is sent without Config::commit_notice_delay.
struct AnnounceCommit {
  NodeId to;
};

// A connection to a peer was established. `priority` is the peer's leader priority.
struct PeerConnected {
  NodeId peer;
  std::uint32_t priority = 0;
  bool log_lost = false;  // the peer lost entries to corruption, so its acks are invalid
  // A random ID of the peer's process, and the peer's last log index when that process started. The
  // leader uses them to detect a peer that restarted with a shorter log.
  std::uint64_t run_id = 0;
  Index log_end = Index(UINT64_MAX);
  Term term{};  // the peer's current term
};

// The peer is alive, but a large message is delaying its heartbeats or replies. Either part of such
// a message arrived from the peer, or the peer reported that it is receiving one.
struct PeerAlive {
  NodeId peer;
};

// The peer is running a long operation, and may be silent for up to Config::disk_stall_timeout.
struct PeerBusy {
  NodeId peer;
  Duration elapsed{};  // since the operation started
};

// This node was busy and processed no events for `stall`. That time does not count toward the
// timeouts for its disk and its followers.
struct Resumed {
  Duration stall;
};

// A peer closed its connection, probably because its process exited.
struct PeerLost {
  NodeId peer;
};

// The state machine has applied all entries through `index`, which never decreases.
struct Applied {
  Index index;
};

// A durable checkpoint covers the log through `index`. The core may discard those entries, except
// for the most recent Config::retained_log_bytes.
// Requires: index <= applied.
struct Compact {
  Index index;
};

// The response to a SnapshotRead: a chunk of the latest durable snapshot, to be sent to `to`.
struct SnapshotChunk {
  NodeId to;
  EntryId last;
  Configuration configuration;
  std::uint64_t offset = 0;
  Slice data;
  bool done = false;
};

// The snapshot for `to` could not be read. The core retries later.
struct SnapshotUnavailable {
  NodeId to;
};

// The response to a SnapshotStore. `next_offset` is the number of bytes stored so far. If
// `installed` is set, the snapshot is durable and the state machine is at `last`. If `refused` is
// set, a hash mismatch or disk error occurred and the transfer must restart.
struct SnapshotStored {
  EntryId last;
  std::uint64_t next_offset = 0;
  bool installed = false;
  bool refused = false;
};

// Transfers leadership to `to`, or to the best follower if `to` is kNoNode (Raft dissertation,
// section 3.10).
struct TransferLeadership {
  NodeId to;
};

// Reports the state of this node's disk. A leader whose disk stays full transfers leadership if a
// majority has space.
struct StorageFull {
  bool full = false;
  // True if the disk is full or nearly full. The core then retains no log entries for inactive
  // followers.
  bool low_space = false;
  // While more of the log than this waits for a checkpoint, a follower withholds acknowledgements.
  std::uint64_t max_log_bytes = UINT64_MAX;
};

// The result of comparing the voters' delays. It replaces the previous one.
struct SlowNodes {
  std::vector<NodeId> peers;  // those that this node finds slow
  // If this leader should transfer leadership, the voters that find it slow.
  std::vector<NodeId> successors;
};

using Event =
    std::variant<Tick, Receive, Propose, Persisted, ReadRequest, AnnounceCommit, PeerConnected,
                 PeerAlive, PeerBusy, Resumed, PeerLost, Applied, Compact, SnapshotChunk,
                 SnapshotUnavailable, SnapshotStored, TransferLeadership, StorageFull, SlowNodes>;

}  // namespace kvcluster::raft
