// Completes the writes that this node has forwarded. The outcome of a write comes from the leader's
// reply or from this node's log, whichever is first (sent_writes.hpp). If neither comes in time,
// the outcome is unknown.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "replica/context/context.hpp"
#include "replica/routing/held_replies.hpp"
#include "replica/routing/last_commands.hpp"
#include "replica/routing/retries.hpp"
#include "replica/routing/sent_writes.hpp"

namespace kvcluster::replica {

class ForwardOutcomes {
 public:
  ForwardOutcomes(const Context& context, SentWrites& sent, Retries& retries)
      : context_(context), sent_(sent), retries_(retries) {}

  void on_reply(NodeId from, const ForwardReply& reply);
  void on_not_sent(NodeId to, std::uint64_t forward_id);
  // The writes that were sent to `peer`, or their replies, may have been lost.
  void on_peer_lost(NodeId peer) { give_up(sent_.take_sent_to(peer)); }
  // The same holds for the writes that were sent to former leaders.
  void on_former_leaders_lost() { give_up(sent_.take_sent_to_others(context_.leader())); }
  void on_snapshot_installed();
  // The first entry of `term` was applied.
  void on_term_applied(Term term) { on_skipped(sent_.take_sent_before(term)); }
  // If this node forwarded the write in `entry`, moves `result` into the reply to its client.
  void on_applied(const raft::Entry& entry, kv::Reply& result);
  // Returns the client that waits for `entry`, or nullptr. Valid until the next change.
  [[nodiscard]] Origin* writer_of(const raft::Entry& entry);
  // Returns true if a later write of the same connection was or may have been executed.
  [[nodiscard]] bool is_overtaken(const Origin& write) const {
    return executed_.has_later_command(write);
  }

  void expire();
  [[nodiscard]] Instant next_deadline() const;

 private:
  // Returns the ID under which this node forwarded `entry`, if any writes are in flight.
  [[nodiscard]] std::optional<std::uint64_t> forward_id_of(const raft::Entry& entry) const;
  [[nodiscard]] bool may_be_outdated(Instant delayed_since) const;
  void release_replies(Instant due_by);
  void use_reply(NodeId from, const ForwardReply& reply);
  void on_skipped(std::vector<QueuedWrite> writes);
  void give_up(std::vector<QueuedWrite> writes);

  Context context_;
  SentWrites& sent_;
  Retries& retries_;
  HeldReplies held_replies_;
  LastCommands executed_{context_.options.request_timeout + context_.options.leader_wait};
};

}  // namespace kvcluster::replica
