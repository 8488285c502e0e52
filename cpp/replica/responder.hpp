// Replies to the requests that this node executes. A write completes when its entry is applied. A
// read completes when its index is applied and leadership is confirmed. Requests that need a retry
// go back to the router. On a leader, it also answers the followers' requests for a read index.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "replica/barrier.hpp"
#include "replica/context.hpp"
#include "replica/pending_reads.hpp"
#include "replica/pending_writes.hpp"
#include "replica/router.hpp"

namespace kvcluster::replica {

class Responder {
 public:
  Responder(const Context& context, Router& router, const Barrier& barrier,
            LastCommands& last_writes, PendingReads::Evaluate evaluate);

  // Registers the requests of a proposal. If they include reads, or if has_index_requests(),
  // returns the ReadRequest that the caller must pass to the Raft core to confirm leadership.
  [[nodiscard]] std::optional<raft::ReadRequest> track(std::vector<Request> requests,
                                                       const raft::Proposed& proposed);
  // Registers reads that wait only for their index to be applied.
  void read_locally(std::vector<PendingReads::Read> reads);

  // Requires: this node is the leader. A follower's request supersedes its earlier ones.
  void on_index_request(NodeId from, ReadIndexRequest request) {
    index_requests_[from] = request.id;
  }
  [[nodiscard]] bool has_index_requests() const { return !index_requests_.empty(); }
  // Requires: this node is the leader.
  [[nodiscard]] DurableIndices durable_indices() const;

  void on_read_outcomes(std::span<const raft::ReadOutcome> outcomes);
  // The first entry of `term` was applied.
  void on_term_applied(Term term);
  [[nodiscard]] bool awaits(Index index) const { return writes_.awaits(index); }
  // If this node proposed the write in `entry`, moves `result` into the reply to that write.
  void on_applied(const raft::Entry& entry, kv::Reply& result);
  void on_snapshot_installed(Index last);
  void on_elected() { noop_index_ = context_.core.last_index(); }
  void on_stepped_down();

  // Sends the replies of finished reads. Returns true if work remains for the next event loop
  // iteration.
  [[nodiscard]] bool reply_to_reads();
  // Returns true if reads are waiting to be evaluated on the current state. No entry may be applied
  // until they are.
  [[nodiscard]] bool has_read_backlog() const { return reads_.has_backlog(); }

  // Writes do not time out while committed entries wait to be applied (`is_applying`).
  void expire(bool is_applying);
  [[nodiscard]] Instant next_deadline(bool is_applying) const;
  [[nodiscard]] std::size_t size() const { return writes_.size() + reads_.size(); }

 private:
  using IndexRequests = std::map<NodeId, std::uint64_t>;  // request IDs by follower
  struct IndexRound {
    Index index;
    IndexRequests requests;
  };

  void answer_index_requests(const raft::ReadOutcome& outcome);
  [[nodiscard]] Index read_index() const;
  [[nodiscard]] Index read_index(const Origin& origin) const;
  void retry_reads(std::vector<PendingReads::Read> unconfirmed);
  void refuse_replaced(const Origin& write);

  Context context_;
  Router& router_;
  const Barrier& barrier_;
  LastCommands& last_writes_;
  PendingWrites writes_;
  PendingReads reads_;
  IndexRequests index_requests_;                      // for the next round
  std::map<std::uint64_t, IndexRound> index_rounds_;  // unconfirmed, by round
  std::uint64_t read_round_ = 0;
  Index noop_index_;  // the first entry of this leader's term
};

}  // namespace kvcluster::replica
