#include "replica/responder.hpp"

#include <absl/container/flat_hash_set.h>

#include <algorithm>
#include <utility>

#include "base/mutant.hpp"
#include "kv/error_line.hpp"

namespace kvcluster::replica {

Responder::Responder(const Context& context, Router& router, const Barrier& barrier,
                     LastCommands& last_writes, PendingReads::Evaluate evaluate)
    : context_(context),
      router_(router),
      barrier_(barrier),
      last_writes_(last_writes),
      reads_(std::move(evaluate), context.options.max_reply_bytes,
             [&state = context.state](auto requests) { state.prefetch_reads(requests); }) {}

std::optional<raft::ReadRequest> Responder::track(std::vector<Request> requests,
                                                  const raft::Proposed& proposed) {
  const Instant deadline = context_.request_deadline();
  Index next = proposed.first;
  std::vector<PendingReads::Read> reads;
  // Connections with a rejected write, which their later requests must not overtake.
  absl::flat_hash_set<Origin::ConnectionKey> blocked;
  for (Request& request : requests) {
    if (mutated(Mutant::kWaitingWriteOvertaken)) blocked.clear();
    if (request.is_write && !proposed.accepted) blocked.insert(request.origin.connection_key());
    if (!blocked.empty() && blocked.contains(request.origin.connection_key())) {
      router_.retry(std::move(request));
    } else if (request.is_write) {
      writes_.add({next, proposed.term, request.origin, deadline});
      last_writes_.add(request.origin, proposed.term, next);
      next = next.next();
    } else {
      reads.push_back({request.origin, std::move(request.encoded), read_index(request.origin)});
    }
  }
  if (reads.empty() && !has_index_requests()) return std::nullopt;
  reads_.add(++read_round_, std::move(reads), context_.state.applied(), deadline);
  if (has_index_requests()) {
    index_rounds_[read_round_] = {read_index(), std::exchange(index_requests_, {})};
  }
  return raft::ReadRequest{read_round_};
}

Index Responder::read_index() const {
  if (mutated(Mutant::kReadBeforeNoop)) return context_.core.commit_index();
  return std::max(context_.core.commit_index(), noop_index_);
}

Index Responder::read_index(const Origin& origin) const {
  if (mutated(Mutant::kReadSkipsOwnWrite)) return read_index();
  return std::max(read_index(), last_writes_.appended_index(origin, context_.core.term()));
}

void Responder::read_locally(std::vector<PendingReads::Read> reads) {
  reads_.add(PendingReads::kLocalRound, std::move(reads), context_.state.applied(),
             context_.request_deadline());
}

DurableIndices Responder::durable_indices() const {
  const raft::CoreStatus status = context_.core.status();
  DurableIndices durable{status.durable_index, {}};
  for (const raft::PeerStatus& peer : status.peers) {
    if (peer.recently_active) durable.followers.push_back(peer.match_index);
  }
  return durable;
}

// A rejected round needs no reply, because the followers resend their requests.
void Responder::answer_index_requests(const raft::ReadOutcome& outcome) {
  const auto round = index_rounds_.extract(outcome.id);
  if (round.empty() || !outcome.confirmed) return;
  for (const auto& [follower, id] : round.mapped().requests) {
    context_.outbox.send(follower, ReadIndexReply{id, round.mapped().index, durable_indices()});
  }
}

void Responder::on_read_outcomes(std::span<const raft::ReadOutcome> outcomes) {
  for (const raft::ReadOutcome& outcome : outcomes) {
    answer_index_requests(outcome);
    if (outcome.confirmed) {
      reads_.on_confirmed(outcome.id);
    } else {
      retry_reads(reads_.take_rejected(outcome.id));
    }
  }
}

void Responder::retry_reads(std::vector<PendingReads::Read> unconfirmed) {
  for (PendingReads::Read& read : unconfirmed) {
    bool overtaken =
        last_writes_.has_later_command(read.origin) || barrier_.has_connection(read.origin);
    if (mutated(Mutant::kOvertakenReadRepeated)) overtaken = false;
    if (overtaken) {
      router_.refuse_overtaken(read.origin);
    } else {
      router_.retry({read.origin, false, std::move(read.request), context_.leader_deadline()});
    }
  }
}

void Responder::on_term_applied(Term term) {
  for (const PendingWrites::Write& write : writes_.take_older_than(term))
    refuse_replaced(write.origin);
}

void Responder::on_applied(const raft::Entry& entry, kv::Reply& result) {
  writes_.on_applied(entry.index, entry.term, [&](const PendingWrites::Write& write, bool applied) {
    if (!applied) return refuse_replaced(write.origin);
    context_.outbox.reply(write.origin, std::move(result), entry.index);
  });
  reads_.on_applied(entry.index);
}

void Responder::refuse_replaced(const Origin& write) {
  context_.outbox.refuse(
      write, kv::error_line(
                 "TRYAGAIN", {{"reason", "replaced"}},
                 "the leader was replaced before this command was replicated; it was not applied"));
}

void Responder::on_snapshot_installed(Index last) {
  for (const PendingWrites::Write& write : writes_.take_skipped(last)) {
    context_.outbox.abandon(write.origin, Outcome::kUncertain, write.index);
  }
  reads_.on_applied(last);
}

void Responder::on_stepped_down() {
  index_requests_.clear();
  writes_.seal();
  retry_reads(reads_.take_unevaluated());
}

bool Responder::reply_to_reads() {
  for (PendingReads::CompletedRead& completed : reads_.take_completed()) {
    context_.outbox.reply(completed.origin, std::move(completed.reply));
  }
  if (!reads_.has_backlog()) return false;
  // The replies in the outbox use memory until the end of this turn.
  if (context_.outbox.reply_bytes() >= context_.options.max_reply_bytes) return true;
  return reads_.process_backlog();
}

void Responder::expire(bool is_applying) {
  const Instant cutoff = context_.timeouts.cutoff(context_.now);
  for (const PendingWrites::Write& write :
       writes_.take_expired(is_applying ? Instant::min() : cutoff)) {
    Outcome outcome = Outcome::kUncertain;
    if (mutated(Mutant::kFailedButCommits)) outcome = Outcome::kNoLeader;
    context_.outbox.abandon(write.origin, outcome, write.index);
  }
  for (const PendingReads::Read& read : reads_.take_expired(cutoff)) {
    context_.outbox.refuse(read.origin,
                           "TRYAGAIN timed out waiting for this node to reach the read index");
  }
}

Instant Responder::next_deadline(bool is_applying) const {
  const Instant write = is_applying ? Instant::max() : writes_.next_deadline();
  return context_.timeouts.extended(std::min(write, reads_.next_deadline()));
}

}  // namespace kvcluster::replica
