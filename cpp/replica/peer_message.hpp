// Messages of the peer protocol. A connection starts with a Hello from each side. The dialing side
// then sends batches of PeerMessage. See wire/ for the encoding.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <variant>
#include <vector>

#include "base/bytes.hpp"
#include "base/digest.hpp"
#include "base/feature_level.hpp"
#include "base/ids.hpp"
#include "base/time.hpp"
#include "kv/codec/request.hpp"
#include "raft/membership_change.hpp"
#include "raft/message.hpp"
#include "replica/genesis.hpp"

namespace kvcluster::replica {

struct Hello {
  NodeId from;
  NodeId to;                        // a joining node may send kNoNode to address any member
  ClusterId cluster_id{};           // kNoCluster if the sender's data directory is empty
  raft::Incarnation incarnation{};  // identifies the sender's data directory
  std::uint64_t run_id = 0;         // random ID of the sender's process
  Index log_end;                    // last log index when that process started
  // The sender's current term and last committed entry.
  Term term;
  raft::EntryId committed;
  std::uint32_t priority = 0;   // leader priority
  bool log_lost = false;        // the sender lost entries to corruption and is being repaired
  bool bound = false;           // the sender knows that the configuration records its incarnation
  std::string client_address;   // host:port where the sender serves clients
  std::string peer_address;     // host:port where the sender accepts peers
  NodeId replaces;              // the member that a joining node replaces, or kNoNode
  std::vector<NodeId> members;  // the sender's configured initial members, sorted
  FeatureLevels levels = kSupportedLevels;  // levels that the sender supports

  friend bool operator==(const Hello&, const Hello&) = default;
};

// The size limit for an encoded request, which must fit in one peer frame. A larger entry could be
// appended but never replicated, which would block all later commits.
inline constexpr std::size_t kMaxRequestBytes = kv::kMaxRequestLimit + (64U << 10U);
// The leader sends the result of a forwarded write only up to this size, so that results cannot
// congest the link. The follower computes a larger result itself when it applies the entry.
inline constexpr std::size_t kMaxForwardedReplyBytes = 4U << 10U;

// A write that is forwarded to the leader. A fence has this type, and a client's write one of the
// next two.
struct Forward {
  std::uint64_t id = 0;  // unique per sender, even across restarts
  Slice request;         // from kv::encode_request(); empty for SentWrites::fence()
  // The leader's term as known to the sender. A reelected leader rejects requests for its earlier
  // term, because they would overtake requests that it rejected in between.
  Term term{};
  friend bool operator==(const Forward&, const Forward&) = default;
};

// The leader may reorder the writes of different connections (writes/dry_run_queue.hpp).
struct ConnectionForward : Forward {
  std::uint64_t connection = 0;
  friend bool operator==(const ConnectionForward&, const ConnectionForward&) = default;
};

// The sender applies the write before it replies (routing/held_replies.hpp), so the leader
// announces the commit without delay.
struct AwaitedForward : ConnectionForward {};

// These values are part of the wire format. Never change or reuse them.
enum class ForwardOutcome : std::uint8_t {
  kReplied = 0,    // `reply` is the result
  kNotLeader = 1,  // definitely not applied; may be retried
  kUncertain = 2,  // appended at `index`; outcome unknown
  kRefused = 3,    // definitely not applied; `reply` is the error
};

struct ForwardReply {
  std::uint64_t id = 0;
  ForwardOutcome outcome = ForwardOutcome::kReplied;
  Index index;
  Slice reply;  // an encoded kv::Reply, for kReplied and kRefused
  friend bool operator==(const ForwardReply&, const ForwardReply&) = default;
};

// The time that the leader has spent so far on executing a forwarded write. It is sent after the
// dry run, because the follower may answer from its own log, and before the reply.
struct ExecutionReport {
  std::uint64_t id = 0;
  Duration time{};
  friend bool operator==(const ExecutionReport&, const ExecutionReport&) = default;
};

// Asks the leader for a read index (read_index.hpp). Other nodes ignore it.
struct ReadIndexRequest {
  std::uint64_t id = 0;
  friend bool operator==(const ReadIndexRequest&, const ReadIndexRequest&) = default;
};

// The keys that a follower's clients have read (usage_reporter.hpp).
struct UsageReport {
  Slice hashes;
  friend bool operator==(const UsageReport&, const UsageReport&) = default;
};

// The last cluster time that TIME has returned on the leader.
struct TimeUsed {
  std::uint64_t time_us = 0;
  friend bool operator==(const TimeUsed&, const TimeUsed&) = default;
};

// The last entry that the leader and each reachable follower have synced. Used by WAIT.
struct DurableIndices {
  Index leader;
  std::vector<Index> followers;
  friend bool operator==(const DurableIndices&, const DurableIndices&) = default;
};

// Sent once a quorum has confirmed that the sender was still the leader after the request arrived.
struct ReadIndexReply {
  std::uint64_t id = 0;
  Index index;
  DurableIndices durable{};
  WallMillis time = 0;  // the leader's cluster time after the request arrived
  friend bool operator==(const ReadIndexReply&, const ReadIndexReply&) = default;
};

// The sender's history checksum and state checksum at an applied index. The leader sends its report
// first, and each follower replies with a report for the same index.
struct ChecksumReport {
  Index index;
  Digest history;
  Digest state;
  friend bool operator==(const ChecksumReport&, const ChecksumReport&) = default;
};

// The hashes that a majority has at `index`. Sent to a member whose hashes differ.
struct ChecksumVerdict {
  Index index;
  Digest history;
  Digest state;
  friend bool operator==(const ChecksumVerdict&, const ChecksumVerdict&) = default;
};

// The sender's clock readings (see ClusterClock). The leader sends them to distribute the cluster
// time. A follower sends them in reply, before a vote, and as a keepalive during a large message.
struct ClockReport {
  Term term{};          // the term whose clock was read, or 0 if the sender does not know it
  WallMillis time = 0;  // cluster time
  WallMillis synchronized = 0;  // cluster time at which the sender last heard that term's clock
  WallMillis wall = 0;          // the sender's wall clock
  bool is_leader = false;       // the sender leads `term`
  // True if the sender is in the middle of receiving a large message, which delays its replies.
  bool is_receiving = false;
  friend bool operator==(const ClockReport&, const ClockReport&) = default;
};

// Delivers the genesis (the cluster's first log entry) to an empty member.
struct GenesisOffer {
  Genesis genesis;
  // The repair floor for a member that lost its previous data directory. Until the member's log
  // reaches this entry, it does not campaign, and votes only for candidates whose logs reach it.
  // The index is 0 if there was no previous directory.
  raft::EntryId floor;
  raft::Configuration configuration;  // the current configuration
  friend bool operator==(const GenesisOffer&, const GenesisOffer&) = default;
};

// Relays a new node's request to join. Only the leader can add the node.
struct JoinRequest {
  raft::AddMember member;
  friend bool operator==(const JoinRequest&, const JoinRequest&) = default;
};

// The heartbeat of a node that is running a long operation. It extends the receiver's timeouts.
struct Busy {
  std::uint32_t elapsed_ms = 0;  // since the sender last processed events
  friend bool operator==(const Busy&, const Busy&) = default;
};

// The leader sends this with its heartbeats. See absence/member_absences.hpp.
struct ContactReport {
  static constexpr std::uint64_t kNewTerm = 1;  // higher sequence numbers follow an outage
  Term term{};
  // Unless this is 0, the leader declines the receiver's writes until it is acknowledged.
  std::uint64_t sequence = 0;
  Duration absence{};  // for which the leader has served without the receiver
  // The latest cluster time at which a leader had a majority, in any term and in an earlier term.
  WallMillis served_until = 0;
  WallMillis served_before_term = 0;
  bool is_ongoing = false;  // the leader still has no contact, so `absence` is not final
  friend bool operator==(const ContactReport&, const ContactReport&) = default;
};

// Acknowledges a ContactReport. A voter also sends one with term 0 before its vote. An empty one
// only shows that its sender is running.
struct ContactAck {
  Term term{};
  std::uint64_t sequence = 0;
  WallMillis served_until = 0;  // as far as a voter knows; see ContactReport
  friend bool operator==(const ContactAck&, const ContactAck&) = default;
};

// The totals of a process. A receiver compares them with those of the previous message.
struct Load {
  std::uint64_t processor_us = 0;  // of the event loop
  std::uint64_t peer_bytes = 0;    // sent and received
  friend bool operator==(const Load&, const Load&) = default;
};

// Measures the delay of a voter, from feature level 7 on. See absence/voter_probes.hpp.
struct DelayProbe {
  std::uint64_t round = 0;
  friend bool operator==(const DelayProbe&, const DelayProbe&) = default;
};

struct DelayReply {
  std::uint64_t round = 0;
  Load load;
  bool finds_slow = false;  // the sender finds the receiver slow
  friend bool operator==(const DelayReply&, const DelayReply&) = default;
};

// Shares subscriptions and connections outside the log. See frontend/presence/presence.hpp.
struct PresenceRequest {
  enum class Kind : std::uint8_t {
    kHeartbeat = 0,  // repeats the last sequence number; see docs/internals/format.md for `body`
    kReset = 1,      // discards the sender's subscriber counts
    kUpdate = 2,     // `body` has subscriber counts
    kQuery = 3,      // see frontend/admin/peer_queries.hpp for `body`
  };
  std::uint64_t sequence = 0;
  Kind kind = Kind::kHeartbeat;
  Slice body;
  friend bool operator==(const PresenceRequest&, const PresenceRequest&) = default;
};

struct PresenceReply {
  std::uint64_t sequence = 0;
  bool in_sync = false;  // the sender has every update from the last reset up to `sequence`
  Slice answer;          // an encoded kv::Reply, for kQuery
  friend bool operator==(const PresenceReply&, const PresenceReply&) = default;
};

using PeerMessage = std::variant<raft::Message, Forward, ForwardReply, ReadIndexRequest,
                                 ReadIndexReply, ChecksumReport, ChecksumVerdict, GenesisOffer,
                                 ClockReport, JoinRequest, Busy, PresenceRequest, PresenceReply,
                                 ConnectionForward, UsageReport, TimeUsed, ExecutionReport,
                                 ContactReport, ContactAck, AwaitedForward, DelayProbe, DelayReply>;

// Returns nullptr unless the message is a forwarded write of any type.
[[nodiscard]] inline const Forward* as_forward(const PeerMessage& message) {
  if (const auto* const forward = std::get_if<ConnectionForward>(&message)) return forward;
  if (const auto* const forward = std::get_if<AwaitedForward>(&message)) return forward;
  return std::get_if<Forward>(&message);
}

// These messages do not count as contact, because not all members and feature levels have them.
[[nodiscard]] inline bool is_probing(const PeerMessage& message) {
  return std::holds_alternative<DelayProbe>(message) || std::holds_alternative<DelayReply>(message);
}

struct Outgoing {
  NodeId to;
  PeerMessage message;
};

}  // namespace kvcluster::replica
