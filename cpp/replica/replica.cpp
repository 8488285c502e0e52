#include "replica/replica.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/check.hpp"
#include "base/random.hpp"
#include "kv/command_entry.hpp"
#include "replica/replica_impl.hpp"

namespace kvcluster::replica {
namespace {

// Where the ids of forwarded commands begin: by seed and time of this start, far from those of the
// starts before, and with room to count up.
std::uint64_t first_forward_id(std::uint64_t seed, Instant start) {
  Random random(seed ^ static_cast<std::uint64_t>(start.time_since_epoch().count()));
  return random.next() >> 1U;
}

}  // namespace

Replica::Impl::Impl(const Options& given, raft::Restored restored, kv::StateMachine& machine,
                    std::uint64_t seed, Instant start)
    : options(given),
      core(given.raft, std::move(restored), seed, start),
      state(machine),
      reads(
          [this](BytesView request) {
            const std::uint64_t before = state.work();
            kv::Reply reply = state.read(request, clock.time(now), options.limits);
            return PendingReads::Evaluated{std::move(reply), state.work() - before};
          },
          given.max_reply_bytes,
          [this](std::span<const BytesView> requests) { state.expect_reads(requests); }),
      forwarder(first_forward_id(seed, start)),
      roots(given.raft.self),
      clock(given.raft.election_timeout_max + 2 * kClockInterval),
      now(start),
      applied_told(machine.applied()),
      last_writes(given.request_timeout + given.leader_wait),
      executed(given.request_timeout + given.leader_wait) {}

Replica::Replica(const Options& options, raft::Restored restored, kv::StateMachine& state,
                 std::uint64_t seed, Instant now) {
  KV_CHECK(restored.applied == state.applied(), "the state machine stands at the checkpoint");
  std::optional<std::int64_t> wall_ahead;
  for (const raft::Entry& entry : restored.entries) {
    if (entry.kind != raft::EntryKind::kCommand) continue;
    if (const auto told = kv::StateMachine::wall_ahead_in(entry.payload.view())) wall_ahead = told;
  }
  impl_ = std::make_unique<Impl>(options, std::move(restored), state, seed, now);
  impl_->logged_wall_ahead = wall_ahead;
}

Replica::~Replica() = default;

namespace {

// Once in the log, a command is trusted by every node that applies it.
bool has_readable_commands(const raft::Message& message) {
  const auto* const append = std::get_if<raft::AppendEntries>(&message.body);
  if (append == nullptr) return true;
  return std::ranges::all_of(append->entries, [](const raft::Entry& entry) {
    return entry.kind != raft::EntryKind::kCommand || kv::is_command_entry(entry.payload.view());
  });
}

}  // namespace

Status Replica::receive(Instant now, NodeId from, PeerMessage message) {
  Impl& self = *impl_;
  self.now = now;
  if (auto* raft_message = std::get_if<raft::Message>(&message)) {
    // A connection speaks for one node, and to this one.
    if (raft_message->from != from || raft_message->to != self.options.raft.self) return {};
    const char* why = self.core.contradiction(*raft_message);
    if (why == nullptr && !has_readable_commands(*raft_message))
      why = "it sent a malformed command";
    if (why != nullptr) return fail(ErrorCode::kCorruption, why);
    if (std::holds_alternative<raft::RequestVote>(raft_message->body)) {
      self.send(from, self.clock_report(/*for_next_term=*/true));
    }
    self.notice_reads(*raft_message);
    self.step(raft::Receive{std::move(*raft_message)});
  } else if (auto* forward = std::get_if<Forward>(&message)) {
    self.receive_forward(from, std::move(*forward));
  } else if (const auto* reply = std::get_if<ForwardReply>(&message)) {
    self.receive_forward_reply(from, *reply);
  } else if (const auto* report = std::get_if<RootReport>(&message)) {
    if (self.core.role() == raft::Role::kLeader) {
      for (Outgoing& verdict : self.roots.answered(from, *report, self.core.configuration())) {
        self.out.messages.push_back(std::move(verdict));
      }
    } else if (from == self.core.leader()) {
      self.hash_pace.begin_round(self.now);
      if (auto answer = self.roots.asked(from, *report, self.state)) {
        self.out.messages.push_back(std::move(*answer));
      }
    }
  } else if (const auto* verdict = std::get_if<RootVerdict>(&message)) {
    if (from == self.core.leader()) self.roots.judged(*verdict);
  } else if (const auto* clocks = std::get_if<ClockReport>(&message)) {
    if (from == self.core.leader()) {
      self.clock.follow(now, *clocks);
      self.send(from, self.clock_report());
    } else {
      if (self.core.configuration().is_voter(from)) self.clock.heard(now, from, *clocks);
      if (clocks->is_receiving) self.step(raft::PeerAlive{from});
    }
  } else if (const auto* busy = std::get_if<Busy>(&message)) {
    const Duration elapsed = std::chrono::milliseconds(busy->elapsed_ms);
    self.step(raft::PeerBusy{from, elapsed});
    self.restart_timeouts();
    self.hold_purges_after(elapsed);
  }
  // A GenesisOffer is for the empty; this replica was born already.
  return {};
}

void Replica::forward_not_sent(Instant now, NodeId to, std::uint64_t id) {
  Impl& self = *impl_;
  self.now = now;
  if (auto command = self.forwarder.answered(to, id)) self.declined(to, std::move(*command));
}

void Replica::submit(Instant now, RequestBatch& batch) {
  impl_->now = now;
  impl_->submit(batch);
}

void Replica::connection_closed(std::uint64_t connection) {
  impl_->last_writes.connection_closed(connection);
}

void Replica::persisted(Instant now, std::uint64_t sequence) {
  Impl& self = *impl_;
  self.now = now;
  auto at = self.held.begin();
  for (; at != self.held.end() && at->first <= sequence; ++at) {
    for (raft::Message& message : at->second) {
      const NodeId to = message.to;
      self.send(to, std::move(message));
    }
  }
  self.held.erase(self.held.begin(), at);
  self.step(raft::Persisted{sequence});
}

void Replica::peer_connected(Instant now, const Hello& hello) {
  impl_->now = now;
  impl_->step(raft::PeerConnected{hello.from, hello.priority, hello.log_lost, hello.run,
                                  hello.log_end, hello.term});
  if (impl_->core.ready()) impl_->send(hello.from, impl_->clock_report());
}

void Replica::peer_alive(Instant now, NodeId peer) {
  impl_->now = now;
  impl_->step(raft::PeerAlive{peer});
  if (peer != impl_->core.leader()) return;
  ClockReport report = impl_->clock_report();
  report.is_receiving = true;
  impl_->send(peer, report);
}

std::vector<NodeId> Replica::peers_awaiting_heartbeats() const {
  const raft::Core& core = impl_->core;
  std::vector<NodeId> peers;
  for (const raft::Member& member : core.configuration().members) {
    const bool waits = core.role() == raft::Role::kLeader || member.id == core.leader();
    if (waits && member.id != impl_->options.raft.self) peers.push_back(member.id);
  }
  return peers;
}

void Replica::resumed(Instant now, Duration stall) {
  impl_->now = now;
  impl_->step(raft::Resumed{stall});
  if (impl_->core.leader() != kNoNode) impl_->restart_timeouts();
  impl_->hold_purges_after(stall);
}

void Replica::set_limits(const kv::Limits& limits) { impl_->options.limits = limits; }

void Replica::peer_lost(Instant now, NodeId peer) {
  impl_->now = now;
  impl_->without_answer(impl_->forwarder.lost(peer));
  impl_->step(raft::PeerLost{peer});
}

void Replica::checkpointed(Instant now, Index through) {
  impl_->now = now;
  // What was applied since the last turn it does not know yet, and a checkpoint may have it.
  impl_->tell_applied();
  impl_->step(raft::Compact{through});
}

void Replica::snapshot_chunk(Instant now, raft::SnapshotChunk chunk) {
  impl_->now = now;
  impl_->step(std::move(chunk));
}

void Replica::snapshot_unavailable(Instant now, NodeId to) {
  impl_->now = now;
  impl_->step(raft::SnapshotUnavailable{to});
}

void Replica::snapshot_stored(Instant now, const raft::SnapshotStored& stored) {
  Impl& self = *impl_;
  self.now = now;
  if (stored.installed) {
    KV_CHECK(self.state.applied() == stored.last.index, "the state is restored before it is told");
    self.applied_told = stored.last.index;
    for (const PendingWrites::Write& write : self.writes.skipped(stored.last.index)) {
      self.finish(write.origin, Completion::Outcome::kUncertain, write.index);
    }
    self.without_answer(self.forwarder.entries_skipped());
    self.reads.applied(stored.last.index);
  }
  self.step(stored);
}

void Replica::transfer_leadership(Instant now, NodeId to) {
  impl_->now = now;
  impl_->step(raft::TransferLeadership{to});
}

void Replica::set_disk_room(DiskRoom room) {
  impl_->disk = std::move(room);
  const DiskRoom& disk = impl_->disk;
  impl_->step(raft::StorageFull{
      .full = disk.refusal.has_value(), .scarce = disk.scarce, .last_reserve = disk.last_reserve});
}

void Replica::claim(Instant now, const Hello& hello) {
  Impl& self = *impl_;
  self.now = now;
  if (!self.core.ready()) return;
  raft::Configuration next = self.core.configuration();
  const auto member = std::ranges::find(next.members, hello.from, &raft::Member::id);
  if (member == next.members.end() || member->incarnation == hello.incarnation) return;
  member->incarnation = hello.incarnation;
  self.configure(next);
}

Result<raft::Configuration> Replica::change_members(Instant now, const raft::MemberChange& change,
                                                    bool dry_run) {
  Impl& self = *impl_;
  self.now = now;
  auto next = self.core.plan_change(change);
  if (next && !dry_run && !self.configure(*next)) {
    return fail(ErrorCode::kUnavailable, "the log takes nothing at the moment: ask again");
  }
  return next;
}

namespace {

FeatureLevel level_of(const kv::StateMachine& state) {
  if (const auto changed = raft::decode_configuration(state.configuration_payload())) {
    return changed->level;
  }
  const auto genesis = decode_genesis(state.genesis_payload());
  return genesis ? genesis->configuration.level : kFirstLevel;
}

}  // namespace

FeatureLevel Replica::feature_level() const { return level_of(impl_->state); }

bool Replica::Impl::configure(const raft::Configuration& next) {
  Bytes payload;
  raft::encode(next, payload);
  return propose({{raft::EntryKind::kConfiguration, Slice::of(std::move(payload))}}).accepted;
}

Output Replica::end_turn(Instant now, WallMillis wall) {
  Impl& self = *impl_;
  self.now = now;
  self.wall_then = wall;
  self.then = now;
  const bool ticks = self.core.next_deadline() <= now;
  if (ticks) self.step(raft::Tick{});
  self.give_up_former_leader();
  self.route_requests();
  self.send_fence_if_due();
  if (ticks) self.compare_clocks();  // with a heartbeat, in one frame
  if (self.barrier.empty()) self.propose_clock_if_due();
  self.compare_roots();
  self.tell_applied();
  self.finish_overdue();
  self.last_writes.forget_old(now, self.core.commit_index());
  self.executed.forget_old(now);
  for (PendingReads::Answer& answer : self.reads.take_answers()) {
    self.reply(answer.origin, std::move(answer.reply));
  }
  // Their memory is free when the clients have them: the next reads come with the next turn.
  const bool more_answers = self.reads.backlog() && self.reads.work_off();
  Output out = std::exchange(self.out, {});
  self.reply_bytes = 0;
  out.diverged = self.roots.status().diverged;
  out.next_deadline = std::min({self.core.next_deadline(), self.next_timeout(),
                                self.former_leader_deadline, self.next_clock_deadline()});
  if (self.barrier_is_open()) out.next_deadline = now;
  if (self.applies_from > now) out.next_deadline = std::min(out.next_deadline, self.applies_from);
  if (more_answers || (!self.turn.empty() && !self.log_is_full())) out.next_deadline = now;
  if (self.forwarder.anyone_waits() && now < self.leader_declines_until) {
    out.next_deadline = std::min(out.next_deadline, self.leader_declines_until);
  }
  return out;
}

bool Replica::apply(Instant now) {
  impl_->now = now;
  return impl_->apply_committed();
}

bool Replica::is_at_leisure(Instant now) const { return impl_->is_at_leisure(now); }

Instant Replica::last_read() const { return impl_->last_read; }

void Replica::settle_soon() { impl_->hash_pace.hurry(); }

const Replica::DiskRoom& Replica::disk_room() const { return impl_->disk; }
const raft::Core& Replica::core() const { return impl_->core; }
const kv::StateMachine& Replica::state() const { return impl_->state; }
RootStatus Replica::roots() const { return impl_->roots.status(); }

std::size_t Replica::pending_requests() const {
  return impl_->writes.size() + impl_->reads.size() + impl_->forwarder.size() + impl_->turn.size() +
         impl_->barrier.size();
}

bool Replica::leads() const { return impl_->core.ready(); }

}  // namespace kvcluster::replica
