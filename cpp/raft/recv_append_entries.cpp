// Handles AppendEntries on a follower (dissertation, 3.5).
#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "raft/core_impl.hpp"

namespace kvcluster::raft {

void Core::Impl::receive(NodeId from, AppendEntries& request) {
  if (!is_well_formed(request, term)) return;
  // A leader with a higher commit index can commit. This node is only lagging, and may need a
  // snapshot before its own commit index can advance.
  if (uncommitted_since && request.commit_index > commit_index) uncommitted_since = now;
  on_leader_contact(from);

  const Index prev = request.prev.index;
  // Entries below the base are committed, so they match every leader's log (Leader Completeness).
  const bool prev_matches = prev < log.base().index || log.contains(request.prev);
  if (!prev_matches) {
    KV_CHECK(prev > commit_index, "a committed entry conflicts with the leader's log");
    reject_append(from, request);
    return;
  }

  const std::size_t count = request.entries.size();
  const Index last_matched = prev.plus(count);
  bool appending = false;
  for (Entry& entry : request.entries) {
    if (!appending) {
      if (entry.index <= log.base().index || log.contains(entry.id())) continue;
      // Truncate only on a conflict. A delayed message must not remove entries that a later message
      // appended.
      if (entry.index <= log.last_index()) truncate(entry.index);
      appending = true;
      unwritten.reserve(count);
    }
    append(std::move(entry));
  }
  if (mutated(Mutant::kStaleAppendTruncates)) {
    if (count > 0 && last_matched < log.last_index()) truncate(last_matched.next());
  }

  // Entries after `last_matched` may be from another leader, so they cannot be committed yet.
  Index commit_limit = last_matched;
  if (mutated(Mutant::kCommitBeyondMessage)) commit_limit = log.last_index();
  commit_index = std::max(commit_index, std::min(request.commit_index, commit_limit));

  // The reply to new entries waits until they are durable. A heartbeat acknowledges only entries
  // that are already durable, so that a busy disk does not delay the reply.
  Index ack_limit = last_matched;
  if (mutated(Mutant::kAckOwnTail)) ack_limit = log.last_index();
  Index ack_index = count == 0 ? std::min(ack_limit, tracker.durable_index()) : ack_limit;
  // Backpressure: the leader stops sending when its window of unacknowledged entries is full. A
  // later heartbeat acknowledges the rest.
  if (apply_is_backlogged()) ack_index = std::min(ack_index, applied);
  // A full disk also needs backpressure, because the leader's disk may still have space. Only
  // committed entries can be checkpointed and released.
  if (const Index released = std::max(checkpointed, log.base().index);
      storage_full && released < commit_index &&
      log.bytes_between(released, log.last_index()) > max_log_bytes) {
    ack_index = std::min(ack_index, released);
  }
  const AppendReply reply{.success = true,
                          .index = ack_index,
                          .hint = {},
                          .read_round = request.read_round,
                          .lease_duration = lease_promise(),
                          .storage_full = storage_full};
  if (mutated(Mutant::kAckBeforeSync)) {
    send_now(from, reply);
    return;
  }
  send_reply(from, reply, ack_index);
}

void Core::Impl::reject_append(NodeId from, const AppendEntries& request) {
  const EntryId hint = log.largest_at_most(request.prev).value_or(log.base());
  send_reply(from, AppendReply{.success = false,
                               .index = request.prev.index,
                               .hint = hint,
                               .read_round = request.read_round,
                               .lease_duration = lease_promise(),
                               .storage_full = storage_full});
}

}  // namespace kvcluster::raft
