// Replies to the writes that this node has appended as leader, once their entries are applied.
// If another leader replaces an entry, its write is resent or refused.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "replica/context/context.hpp"
#include "replica/routing/retries.hpp"
#include "replica/writes/pending_writes.hpp"

namespace kvcluster::replica {

class Responder {
 public:
  Responder(const Context& context, Retries& retries) : context_(context), retries_(retries) {}

  // Registers the writes of a proposal. If it was not accepted, they are retried.
  void track(std::vector<QueuedWrite> requests, const raft::Proposed& proposed);

  // Returns the client that waits for `entry`, or nullptr. Valid until the next change.
  [[nodiscard]] Origin* writer_of(const raft::Entry& entry) {
    return writes_.find(entry.index, entry.term);
  }
  // The first entry of `term` was applied.
  void on_term_applied(Term term);
  // If this node proposed the write in `entry`, moves `result` into the reply to that write.
  void on_applied(const raft::Entry& entry, kv::Reply& result);
  void on_snapshot_installed(Index last);
  void on_stepped_down() { writes_.seal(); }
  // Returns the connections with a write from an earlier term that may have to be resent.
  [[nodiscard]] Connections blocked_connections() const;

  // Writes do not time out while committed entries wait to be applied (`is_applying`).
  void expire(bool is_applying);
  [[nodiscard]] Instant next_deadline(bool is_applying) const;
  [[nodiscard]] std::size_t size() const { return writes_.size(); }

 private:
  [[nodiscard]] bool can_forward(const Origin& write) const {
    return write.is_local() && context_.options.forward_to_leader;
  }
  void on_replaced(const PendingWrites::Write& write);

  Context context_;
  Retries& retries_;
  PendingWrites writes_;
};

}  // namespace kvcluster::replica
