#include "replica/context/outbox.hpp"

#include <algorithm>
#include <iterator>

#include "kv/machine/omitted_reply.hpp"

namespace kvcluster::replica {

void Outbox::add(raft::Effects& effects) {
  if (auto& batch = effects.persist) {
    if (!batch->messages.empty()) {
      held_.emplace_back(batch->sequence, std::exchange(batch->messages, {}));
    }
    out_.persist.push_back(std::move(*batch));
  }
  send_all(effects.messages_now);
  std::ranges::move(effects.snapshot_reads, std::back_inserter(out_.snapshot_reads));
  if (effects.snapshot_store) out_.snapshot_store = std::move(effects.snapshot_store);
  if (effects.log_compacted) out_.log_compacted = effects.log_compacted;
  std::ranges::move(effects.trace, std::back_inserter(out_.trace));
  out_.role_changed |= effects.role_changed;
}

void Outbox::on_persisted(std::uint64_t sequence) {
  auto batch = held_.begin();
  for (; batch != held_.end() && batch->first <= sequence; ++batch) send_all(batch->second);
  held_.erase(held_.begin(), batch);
}

void Outbox::send_all(std::vector<raft::Message>& messages) {
  for (raft::Message& message : messages) out_.messages.push_back({message.to, std::move(message)});
}

void Outbox::complete(const Origin& local, Outcome outcome, Index index, kv::Reply&& reply,
                      std::size_t reply_bytes) {
  out_.completions.emplace_back(local.id, outcome, index, std::move(reply), local.execution_time,
                                state_.applied());
  reply_bytes_ += reply_bytes;
  if (local.is_sequenced) on_write_completed_(local, outcome, index, reply_bytes);
}

void Outbox::reply(const Origin& origin, kv::Reply result, Index index) {
  if (origin.awaits_commit) awaiting_commit_.insert(origin.node);
  if (state_.is_fenced(index)) return refuse(origin, std::move(result));
  if (!origin.is_local() && kv::is_omitted(result)) return;  // like a large reply, see below
  const std::size_t bytes = memory_of(result);
  if (origin.is_local()) {
    complete(origin, Outcome::kReplied, index, std::move(result), bytes);
  } else if (bytes <= kMaxForwardedReplyBytes && !kv::Users::is_changed_error(result)) {
    // The follower computes a large reply itself when it applies the entry. The same holds for the
    // error that the ACL user has changed, because the follower must apply that change before
    // the client repeats the request.
    report_execution(origin);
    Bytes encoded;
    kv::encode(result, encoded, state_.level());
    send(origin.node,
         ForwardReply{origin.id, ForwardOutcome::kReplied, index, Slice::of(std::move(encoded))});
  }
}

void Outbox::refuse(const Origin& origin, kv::Reply error) {
  if (origin.is_local()) return complete(origin, Outcome::kRefused, {}, std::move(error));
  Bytes encoded;
  kv::encode(error, encoded, state_.level());
  send(origin.node,
       ForwardReply{origin.id, ForwardOutcome::kRefused, {}, Slice::of(std::move(encoded))});
}

void Outbox::report_outcome(const Origin& origin, Outcome outcome, Index index) {
  if (origin.is_local()) {
    complete(origin, outcome, index, kv::Reply::nil());
  } else if (outcome == Outcome::kUncertain) {
    send(origin.node, ForwardReply{origin.id, ForwardOutcome::kUncertain, index, {}});
  } else {
    send(origin.node, ForwardReply{origin.id, ForwardOutcome::kNotLeader, index, {}});
  }
}

void Outbox::report_execution(const Origin& origin) {
  if (!origin.is_local() && origin.execution_time > Duration::zero())
    send(origin.node, ExecutionReport{origin.id, origin.execution_time});
}

Output Outbox::take() {
  reply_bytes_ = 0;
  return std::exchange(out_, {});
}

}  // namespace kvcluster::replica
