// Routes each write. A leader executes it, and a follower forwards it to the leader. Writes are
// queued while there is no leader, and retried if they were definitely not applied (forwarder.hpp).
//
// Invariant: the writes of a connection execute in order. A retry that would break the order is
// refused.
#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "replica/context.hpp"
#include "replica/writes/forwarder.hpp"
#include "replica/writes/held_replies.hpp"
#include "replica/writes/last_commands.hpp"
#include "replica/writes/queued_write.hpp"

namespace kvcluster::replica {

class Router {
 public:
  // `first_id` is the ID of the first forwarded write.
  Router(const Context& context, std::uint64_t first_id);

  void reserve(std::size_t count) { arrived_.reserve(arrived_.size() + count); }
  void add(QueuedWrite&& request) { arrived_.push_back(std::move(request)); }
  // Forwards or queues the requests added since the last call. On a leader, returns them for local
  // execution instead. The requests of the `blocked` connections stay queued.
  [[nodiscard]] std::vector<QueuedWrite> route(Forwarder::Connections blocked);
  [[nodiscard]] bool can_forward(const Origin& write) const {
    return write.is_local() && context_.options.forward_to_leader;
  }
  // Requires: no earlier attempt of the request can be applied.
  void retry(QueuedWrite request);

  void on_reply(NodeId from, const ForwardReply& reply);
  void on_report(NodeId from, const ExecutionReport& report) {
    forwarder_.set_execution_time(from, report);
  }
  void on_not_sent(NodeId to, std::uint64_t forward_id);
  void on_peer_lost(NodeId peer) { handle_lost_replies(forwarder_.take_sent_to(peer)); }
  void on_snapshot_installed();
  void on_role_changed();
  // On a leader, returns the queued writes of `peer` to it.
  void decline(NodeId peer);
  // `unproposed` holds the requests that this node had queued as leader but not yet appended
  // (dry_run_queue.hpp).
  void on_stepped_down(std::vector<QueuedWrite> unproposed);
  // The first entry of `term` was applied.
  void on_term_applied(Term term) { handle_skipped(forwarder_.take_sent_before(term)); }
  // If this node forwarded the write in `entry`, moves `result` into the reply to its client.
  void on_applied(const raft::Entry& entry, kv::Reply& result);
  // Returns the client that waits for `entry`, or nullptr. Valid until the next change.
  [[nodiscard]] Origin* writer_of(const raft::Entry& entry);

  void expire();
  [[nodiscard]] Instant next_deadline() const;
  [[nodiscard]] std::size_t size() const { return arrived_.size() + forwarder_.size(); }

 private:
  [[nodiscard]] Leadership leader() const;
  [[nodiscard]] bool is_for_leader_only(const QueuedWrite& request) const;
  void hold_connections(Forwarder::Connections& held);
  [[nodiscard]] std::vector<QueuedWrite> take_routable(Forwarder::Connections held);
  void defer_excess(std::vector<QueuedWrite>& requests);
  void defer_cold(std::vector<QueuedWrite>& requests);
  void route_as_follower(QueuedWrite request);
  void send_fence_if_due();
  // Returns the ID under which this node forwarded `entry`, if any writes are in flight.
  [[nodiscard]] std::optional<std::uint64_t> forward_id_of(const raft::Entry& entry) const;
  void handle_declined(NodeId by, QueuedWrite request);
  void handle_skipped(std::vector<QueuedWrite> requests);
  void handle_lost_replies(std::vector<QueuedWrite> writes);
  void refuse_overtaken(const Origin& origin);
  void requeue(QueuedWrite request);
  [[nodiscard]] Instant extended_if_led(Instant deadline) const;
  [[nodiscard]] bool check_overdue(QueuedWrite& write) const;
  [[nodiscard]] bool may_be_outdated(Instant delayed_since) const;
  void release_replies(Instant due_by);
  void handle_reply(NodeId from, const ForwardReply& reply);
  void drop_abandoned_pipelines();
  void expire_waiting();
  [[nodiscard]] Instant next_expiry_of_waiting() const;

  Context context_;
  LastCommands executed_;  // forwarded writes that were or may have been executed
  // Invariant: it holds writes from peers only while this node is the leader.
  Forwarder forwarder_;
  HeldReplies held_replies_;
  // The writes that are not routed yet. Invariant: the writes of a connection are in order, and the
  // sequencer has started each local write.
  std::vector<QueuedWrite> arrived_;
  std::size_t cold_writes_ = 0;  // the writes at the start of arrived_ that wait for the disk
  // Forwarding pauses until this time after the leader declines a request.
  Instant backoff_until_{};
  // When to stop waiting for outstanding replies from a former leader.
  Instant former_leader_deadline_ = Instant::max();
  Instant next_fence_{};
  Instant next_client_check_{};  // when the clients of overdue writes are asked again
};

}  // namespace kvcluster::replica
