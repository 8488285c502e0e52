// Establishes when this node's state is recent enough for a linearizable read (dissertation, 6.4).
//
// The leader records its commit index, and confirms its leadership with a round of heartbeats. A
// follower asks the leader for that index, which needs no round if the two are a quorum. The read
// is *confirmed* once this node has applied the index, and may then run on any later state. The
// leader also records its clock, by which the read decides whether a key is due
// (kv/state/read_time.hpp).
//
// Reads are identified by Origin::sequence. One request covers all reads that arrived before it was
// sent. That holds even if its reply is late, duplicated or from a former leader, so an unanswered
// request is simply repeated.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>

#include "replica/clock/timekeeper.hpp"
#include "replica/context/context.hpp"

namespace kvcluster::replica {

class ReadIndex {
 public:
  // The reads up to `sequence`. They all arrived before the leader's clock showed `time`.
  struct Reads {
    std::uint64_t sequence = 0;
    WallMillis time = 0;  // 0 if unknown
  };

  // `first_id` must differ after each restart, so that a reply to a previous process is ignored.
  ReadIndex(const Context& context, const Timekeeper& timekeeper, std::uint64_t first_id)
      : context_(context), timekeeper_(timekeeper), first_id_(first_id) {}

  void on_read(std::uint64_t sequence) { newest_ = sequence; }
  // Requests an index for the reads that have none, if some are new or the last request may be
  // lost. On a leader, returns the event that the caller must pass to the Raft core.
  [[nodiscard]] std::optional<raft::ReadRequest> request_if_due();
  [[nodiscard]] Instant next_deadline() const;

  void on_outcomes(std::span<const raft::ReadOutcome> outcomes);
  // A follower's request supersedes its earlier ones. If it is answered at once, returns the event
  // that the caller must pass to the Raft core.
  [[nodiscard]] std::optional<raft::AnnounceCommit> on_request(NodeId from,
                                                               ReadIndexRequest request);
  void on_reply(const ReadIndexReply& reply);
  void on_role_changed();
  void on_elected() { noop_index_ = context_.core.last_index(); }

  [[nodiscard]] Reads confirmed();
  [[nodiscard]] bool has_index(std::uint64_t sequence) const { return sequence <= indexed_; }
  // On a follower, this is the leader's report in the latest reply.
  [[nodiscard]] DurableIndices durable_indices() const;

 private:
  using Requests = std::map<NodeId, std::uint64_t>;  // request IDs by follower
  struct Round {
    Index index;
    Reads local;
    Requests followers;
  };

  void send_reply(NodeId follower, std::uint64_t id, Index index, WallMillis time);
  void set_index(Reads reads, Index index);

  Context context_;
  const Timekeeper& timekeeper_;
  std::uint64_t first_id_;
  // Invariant: confirmed_.sequence <= indexed_ <= requested_ <= newest_.
  std::uint64_t newest_ = 0;
  std::uint64_t requested_ = 0;
  std::uint64_t indexed_ = 0;
  Reads confirmed_;
  Instant repeat_at_{};
  std::multimap<Index, Reads> unapplied_;  // the reads that each index will confirm
  DurableIndices durable_;

  // These four are used by a leader.
  Index noop_index_;    // the first entry of its term
  Requests followers_;  // for the next round
  std::map<std::uint64_t, Round> rounds_;
  std::uint64_t last_round_ = 0;
};

}  // namespace kvcluster::replica
