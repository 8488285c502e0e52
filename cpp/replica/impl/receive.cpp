// Passes each peer message to the component that handles it.
#include <chrono>
#include <utility>
#include <variant>

#include "replica/apply/apply_entry.hpp"
#include "replica/impl/replica_impl.hpp"

namespace kvcluster::replica {

Status Replica::Impl::on_raft_message(NodeId from, raft::Message message) {
  if (message.from != from || message.to != options.raft.self) return {};
  if (const char* error = core.validation_error(message))
    return fail(ErrorCode::kCorruption, error);
  if (!has_valid_commands(message)) {
    return fail(ErrorCode::kCorruption, "malformed command entry");
  }
  if (const auto* request = std::get_if<raft::RequestVote>(&message.body)) {
    outbox.send(from, timekeeper.report(request->last_log.term));
    own_absence.on_vote_request(from);
  }
  if (const auto* entries = std::get_if<raft::AppendEntries>(&message.body)) {
    lag.on_leader_commit(now, entries->commit_index, state.applied());
  }
  const bool is_vote_request = std::holds_alternative<raft::RequestVote>(message.body);
  const bool is_leading = std::holds_alternative<raft::AppendEntries>(message.body) ||
                          std::holds_alternative<raft::InstallSnapshot>(message.body);
  step(raft::Receive{std::move(message)});
  // A node that can send but not receive keeps asking for votes.
  if (!is_vote_request) on_heard(from, is_leading ? Heard::kLeading : Heard::kRunning);
  return {};
}

void Replica::Impl::on_forward(NodeId from, Forward forward, std::uint64_t connection,
                               bool awaits_commit) {
  Origin origin = next_origin(from, forward.id, connection);
  origin.awaits_commit = awaits_commit;
  if (!context.is_leader() || forward.term != core.term() || hash_check.status().diverged ||
      !absences.accepts_writes_from(from)) {
    return outbox.report_outcome(origin, Outcome::kNotLeader);
  }
  const std::size_t bytes = forward.request.size();
  if (bytes > kMaxRequestBytes) return outbox.refuse(origin, too_large(bytes));
  QueuedWrite request{origin, std::move(forward.request), context.leader_deadline()};
  const auto info = kv::inspect_request(request.encoded.view());
  if (!request.is_fence() && (!info || !info->is_write)) {
    return outbox.refuse(origin, "ERR malformed forwarded command");
  }
  unrouted.add(std::move(request));
}

void Replica::Impl::on_state_hash_report(NodeId from, const ChecksumReport& report) {
  if (context.is_leader()) {
    for (Outgoing& verdict : hash_check.on_follower_report(from, report, core.configuration())) {
      outbox.send(verdict.to, std::move(verdict.message));
    }
  } else if (from == core.leader()) {
    auto response = hash_check.on_leader_report(from, report, state);
    if (response) outbox.send(from, std::move(response->message));
  }
}

Status Replica::receive(Instant now, NodeId from, PeerMessage message) {
  Impl& self = impl_->at(now);
  if (auto* raft_message = std::get_if<raft::Message>(&message)) {
    return self.on_raft_message(from, std::move(*raft_message));
  }
  const Heard heard = std::holds_alternative<Busy>(message)            ? Heard::kBusy
                      : std::holds_alternative<ContactReport>(message) ? Heard::kLeading
                                                                       : Heard::kRunning;
  if (!std::holds_alternative<PresenceRequest>(message) && !is_probing(message))
    self.on_heard(from, heard);
  if (auto* forward = std::get_if<Forward>(&message)) {
    self.on_forward(from, std::move(*forward), /*connection=*/0);
  } else if (const auto* write = std::get_if<ConnectionForward>(&message)) {
    self.on_forward(from, {write->id, write->request, write->term}, write->connection);
  } else if (const auto* awaited = std::get_if<AwaitedForward>(&message)) {
    self.on_forward(from, {awaited->id, awaited->request, awaited->term}, awaited->connection,
                    /*awaits_commit=*/true);
  } else if (const auto* reply = std::get_if<ForwardReply>(&message)) {
    self.forwarded.on_reply(from, *reply);
  } else if (const auto* execution = std::get_if<ExecutionReport>(&message)) {
    self.sent.set_execution_time(from, *execution);
  } else if (const auto* request = std::get_if<ReadIndexRequest>(&message)) {
    if (const auto announce = self.read_index.on_request(from, *request)) self.step(*announce);
  } else if (const auto* read_index = std::get_if<ReadIndexReply>(&message)) {
    self.read_index.on_reply(*read_index);
  } else if (const auto* report = std::get_if<ChecksumReport>(&message)) {
    self.on_state_hash_report(from, *report);
  } else if (const auto* verdict = std::get_if<ChecksumVerdict>(&message)) {
    if (from == self.core.leader()) self.hash_check.on_verdict(*verdict);
  } else if (const auto* clocks = std::get_if<ClockReport>(&message)) {
    self.timekeeper.on_report(from, *clocks);
    if (clocks->is_receiving && from != self.core.leader()) self.step(raft::PeerAlive{from});
  } else if (const auto* contact = std::get_if<ContactReport>(&message)) {
    self.own_absence.on_report(from, *contact);
    self.update_has_leader();
  } else if (const auto* ack = std::get_if<ContactAck>(&message)) {
    self.absences.on_ack(from, *ack);
  } else if (const auto* probe = std::get_if<DelayProbe>(&message)) {
    self.probes.on_probe(from, *probe);
  } else if (const auto* answer = std::get_if<DelayReply>(&message)) {
    self.probes.on_reply(from, *answer);
  } else if (const auto* used = std::get_if<TimeUsed>(&message)) {
    self.timekeeper.on_time_used(*used);
  } else if (const auto* usage = std::get_if<UsageReport>(&message)) {
    self.state.keyspace().usage().add_report(usage->hashes.view());
  } else if (const auto* busy = std::get_if<Busy>(&message)) {
    const Duration elapsed = std::chrono::milliseconds(busy->elapsed_ms);
    self.step(raft::PeerBusy{from, elapsed});
    self.probes.on_busy(from, elapsed);
    self.timeouts.restart(now);
  }
  return {};  // the other messages are not for the replica
}

}  // namespace kvcluster::replica
