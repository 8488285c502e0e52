// What clients ask, of this node or through a peer that forwards: to the log, to the state, or on
// to the leader.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <memory>

#include "base/mutant.hpp"
#include "kv/command_entry.hpp"
#include "kv/keyspace.hpp"
#include "kv/queue/popped.hpp"
#include "replica/replica_impl.hpp"

namespace kvcluster::replica {
namespace {

constexpr WallMillis kClockRetryMs = 10;
// A significant part of the time in which a pop must be confirmed.
constexpr Duration kLongStall = std::chrono::milliseconds(kv::kReturnAfterMs / 5);
constexpr std::size_t kStampBytes = kv::StateMachine::kEntryTimeBytes;
static_assert(kStampBytes == sizeof(WallMillis));

std::string too_large(std::size_t bytes) {
  return fmt::format("ERR a command of {} bytes: the limit is {}", bytes, kMaxRequestBytes);
}

}  // namespace

void Replica::Impl::submit(RequestBatch& batch) {
  if (batch.empty()) return;
  const auto owner = std::make_shared<Bytes>(batch.take_buffer());
  const BytesView all = *owner;
  turn.reserve(turn.size() + batch.items().size());
  for (const RequestBatch::Item& item : batch.items()) {
    const Origin origin{kNoNode, item.id, item.connection, ++asked, now + options.request_timeout};
    Slice request(owner, all.substr(item.offset, item.size));
    if (item.mode != RequestBatch::Mode::kWrite) last_read = now;
    if (roots.status().diverged) {
      finish(origin, Completion::Outcome::kRefused, {},
             "LOADING this node's state differs from the majority's; it is being repaired");
    } else if (item.size > kMaxRequestBytes && item.mode != RequestBatch::Mode::kLocalRead) {
      finish(origin, Completion::Outcome::kRefused, {}, too_large(item.size));
    } else if (item.mode == RequestBatch::Mode::kLocalRead) {
      read_locally(origin, std::move(request), item.min_index);
    } else {
      Incoming& incoming = turn.emplace_back(origin, item.mode == RequestBatch::Mode::kWrite,
                                             std::move(request), now + options.leader_wait);
      if (incoming.is_write) {
        const std::size_t room = item.offset - kStampBytes;
        incoming.payload = Slice(owner, all.substr(room, item.size + kStampBytes));
        incoming.stamp_room = owner->data() + room;
      }
    }
  }
  batch.clear();
}

void Replica::Impl::read_locally(Origin origin, Slice request, Index min_index) {
  std::vector<PendingReads::Read> one;
  one.push_back({origin, std::move(request), min_index});
  reads.add(PendingReads::kLocalRound, std::move(one), state.applied(),
            now + options.request_timeout);
}

void Replica::Impl::receive_forward(NodeId from, Forward forward) {
  const Origin origin{from, forward.id, forward.connection, ++asked, now + options.request_timeout};
  const bool leads = core.role() == raft::Role::kLeader && forward.term == core.term();
  if (!leads || roots.status().diverged) {
    finish(origin, Completion::Outcome::kNotLeader);
    return;
  }
  if (forward.request.size() > kMaxRequestBytes) {
    finish(origin, Completion::Outcome::kRefused, {}, too_large(forward.request.size()));
    return;
  }
  const auto info = kv::inspect_request(forward.request.view());
  const bool is_fence = forward.is_write && forward.request.empty();
  if (!is_fence && (!info || info->is_write != forward.is_write)) {
    finish(origin, Completion::Outcome::kRefused, {}, "ERR a forwarded command is malformed");
    return;
  }
  if (!forward.is_write) last_read = now;
  turn.push_back({origin, forward.is_write, std::move(forward.request), now + options.leader_wait});
}

// A new read round means that the leader's clients wait for this node's answer. With leases they do
// not, and every heartbeat opens one.
void Replica::Impl::notice_reads(const raft::Message& message) {
  const auto* const append = std::get_if<raft::AppendEntries>(&message.body);
  if (append == nullptr || options.raft.lease_reads) return;
  if (std::exchange(leader_read_round, append->read_round) != append->read_round) last_read = now;
}

// One turn's writes are one batch of the log, whose size is bounded; the others follow in order.
void Replica::Impl::keep_for_next_turn(std::vector<Incoming>& requests) {
  std::size_t bytes = 0;
  const auto first_kept = std::ranges::find_if(requests, [&](const Incoming& request) {
    const bool first = bytes == 0;
    if (request.is_write) bytes += request.request.size();
    return bytes > options.max_turn_bytes && !first;
  });
  std::move(first_kept, requests.end(), std::back_inserter(turn));
  requests.erase(first_kept, requests.end());
}

// Everything of this turn goes one way: to the log and the state when this node leads, else to the
// leader, else it waits for one. What waited before goes first.
void Replica::Impl::route_requests() {
  const bool leads = core.role() == raft::Role::kLeader;
  const NodeId leader = leads ? options.raft.self : core.leader();
  if (leader == kNoNode || (!leads && now < leader_declines_until)) {
    for (Incoming& request : std::exchange(turn, {})) not_appended(std::move(request));
    return;
  }
  std::vector<Forwarder::Command> waited = take_waiting(leader);
  if (leads) {
    std::vector<Incoming> requests;
    requests.reserve(waited.size());
    for (Forwarder::Command& command : waited) {
      requests.push_back(
          {command.origin, command.is_write, std::move(command.request), command.leader_deadline});
    }
    if (requests.empty()) requests.swap(turn);
    std::ranges::move(turn, std::back_inserter(requests));
    turn.clear();
    keep_for_next_turn(requests);
    serve_as_leader(std::move(requests));
    return;
  }
  for (Incoming& request : std::exchange(turn, {})) {
    if (!request.origin.local()) {
      finish(request.origin, Completion::Outcome::kNotLeader);
      continue;
    }
    waited.push_back(
        {request.origin, request.is_write, std::move(request.request), request.leader_deadline});
  }
  send_to_leader(std::move(waited), leader);
}

// What could not be committed would wait in the log, and its outcome be unknown.
std::optional<std::string> Replica::Impl::refusal() const {
  if (!disk.spent && room_is_spent()) {
    return fmt::format("OOM disk full, and node {} has no room left for deletes; reads go on",
                       core.voter_on_last_reserve().value());
  }
  if (disk.refusal || core.majority_may_have_room()) return disk.refusal;
  return "OOM disk full on a majority of the nodes; reads and deletes go on";
}

bool Replica::Impl::room_is_spent() const {
  return disk.spent || (core.voter_on_last_reserve() != kNoNode && !core.majority_may_have_room());
}

bool Replica::Impl::refuse_for_space(const Incoming& request, const std::string& error) {
  if (!request.is_write) return false;
  const BytesView write = request.request.view();
  if (!room_is_spent() && (request.is_fence() || kv::needs_no_room(write))) return false;
  // One FLUSHALL is the last resort when no checkpoint fits. More would use up the space that
  // elections need.
  if (flushed_in != core.term() && kv::flushes_all(write)) {
    if (core.may_propose()) flushed_in = core.term();
    return false;
  }
  finish(request.origin, Completion::Outcome::kRefused, {}, error);
  return true;
}

// Certainly not in any log. A leader that takes nothing for a moment keeps a peer's command, too:
// sent back, it would be overtaken by the next one, which is on its way already. Otherwise a client
// of this node may wait for the next leader; a peer decides itself.
void Replica::Impl::not_appended(Incoming request) {
  const bool leads = core.role() == raft::Role::kLeader;
  const bool another_leads = !leads && core.leader() != kNoNode;
  if ((!leads && !request.origin.local()) || (another_leads && !options.forward_to_leader)) {
    finish(request.origin, Completion::Outcome::kNotLeader);
  } else if (now >= extended(request.origin.ask_until)) {
    finish(request.origin, Completion::Outcome::kNoLeader);
  } else if (forwarder.size() >= options.max_pending_requests) {
    finish(request.origin, Completion::Outcome::kRefused, {},
           "TRYAGAIN too many commands wait for a leader");
  } else {
    forwarder.wait(
        {request.origin, request.is_write, std::move(request.request), request.leader_deadline});
  }
}

void Replica::Impl::hold_purges_after(Duration stall) {
  // A stall that begins during a hold does not renew it, or a series of them would stop expiry.
  const Instant began = now - stall;
  const bool began_in_hold = began < purges_from && began + kLongStall >= purges_from;
  if (stall >= kLongStall && !began_in_hold) purges_from = now + kLongStall;
}

Instant Replica::Impl::next_timeout() const {
  // A committed write is answered when it is applied, however late.
  const Instant write = committed.empty() ? writes.next_deadline() : Instant::max();
  const Instant leader = forwarder.next_leader_deadline();
  return std::min(core.leader() == kNoNode ? leader : extended(leader),
                  extended(std::min({write, reads.next_deadline(), forwarder.next_reply_deadline(),
                                     barrier.next_deadline()})));
}

Duration Replica::Impl::max_extension() const {
  // A request can wait for the dry run and the application of several others.
  return std::max<Duration>(std::chrono::minutes(1), 6 * options.limits.max_execution_time);
}

Instant Replica::Impl::extended(Instant deadline) const {
  return deadline >= timeouts_from ? deadline : std::min(timeouts_from, deadline + max_extension());
}

void Replica::Impl::finish_overdue() {
  const Instant due = now >= timeouts_from ? now : now - max_extension();
  for (const Forwarder::Command& command :
       forwarder.gave_up(core.leader() == kNoNode ? now : due)) {
    finish(command.origin, Completion::Outcome::kNoLeader);
  }
  // What is committed is answered as soon as it is applied.
  const Instant patience = committed.empty() ? due : Instant::min();
  for (const PendingWrites::Write& write : writes.expired(patience)) {
    if (mutated(Mutant::kFailedButCommits)) {
      finish(write.origin, Completion::Outcome::kNoLeader);
      continue;
    }
    finish(write.origin, Completion::Outcome::kUncertain, write.index);
  }
  for (const PendingReads::Read& read : reads.expired(due)) {
    finish(read.origin, Completion::Outcome::kRefused, {},
           "TRYAGAIN this node did not reach the state that the read needs in time");
  }
  for (const Forwarder::Command& command : forwarder.expired(due)) {
    if (command.is_write) {
      executed.add(command.origin);
      finish(command.origin, Completion::Outcome::kUncertain);
    } else {
      finish(command.origin, Completion::Outcome::kNoLeader);
    }
  }
  while (barrier.next_deadline() <= due) {
    finish(barrier.pop().origin, Completion::Outcome::kRefused, {},
           "TRYAGAIN the leader could not commit earlier writes in time; this command was not "
           "applied");
  }
}

bool Replica::Impl::may_propose_clock() const {
  return core.ready() && !clock_entry && !room_is_spent();
}

WallMillis Replica::Impl::cluster_now() {
  clock.catch_up(now, state.cluster_time());
  return clock.time(now);
}

Instant Replica::Impl::next_clock_deadline() {
  if (!may_propose_clock() || !barrier.empty()) return Instant::max();
  const WallMillis time = cluster_now();
  const auto due = state.expiry_deadline(time);
  if (!due) return Instant::max();
  const Instant ready = std::max({purge_pace.rest_ends(), purge_pace.next_fetch(), purges_from});
  if (ready > now) return ready;
  // What is due already was not accepted in this turn: not tried again at once.
  const WallMillis wait_ms = *due > time ? *due - time : kClockRetryMs;
  const auto capped = static_cast<std::int64_t>(std::min<WallMillis>(wait_ms, 60'000));
  return now + std::chrono::milliseconds(capped);
}

// Nothing expires by a local clock: the leader moves the time inside the log when something is due.
void Replica::Impl::propose_clock_if_due() {
  if (!may_propose_clock() || now < purges_from) return;
  const WallMillis time = cluster_now();
  const auto due = state.expiry_deadline(time);
  purge_pace.look(time, due, state.keyspace().changed_bytes());
  purge_pace.clock_is_idle(now);
  const bool rests = purge_pace.rest_ends() > now;
  Bytes payload;
  if (wall_ahead) {
    kv::StateMachine::encode_wall_ahead_entry(time, *wall_ahead, payload);
  } else if (due && *due <= time && !purge_waits_for_disk() && !rests) {
    kv::StateMachine::encode_clock_entry(time, payload);
  } else {
    return;
  }
  const raft::Proposed proposed =
      propose({{raft::EntryKind::kCommand, Slice::of(std::move(payload))}});
  if (!proposed.accepted) return;
  clock_entry = proposed.first;
  purge_pace.clock_proposed(now);
  wall_ahead.reset();
}

void Replica::Impl::reply(const Origin& origin, kv::Reply result, Index index) {
  if (origin.local()) {
    reply_bytes += memory_of(result);
    out.completions.emplace_back(origin.id, Completion::Outcome::kReplied, index,
                                 std::move(result));
    return;
  }
  Bytes encoded;
  kv::encode(result, encoded);
  if (encoded.size() > kMaxForwardedReplyBytes) {
    // No frame holds it. A write was applied, but what it answers cannot be told.
    const bool is_write = index != Index{};
    return is_write ? finish(origin, Completion::Outcome::kUncertain, index)
                    : finish(origin, Completion::Outcome::kRefused, {},
                             fmt::format("TOOLARGE a reply through a follower of {} bytes: the "
                                         "limit is {}, but not for what the leader answers itself",
                                         encoded.size(), kMaxForwardedReplyBytes));
  }
  send(origin.node,
       ForwardReply{origin.id, ForwardOutcome::kReplied, index, Slice::of(std::move(encoded))});
}

void Replica::Impl::finish(const Origin& origin, Completion::Outcome outcome, Index index,
                           std::string error) {
  kv::Reply refusal = error.empty() ? kv::Reply::nil() : kv::Reply::error(std::move(error));
  if (origin.local()) {
    out.completions.push_back({origin.id, outcome, index, std::move(refusal)});
    return;
  }
  ForwardReply answer{origin.id, ForwardOutcome::kNotLeader, index, {}};
  if (outcome == Completion::Outcome::kUncertain) answer.outcome = ForwardOutcome::kUncertain;
  if (outcome == Completion::Outcome::kRefused) {
    answer.outcome = ForwardOutcome::kRefused;
    Bytes encoded;
    kv::encode(refusal, encoded);
    answer.reply = Slice::of(std::move(encoded));
  }
  send(origin.node, std::move(answer));
}

}  // namespace kvcluster::replica
