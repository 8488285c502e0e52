// What becomes of the commands that this node passes on to the leader: see forwarder.hpp.
#include <algorithm>
#include <chrono>
#include <utility>

#include "base/mutant.hpp"
#include "kv/command_entry.hpp"
#include "replica/replica_impl.hpp"

namespace kvcluster::replica {
namespace {

// How long a leader that took no command is left alone, unless another one is heard of.
constexpr Duration kDeclinedRetry = std::chrono::milliseconds(20);

}  // namespace

// The commands of a connection keep their order though some are sent again: it sends nothing while
// it is unsettled, and what it asks meanwhile waits. Gives these connections.
Forwarder::Connections Replica::Impl::hold_back(NodeId leader) {
  if (former_leader_deadline == Instant::max() && !forwarder.anyone_in_doubt() &&
      !forwarder.anyone_waits()) {
    return {};
  }
  Forwarder::Connections kept = forwarder.unsettled({leader, core.term()});
  if (kept.empty()) return kept;
  for (Incoming& request : std::exchange(turn, {})) {
    if (request.origin.local() && kept.contains(request.origin.connection)) {
      not_appended(std::move(request));
    } else {
      turn.push_back(std::move(request));
    }
  }
  return kept;
}

// What waits for a leader, in order, but for the connections that are held back. All that is sent
// again comes by here.
std::vector<Forwarder::Command> Replica::Impl::take_waiting(NodeId leader) {
  std::vector<Forwarder::Command> waited = forwarder.take_waiting(hold_back(leader));
  std::erase_if(waited, [this](const Forwarder::Command& command) {
    const bool lets_reads_by =
        mutated(Mutant::kReturnedCommandOvertaken) || mutated(Mutant::kOvertakenReadRepeated);
    const bool overtaken =
        executed.overtook(command.origin) && (command.is_write || !lets_reads_by);
    if (overtaken) refuse_overtaken(command.origin);
    return overtaken;
  });
  return waited;
}

void Replica::Impl::send_to_leader(std::vector<Forwarder::Command> commands, NodeId leader) {
  if (commands.empty()) return;
  for (Forwarder::Command& command : commands) {
    if (!options.forward_to_leader) {
      finish(command.origin, Completion::Outcome::kNotLeader);
      continue;
    }
    if (command.is_write) last_writes.add(command.origin);
    command.is_named = command.is_write;
    send(leader,
         forwarder.send({leader, core.term()}, std::move(command), now + options.request_timeout));
  }
}

void Replica::Impl::receive_forward_reply(NodeId from, const ForwardReply& reply_message) {
  const bool is_uncertain = reply_message.outcome == ForwardOutcome::kUncertain;
  if (is_uncertain && forwarder.doubt(from, reply_message.id)) return;
  auto command = forwarder.answered(from, reply_message.id);
  if (!command) return;  // it was found in the log, or its time was over
  if (is_uncertain || reply_message.outcome == ForwardOutcome::kReplied) {
    if (command->is_write || !mutated(Mutant::kReturnedCommandOvertaken)) {
      executed.add(command->origin);
    }
  }
  switch (reply_message.outcome) {
    case ForwardOutcome::kReplied: {
      auto result = kv::decode_reply(reply_message.reply.view());
      if (result) {
        reply(command->origin, std::move(*result), reply_message.index);
      } else {
        finish(command->origin, Completion::Outcome::kUncertain, reply_message.index);
      }
      return;
    }
    case ForwardOutcome::kUncertain:
      finish(command->origin, Completion::Outcome::kUncertain, reply_message.index);
      return;
    case ForwardOutcome::kRefused: {
      auto error = kv::decode_reply(reply_message.reply.view());
      out.completions.push_back(
          {command->origin.id,
           Completion::Outcome::kRefused,
           {},
           error ? std::move(*error) : kv::Reply::error("ERR a reply was malformed")});
      return;
    }
    case ForwardOutcome::kNotLeader:
      declined(from, std::move(*command));
      return;
  }
}

// A leader that hands over, is over its bound, has stepped down and this node has not heard yet, or
// cannot be sent to: asking again at once would only send the command back and forth.
void Replica::Impl::declined(NodeId by, Forwarder::Command command) {
  if (by == core.leader()) leader_declines_until = now + kDeclinedRetry;
  not_appended(
      {command.origin, command.is_write, std::move(command.request), command.leader_deadline});
}

void Replica::Impl::look_for_forwarded(const raft::Entry& entry, kv::Reply& result) {
  if (entry.kind != raft::EntryKind::kCommand) return;
  const kv::CommandEntry logged = kv::decode_command_entry(entry.payload.view()).value();
  if (logged.sender != options.raft.self) return;
  never_applied(forwarder.passed_over(entry.term, logged.forward_id));
  if (const auto command = forwarder.applied(entry.term, logged.forward_id)) {
    executed.add(command->origin);
    reply(command->origin, std::move(result), entry.index);
  }
}

// The log has gone past the place where the named writes among these would stand.
void Replica::Impl::never_applied(std::vector<Forwarder::Command> commands) {
  for (Forwarder::Command& command : commands) {
    if (command.is_named) {
      ask_again(std::move(command));
    } else {
      without_answer({std::move(command)});
    }
  }
}

// Where only the link was lost no later term comes, and perhaps no other write of this node.
void Replica::Impl::send_fence_if_due() {
  const NodeId leader = core.leader();
  if (!forwarder.anyone_in_doubt() || now < next_fence || leader == kNoNode) return;
  next_fence = now + options.raft.heartbeat_interval;
  if (auto fence = forwarder.fence({leader, core.term()})) send(leader, *std::move(fence));
}

// Whoever they were sent to may have appended them, and no answer will come.
void Replica::Impl::without_answer(std::vector<Forwarder::Command> commands) {
  for (Forwarder::Command& command : commands) {
    if (command.is_write && !mutated(Mutant::kBlindRetry)) {
      executed.add(command.origin);
      finish(command.origin, Completion::Outcome::kUncertain);
    } else if (!command.is_write && last_writes.overtook(command.origin) &&
               !mutated(Mutant::kOvertakenReadRepeated)) {
      refuse_overtaken(command.origin);
    } else {
      ask_again(std::move(command));  // a read changes nothing
    }
  }
}

void Replica::Impl::ask_again(Forwarder::Command command) {
  // One that takes a leader so long that another is elected would end them all.
  if (now >= extended(command.origin.ask_until))
    return finish(command.origin, Completion::Outcome::kNoLeader);
  forwarder.wait(std::move(command));
}

// Asked again, it would come after what its connection asked later.
void Replica::Impl::refuse_overtaken(const Origin& command) {
  finish(command, Completion::Outcome::kRefused, {},
         "TRYAGAIN no leader answered this command, and a later one of this connection may have "
         "been executed already");
}

void Replica::Impl::give_up_former_leader() {
  if (now < former_leader_deadline) return;
  former_leader_deadline = Instant::max();
  const bool leads = core.role() == raft::Role::kLeader;
  without_answer(
      forwarder.sent_elsewhere({leads ? options.raft.self : core.leader(), core.term()}));
}

}  // namespace kvcluster::replica
