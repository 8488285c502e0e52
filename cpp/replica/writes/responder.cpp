#include "replica/writes/responder.hpp"

#include <utility>

#include "base/mutant.hpp"
#include "kv/error_line.hpp"

namespace kvcluster::replica {

void Responder::track(std::vector<QueuedWrite> requests, const raft::Proposed& proposed) {
  const Instant deadline = context_.request_deadline();
  for (Index next = proposed.first; QueuedWrite & request : requests) {
    if (proposed.accepted) {
      request.origin.sent_at = context_.now;
      writes_.add({std::exchange(next, next.next()), proposed.term, request.origin, deadline,
                   request.origin.is_local() ? std::move(request.encoded) : Slice()});
    } else {
      retries_.retry(std::move(request));
    }
  }
}

void Responder::on_term_applied(Term term) {
  for (const PendingWrites::Write& write : writes_.take_older_than(term)) on_replaced(write);
}

void Responder::on_applied(const raft::Entry& entry, kv::Reply& result) {
  writes_.on_applied(entry.index, entry.term, [&](const PendingWrites::Write& write, bool applied) {
    if (!applied) return on_replaced(write);
    context_.outbox.reply(write.origin, std::move(result), entry.index);
  });
}

Connections Responder::blocked_connections() const {
  Connections connections;
  for (const auto& [index, write] : writes_.sealed()) {
    if (can_forward(write.origin)) connections.insert(write.origin.connection);
  }
  return connections;
}

void Responder::on_replaced(const PendingWrites::Write& write) {
  if (can_forward(write.origin)) {
    return retries_.retry({.origin = write.origin,
                           .encoded = write.request,
                           .leader_deadline = context_.leader_deadline(),
                           .is_late = true});
  }
  context_.outbox.refuse(
      write.origin,
      kv::error_line(
          "TRYAGAIN", {{"reason", "replaced"}},
          "the leader was replaced before this command was replicated; it was not applied"));
}

void Responder::on_snapshot_installed(Index last) {
  for (const PendingWrites::Write& write : writes_.take_skipped(last)) {
    context_.outbox.report_outcome(write.origin, Outcome::kUncertain, write.index);
  }
}

void Responder::expire(bool is_applying) {
  const Instant cutoff = context_.timeouts.cutoff(context_.now);
  for (const PendingWrites::Write& write :
       writes_.take_expired(is_applying ? Instant::min() : cutoff)) {
    Outcome outcome = Outcome::kUncertain;
    if (mutated(Mutant::kFailedButCommits)) outcome = Outcome::kNoLeader;
    context_.outbox.report_outcome(write.origin, outcome, write.index);
  }
}

Instant Responder::next_deadline(bool is_applying) const {
  return is_applying ? Instant::max() : context_.timeouts.extended(writes_.next_deadline());
}

}  // namespace kvcluster::replica
