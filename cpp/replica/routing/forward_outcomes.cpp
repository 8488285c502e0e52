#include "replica/routing/forward_outcomes.hpp"

#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "kv/codec/command_entry.hpp"

namespace kvcluster::replica {
namespace {

// Requires: `entry` is a command entry.
kv::CommandEntry logged_command(const raft::Entry& entry) {
  const auto command = kv::decode_command_entry(entry.payload.view());
  KV_CHECK(command, "a command entry must be validated before it is appended");
  return *command;
}

}  // namespace

// A reply that an outage has delayed may grant a lock that has expired. This node then answers from
// its own log, which shows the TTLs (see Applier).
bool ForwardOutcomes::may_be_outdated(Instant delayed_since) const {
  return context_.now - delayed_since > kMaxReplyDelay &&
         context_.service.may_be_overdue(delayed_since, context_.now);
}

void ForwardOutcomes::on_reply(NodeId from, const ForwardReply& reply) {
  const QueuedWrite* const write = sent_.find_sent_to(from, reply.id);
  if (reply.outcome != ForwardOutcome::kReplied || write == nullptr || !write->is_tagged)
    return use_reply(from, reply);
  const Instant sent_at = write->origin.sent_at;
  if (may_be_outdated(sent_at)) return;
  bool must_hold = context_.options.has_tracking_clients();
  if (mutated(Mutant::kReplyBeforeApply)) must_hold = false;
  if (!must_hold || context_.core.is_receiving_snapshot()) return use_reply(from, reply);
  const Instant since =
      context_.service.may_be_overdue(sent_at, context_.now) ? sent_at : context_.now;
  const Instant timeout = context_.timeouts.extended(sent_at + context_.options.request_timeout);
  held_replies_.add({from, reply, since, std::min(since + HeldReplies::kMaxHold, timeout)});
}

void ForwardOutcomes::release_replies(Instant due_by) {
  for (const HeldReplies::Held& held : held_replies_.take_due(due_by)) {
    if (!may_be_outdated(held.since)) use_reply(held.from, held.reply);
  }
}

void ForwardOutcomes::on_snapshot_installed() {
  release_replies(Instant::max());
  give_up(sent_.on_snapshot_installed());
}

void ForwardOutcomes::use_reply(NodeId from, const ForwardReply& reply) {
  if (reply.outcome == ForwardOutcome::kUncertain && sent_.mark_in_doubt(from, reply.id)) return;
  auto write = sent_.take_replied(from, reply.id);
  if (!write) return;  // already completed from the log, or timed out
  if (reply.outcome == ForwardOutcome::kNotLeader)
    return retries_.on_declined(from, *std::move(write));
  const Origin& origin = write->origin;
  auto result = kv::decode_reply(reply.reply.view());
  if (reply.outcome == ForwardOutcome::kRefused) {
    if (!result) return context_.outbox.refuse(origin, "ERR malformed reply from the leader");
    return context_.outbox.refuse(origin, *std::move(result));
  }
  if (reply.outcome == ForwardOutcome::kReplied && result) {
    context_.outbox.reply(origin, *std::move(result), reply.index);
  } else {
    context_.outbox.report_outcome(origin, Outcome::kUncertain, reply.index);
  }
  executed_.add(origin);
}

void ForwardOutcomes::on_not_sent(NodeId to, std::uint64_t forward_id) {
  if (auto write = sent_.take_replied(to, forward_id)) retries_.on_declined(to, *std::move(write));
}

std::optional<std::uint64_t> ForwardOutcomes::forward_id_of(const raft::Entry& entry) const {
  if (sent_.empty() || entry.kind != raft::EntryKind::kCommand) return std::nullopt;
  const kv::CommandEntry logged = logged_command(entry);
  if (logged.sender != context_.options.raft.self) return std::nullopt;
  return logged.forward_id;
}

Origin* ForwardOutcomes::writer_of(const raft::Entry& entry) {
  const auto id = forward_id_of(entry);
  return id ? sent_.find(entry.term, *id) : nullptr;
}

void ForwardOutcomes::on_applied(const raft::Entry& entry, kv::Reply& result) {
  const auto id = forward_id_of(entry);
  if (!id) return;
  if (sent_.has_in_doubt() && logged_command(entry).request.empty())  // a fence
    on_skipped(sent_.take_skipped(entry.term, *id));
  if (const auto write = sent_.take_applied(entry.term, *id)) {
    held_replies_.remove(*id);
    executed_.add(write->origin);
    context_.outbox.reply(write->origin, std::move(result), entry.index);
  }
}

// These writes can no longer be applied, because a later entry has been. A tagged write is resent,
// since this node would have recognized it in the log. An untagged write may have been applied
// unnoticed.
void ForwardOutcomes::on_skipped(std::vector<QueuedWrite> writes) {
  for (QueuedWrite& write : writes) {
    if (write.is_tagged) {
      write.is_late |= write.leader_deadline <= context_.now;
      retries_.requeue(std::move(write));
    } else {
      give_up({std::move(write)});
    }
  }
}

// These writes will never get a reply, but the leader may have appended them.
void ForwardOutcomes::give_up(std::vector<QueuedWrite> writes) {
  for (QueuedWrite& write : writes) {
    if (mutated(Mutant::kBlindRetry)) {
      retries_.requeue(std::move(write));
      continue;
    }
    executed_.add(write.origin);
    context_.outbox.report_outcome(write.origin, Outcome::kUncertain);
  }
}

void ForwardOutcomes::expire() {
  release_replies(context_.now);
  give_up(sent_.take_expired(context_.timeouts.cutoff(context_.now)));
  executed_.prune(context_.now);
}

Instant ForwardOutcomes::next_deadline() const {
  return std::min(context_.timeouts.extended(sent_.next_deadline()), held_replies_.next_deadline());
}

}  // namespace kvcluster::replica
