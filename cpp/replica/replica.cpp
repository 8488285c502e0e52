#include "replica/replica.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <functional>
#include <utility>
#include <variant>

#include "base/check.hpp"
#include "base/random.hpp"
#include "replica/abandoned_pops.hpp"
#include "replica/applier.hpp"
#include "replica/apply_entry.hpp"
#include "replica/apply_lag.hpp"
#include "replica/clock/timekeeper.hpp"
#include "replica/divergence_check.hpp"
#include "replica/usage_reporter.hpp"
#include "replica/writes/proposer.hpp"
#include "replica/writes/responder.hpp"
#include "replica/writes/router.hpp"
#include "script/lua_engine.hpp"

namespace kvcluster::replica {
namespace {

// A replica that lags by more than this multiple of Options::apply_batch_entries catches up before
// it handles other events. It returns to the event loop after kMaxCatchUpTime, which is short
// enough for heartbeats and health checks.
constexpr std::size_t kMaxLagBatches = 8;
constexpr auto kMaxCatchUpTime = std::chrono::milliseconds(20);

// A node that lags by more gets no new clients. Many libraries time out after twice this time.
constexpr Duration kMaxReadyLag = std::chrono::milliseconds(2500);

constexpr const char* kDivergedError =
    "LOADING this node's state differs from the majority's; it is being repaired";

// Picks a random ID that is far from those of earlier processes and far from overflow.
std::uint64_t first_message_id(std::uint64_t seed, Instant start) {
  return Random(seed ^ static_cast<std::uint64_t>(start.time_since_epoch().count())).next() >> 1U;
}

std::string too_large(std::size_t bytes) {
  return fmt::format("ERR command of {} bytes exceeds the limit of {}", bytes, kMaxRequestBytes);
}

}  // namespace

// Steps the Raft core and connects the components. Each component uses only those declared before
// it.
struct Replica::Impl {
  Impl(const Options& options_in, raft::Restored restored, kv::StateMachine& machine,
       std::uint64_t seed, Instant start)
      : options(options_in),
        now(start),
        core(options_in.raft, std::move(restored), seed, start, options_in.log_cache),
        state(machine),
        read_index(context, timekeeper, first_message_id(seed, start)),
        router(context, first_message_id(seed, start)) {}

  Impl& at(Instant time) {
    now = time;
    return *this;
  }

  std::optional<raft::Proposed> step(raft::Event event) {
    raft::Effects effects = core.step(now, std::move(event));
    outbox.add(effects);
    timeouts.set_has_leader(now, core.leader() != kNoNode);
    if (effects.role_changed) on_role_changed();
    applier.enqueue(std::move(effects.committed));
    read_index.on_outcomes(effects.reads);
    return effects.proposed;
  }

  void on_role_changed() {
    const bool is_leader = context.is_leader();
    KV_CHECK(!was_leader || !is_leader, "a leader must step down before it is elected again");
    router.on_role_changed();
    read_index.on_role_changed();
    if (was_leader) {
      router.on_stepped_down(proposer.take_unproposed());
      responder.on_stepped_down();
      hash_check.close();
    }
    if (is_leader) {
      read_index.on_elected();
      timekeeper.on_elected();
    }
    was_leader = is_leader;
  }

  raft::Proposed append(std::vector<raft::Propose::Item> entries) {
    return entries.empty() ? raft::Proposed{} : step(raft::Propose{std::move(entries)}).value();
  }

  bool append_configuration(const raft::Configuration& next) {
    Bytes payload;
    raft::encode(next, payload);
    return append({{raft::EntryKind::kConfiguration, Slice::of(std::move(payload))}}).accepted;
  }

  void propose(Proposal proposal) {
    const Index first = proposal.entries.empty() ? Index{} : core.last_index().next();
    const raft::Proposed proposed = append(std::move(proposal.entries));
    KV_CHECK(proposed.first == first, "a batch must be appended at the index it was evaluated for");
    responder.track(std::move(proposal.requests), proposed);
  }

  void serve_requests() {
    usage_reporter.advance();
    if (const auto round = read_index.request_if_due()) step(*round);
    for (QueuedWrite& write : sequencer.advance()) router.add(std::move(write));
    if (auto requests = router.route(responder.blocked_connections()); !requests.empty()) {
      propose(proposer.admit(std::move(requests)));
    }
    const bool can_evaluate = proposer.can_evaluate();
    if (can_evaluate) propose(proposer.evaluate_batch());
    append(timekeeper.due_time_in_stall());
    // The leader appends no other entry of its own while requests wait for the log to be fully
    // applied (writes/dry_run_queue.hpp). It can append one directly after a batch of those
    // requests.
    if (!can_evaluate && !proposer.dry_run_queue().empty()) return;
    append(proposer.due_evictions());
    append(timekeeper.due_purges());
    append(abandoned_pops.due_redeliveries());
  }

  std::optional<kv::Reply> read(BytesView request, const kv::ReadTime& time) {
    if (hash_check.status().diverged) return kv::Reply::error(kDivergedError);
    return state.try_read(request, time, options.limits, &scripts);
  }

  void compare_checksums() {
    // Compare only when the leader has applied all committed entries. Otherwise a follower could
    // already be past the index to compare.
    if (!core.ready() || !applier.empty()) return;
    const auto report = hash_check.open_if_due(now, options.raft.heartbeat_interval, state);
    if (report) context.broadcast(*report);
  }

  void report_applied() {
    if (state.applied() <= core_applied) return;
    core_applied = state.applied();
    step(raft::Applied{core_applied});
  }

  Status on_raft_message(NodeId from, raft::Message message) {
    if (message.from != from || message.to != options.raft.self) return {};
    if (const char* error = core.validation_error(message))
      return fail(ErrorCode::kCorruption, error);
    if (!has_valid_commands(message)) {
      return fail(ErrorCode::kCorruption, "malformed command entry");
    }
    if (const auto* request = std::get_if<raft::RequestVote>(&message.body)) {
      outbox.send(from, timekeeper.report(request->last_log.term));
    }
    if (const auto* entries = std::get_if<raft::AppendEntries>(&message.body)) {
      lag.on_leader_commit(now, entries->commit_index, state.applied());
    }
    step(raft::Receive{std::move(message)});
    return {};
  }

  void on_forward(NodeId from, Forward forward, std::uint64_t connection) {
    const Origin origin = next_origin(from, forward.id, connection);
    if (!context.is_leader() || forward.term != core.term() || hash_check.status().diverged) {
      return outbox.abandon(origin, Outcome::kNotLeader);
    }
    const std::size_t bytes = forward.request.size();
    if (bytes > kMaxRequestBytes) return outbox.refuse(origin, too_large(bytes));
    QueuedWrite request{origin, std::move(forward.request), context.leader_deadline()};
    const auto info = kv::inspect_request(request.encoded.view());
    if (!request.is_fence() && (!info || !info->is_write)) {
      return outbox.refuse(origin, "ERR malformed forwarded command");
    }
    router.add(std::move(request));
  }

  void on_state_hash_report(NodeId from, const ChecksumReport& report) {
    if (context.is_leader()) {
      for (Outgoing& verdict : hash_check.on_follower_report(from, report, core.configuration())) {
        outbox.send(verdict.to, std::move(verdict.message));
      }
    } else if (from == core.leader()) {
      auto response = hash_check.on_leader_report(from, report, state);
      if (response) outbox.send(from, std::move(response->message));
    }
  }

  Origin next_origin(NodeId node, std::uint64_t id, std::uint64_t connection) {
    return {node, id, connection, ++request_count, context.request_deadline()};
  }

  Options options;
  Instant now;
  raft::Core core;
  kv::StateMachine& state;
  Outbox outbox{sequencer, state};  // only stores the references
  Timeouts timeouts{options, now};
  Stopwatch stopwatch{options.clock};
  Rehearser rehearser{options, now, state};
  Context context{options, now, core, state, outbox, timeouts, stopwatch, rehearser};

  script::LuaEngine scripts{options.script_cache_bytes, options.subscribers,
                            std::bind_front(&Timekeeper::script_time_us, &timekeeper)};
  DivergenceCheck hash_check{options.raft.self};
  ApplyLag lag;
  UsageReporter usage_reporter{context};
  Timekeeper timekeeper{context};
  AbandonedPops abandoned_pops{context, timekeeper};
  ReadIndex read_index;
  Sequencer sequencer{context, timekeeper, read_index, std::bind_front(&Impl::read, this)};
  Router router;
  Proposer proposer{context, timekeeper, scripts};
  Responder responder{context, router};
  Applier applier{context, sequencer, responder, router, hash_check, timekeeper.purges()};

  Index core_applied = state.applied();  // last applied index reported to the core
  bool was_leader = false;               // at the last role change
  std::uint64_t request_count = 0;
};

Replica::Replica(const Options& options, raft::Restored restored, kv::StateMachine& state,
                 std::uint64_t seed, Instant now) {
  KV_CHECK(restored.applied == state.applied(), "the state machine must be at the restored index");
  impl_ = std::make_unique<Impl>(options, std::move(restored), state, seed, now);
}

Replica::~Replica() = default;

void Replica::submit(Instant now, RequestBatch& batch) {
  constexpr std::size_t kStampBytes = kv::StateMachine::kEntryTimeBytes;
  Impl& self = impl_->at(now);
  if (batch.empty()) return;
  const auto owner = std::make_shared<Bytes>(batch.take_buffer());
  const BytesView all = *owner;
  self.router.reserve(batch.items().size());
  for (const RequestBatch::Item& item : batch.items()) {
    const Origin origin = self.next_origin(kNoNode, item.id, item.connection);
    Slice encoded(owner, all.substr(item.offset, item.size));
    if (self.hash_check.status().diverged) {
      self.outbox.refuse(origin, kDivergedError);
    } else if (item.size > kMaxRequestBytes) {
      self.outbox.refuse(origin, too_large(item.size));
    } else if (item.mode != RequestBatch::Mode::kWrite) {
      const bool is_local = item.mode == RequestBatch::Mode::kLocalRead;
      self.sequencer.add_read(origin, std::move(encoded),
                              is_local ? std::optional(item.min_index) : std::nullopt);
    } else {
      const std::size_t stamp = item.offset - kStampBytes;
      QueuedWrite write{origin,
                        std::move(encoded),
                        self.context.leader_deadline(),
                        Slice(owner, all.substr(stamp, kStampBytes + item.size)),
                        owner->data() + stamp,
                        item.has_short_reply};
      if (self.sequencer.add_write(write)) self.router.add(std::move(write));
    }
  }
  batch.clear();
}

Output Replica::end_iteration(Instant now, WallMillis wall) {
  Impl& self = impl_->at(now);
  self.timekeeper.set_wall(wall);
  self.rehearser.begin_iteration();
  const bool tick_due = self.core.next_deadline() <= now;
  if (tick_due) {
    self.step(raft::Tick{});
    self.timekeeper.synchronize();  // shares a frame with the heartbeat
  }
  const Duration clock_jump = self.timekeeper.follow_wall_clock();
  self.append(self.timekeeper.due_wall_offset());
  self.serve_requests();
  self.compare_checksums();
  self.report_applied();

  self.applier.report_write_stall();
  const bool is_applying = !self.applier.empty() && !self.options.apply_must_wait();
  self.router.expire();
  self.responder.expire(is_applying);
  self.proposer.expire();

  Output out = self.outbox.take();
  out.clock_jump = clock_jump;
  out.diverged = self.hash_check.status().diverged;
  out.next_deadline =
      std::min({self.core.next_deadline(), self.router.next_deadline(),
                self.proposer.next_deadline(), self.sequencer.next_deadline(),
                self.read_index.next_deadline(), self.responder.next_deadline(is_applying),
                self.timekeeper.next_purge(), self.rehearser.next_deadline()});
  return out;
}

bool Replica::apply(Instant now) {
  Impl& self = impl_->at(now);
  if (self.applier.empty() || self.applier.awaits_disk() || self.options.apply_must_wait())
    return false;
  const std::size_t batch_entries = self.options.apply_batch_entries;
  const auto users = self.state.users();
  do {
    // If a state checksum comparison is due, try to apply all queued entries so that it can start.
    self.applier.apply_batch(self.core.ready() && self.hash_check.is_due(now) ? SIZE_MAX
                                                                              : batch_entries);
    self.compare_checksums();
    self.report_applied();  // may queue more entries
  } while (!self.applier.empty() && !self.applier.is_blocked() && self.state.users() == users &&
           self.core.commit_index() > self.state.applied().plus(kMaxLagBatches * batch_entries) &&
           self.context.read_clock() - now < kMaxCatchUpTime);
  return true;
}

Status Replica::receive(Instant now, NodeId from, PeerMessage message) {
  Impl& self = impl_->at(now);
  if (auto* raft_message = std::get_if<raft::Message>(&message)) {
    return self.on_raft_message(from, std::move(*raft_message));
  }
  if (auto* forward = std::get_if<Forward>(&message)) {
    self.on_forward(from, std::move(*forward), /*connection=*/0);
  } else if (const auto* write = std::get_if<ConnectionForward>(&message)) {
    self.on_forward(from, {write->id, write->request, write->term}, write->connection);
  } else if (const auto* reply = std::get_if<ForwardReply>(&message)) {
    self.router.on_reply(from, *reply);
  } else if (const auto* execution = std::get_if<ExecutionReport>(&message)) {
    self.router.on_report(from, *execution);
  } else if (const auto* request = std::get_if<ReadIndexRequest>(&message)) {
    if (const auto announce = self.read_index.on_request(from, *request)) self.step(*announce);
  } else if (const auto* read_index = std::get_if<ReadIndexReply>(&message)) {
    self.read_index.on_reply(*read_index);
  } else if (const auto* untimed = std::get_if<UntimedReadIndexReply>(&message)) {
    self.read_index.on_reply(*untimed);
  } else if (const auto* report = std::get_if<ChecksumReport>(&message)) {
    self.on_state_hash_report(from, *report);
  } else if (const auto* verdict = std::get_if<ChecksumVerdict>(&message)) {
    if (from == self.core.leader()) self.hash_check.on_verdict(*verdict);
  } else if (const auto* clocks = std::get_if<ClockReport>(&message)) {
    self.timekeeper.on_report(from, *clocks);
    if (clocks->is_receiving && from != self.core.leader()) self.step(raft::PeerAlive{from});
  } else if (const auto* used = std::get_if<TimeUsed>(&message)) {
    self.timekeeper.on_time_used(*used);
  } else if (const auto* usage = std::get_if<UsageReport>(&message)) {
    self.state.keyspace().usage().add_report(usage->hashes.view());
  } else if (const auto* busy = std::get_if<Busy>(&message)) {
    const Duration elapsed = std::chrono::milliseconds(busy->elapsed_ms);
    self.step(raft::PeerBusy{from, elapsed});
    self.timeouts.restart(now);
  }
  return {};  // the other messages are not for the replica
}

void Replica::forward_not_sent(Instant now, NodeId to, std::uint64_t id) {
  impl_->at(now).router.on_not_sent(to, id);
}

void Replica::connection_closed(std::uint64_t connection) {
  impl_->sequencer.on_connection_closed(connection);
}

void Replica::persisted(Instant now, std::uint64_t sequence) {
  impl_->outbox.on_persisted(sequence);
  impl_->at(now).step(raft::Persisted{sequence});
}

void Replica::peer_connected(Instant now, const Hello& hello) {
  impl_->at(now).step(raft::PeerConnected{hello.from, hello.priority, hello.log_lost, hello.run_id,
                                          hello.log_end, hello.term});
  if (!impl_->context.is_leader()) return;
  impl_->outbox.send(hello.from, impl_->timekeeper.report(impl_->core.term()));
}

void Replica::peer_alive(Instant now, NodeId peer) {
  impl_->at(now).step(raft::PeerAlive{peer});
  if (peer != impl_->core.leader()) return;
  ClockReport report = impl_->timekeeper.report(impl_->core.term());
  report.is_receiving = true;
  impl_->outbox.send(peer, report);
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
  impl_->at(now).step(raft::Resumed{stall});
  if (impl_->core.leader() != kNoNode) impl_->timeouts.restart(now);
}

void Replica::set_limits(const kv::Limits& limits) { impl_->options.limits = limits; }

void Replica::peer_lost(Instant now, NodeId peer) {
  impl_->at(now).router.on_peer_lost(peer);
  impl_->step(raft::PeerLost{peer});
}

void Replica::checkpointed(Instant now, Index through) {
  // The checkpoint may contain entries that were applied since the last iteration.
  impl_->at(now).report_applied();
  impl_->step(raft::Compact{through});
}

void Replica::snapshot_chunk(Instant now, raft::SnapshotChunk chunk) {
  impl_->at(now).step(std::move(chunk));
}

void Replica::snapshot_unavailable(Instant now, NodeId to) {
  impl_->at(now).step(raft::SnapshotUnavailable{to});
}

void Replica::snapshot_stored(Instant now, const raft::SnapshotStored& stored) {
  Impl& self = impl_->at(now);
  if (stored.installed) {
    KV_CHECK(self.state.applied() == stored.last.index, "the state machine must be restored first");
    self.core_applied = stored.last.index;
    self.sequencer.on_snapshot_installed();
    self.responder.on_snapshot_installed(stored.last.index);
    self.router.on_snapshot_installed();
  }
  self.step(stored);
}

void Replica::transfer_leadership(Instant now, NodeId to) {
  impl_->at(now).step(raft::TransferLeadership{to});
}

void Replica::set_disk_space(const DiskSpace& disk) {
  impl_->step(disk.state);
  impl_->proposer.quota().set_disk_space(disk);
}

void Replica::bind_member(Instant now, const Hello& hello) {
  Impl& self = impl_->at(now);
  if (!self.core.ready()) return;
  raft::Configuration next = self.core.configuration();
  const auto member = std::ranges::find(next.members, hello.from, &raft::Member::id);
  if (member == next.members.end() || member->incarnation == hello.incarnation) return;
  member->incarnation = hello.incarnation;
  self.append_configuration(next);
}

Result<raft::Configuration> Replica::change_members(Instant now, const raft::MemberChange& change,
                                                    bool dry_run) {
  Impl& self = impl_->at(now);
  auto next = self.core.plan_change(change);
  if (next && !dry_run && !self.append_configuration(*next)) {
    return fail(ErrorCode::kUnavailable, "the leader is not accepting proposals; try again");
  }
  return next;
}

const raft::Core& Replica::core() const { return impl_->core; }
const kv::StateMachine& Replica::state() const { return impl_->state; }
StateHashStatus Replica::state_hash_status() const { return impl_->hash_check.status(); }
bool Replica::is_leader() const { return impl_->core.ready(); }

const ColdReads& Replica::cold_reads() const { return impl_->rehearser.counters(); }
std::size_t Replica::script_bytes() const { return impl_->scripts.heap_bytes(); }

bool Replica::is_lagging() const {
  const Options& options = impl_->options;
  const Duration limit =
      std::min(std::max(kMaxReadyLag, options.election_wait), options.request_timeout / 2);
  return impl_->lag.is_older_than(impl_->now - limit, state().applied());
}

WallMillis Replica::estimated_time() const { return impl_->timekeeper.estimate(); }

std::uint64_t Replica::next_time_us(Instant now) const {
  return impl_->timekeeper.next_time_us(now, impl_->state.cluster_time());
}

DurableIndices Replica::durable_indices() const { return impl_->read_index.durable_indices(); }

std::size_t Replica::pending_requests() const {
  return impl_->sequencer.size() + impl_->router.size() + impl_->proposer.dry_run_queue().size() +
         impl_->responder.size();
}

std::optional<std::string> Replica::quota_error() const { return impl_->proposer.quota_error(); }
std::uint64_t Replica::max_data_bytes() const { return impl_->proposer.quota().max_data_bytes(); }

}  // namespace kvcluster::replica
