#include "replica/replica.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <utility>

#include "base/check.hpp"
#include "replica/impl/replica_impl.hpp"

namespace kvcluster::replica {
namespace {

// A replica that lags by more than this multiple of Options::apply_batch_entries catches up before
// it handles other events. It returns to the event loop after kMaxCatchUpTime, which is short
// enough for heartbeats and health checks.
constexpr std::size_t kMaxLagBatches = 8;
constexpr auto kMaxCatchUpTime = std::chrono::milliseconds(20);

// A node that lags by more gets no new clients. Many libraries time out after twice this time.
constexpr Duration kMaxReadyLag = std::chrono::milliseconds(2500);

}  // namespace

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
  self.unrouted.reserve(batch.items().size());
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
                              is_local ? std::optional(item.min_index) : std::nullopt,
                              item.is_brief);
    } else {
      const std::size_t stamp = item.offset - kStampBytes;
      QueuedWrite write{origin,
                        std::move(encoded),
                        self.context.leader_deadline(),
                        Slice(owner, all.substr(stamp, kStampBytes + item.size)),
                        owner->data() + stamp,
                        item.has_short_reply,
                        item.throttled_since};
      if (self.sequencer.add_write(write)) self.unrouted.add(std::move(write));
    }
  }
  batch.clear();
}

Output Replica::end_iteration(Instant now, WallMillis wall) {
  Impl& self = impl_->at(now);
  self.timekeeper.set_wall(wall);
  self.rehearser.begin_iteration();
  if (auto slow = self.probes.advance()) self.step(*std::move(slow));
  const bool tick_due = self.core.next_deadline() <= now;
  if (tick_due) {
    self.step(raft::Tick{});
    self.timekeeper.synchronize();  // shares a frame with the heartbeat
  }
  self.absences.advance(tick_due);
  self.service.check(now);
  const Duration clock_jump = self.timekeeper.follow_wall_clock();
  self.append(self.timekeeper.due_wall_offset());
  self.serve_requests();
  for (const NodeId node : self.outbox.take_awaiting_commit())
    self.step(raft::AnnounceCommit{node});
  self.compare_checksums();
  self.report_applied();
  self.measure_stalls();

  self.applier.report_write_stall();
  const bool is_applying = !self.applier.empty() && !self.options.apply_must_wait();
  self.retries.expire();
  self.forwarded.expire();
  self.responder.expire(is_applying);
  self.proposer.expire();

  Output out = self.outbox.take();
  out.clock_jump = clock_jump;
  out.diverged = self.hash_check.status().diverged;
  out.next_deadline = std::min(
      {self.core.next_deadline(), self.router.next_deadline(), self.retries.next_deadline(),
       self.forwarded.next_deadline(), self.proposer.next_deadline(),
       self.sequencer.next_deadline(), self.read_index.next_deadline(),
       self.responder.next_deadline(is_applying), self.timekeeper.next_purge(),
       self.rehearser.next_deadline(), self.probes.next_deadline()});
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

void Replica::forward_not_sent(Instant now, NodeId to, std::uint64_t id) {
  impl_->at(now).forwarded.on_not_sent(to, id);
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
  impl_->probes.on_connected(hello);
  if (!impl_->context.is_leader()) return;
  impl_->hash_check.on_connected(hello.from);
  impl_->outbox.send(hello.from, impl_->timekeeper.report(impl_->core.term()));
}

void Replica::peer_alive(Instant now, NodeId peer) {
  impl_->at(now).step(raft::PeerAlive{peer});
  impl_->on_heard(peer, Heard::kLeading);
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

void Replica::resumed(Instant now, Duration stall, bool was_interrupted) {
  impl_->at(now).step(raft::Resumed{stall});
  if (impl_->core.leader() != kNoNode) impl_->timeouts.restart(now);
  if (was_interrupted) return;
  impl_->absences.on_resumed(stall);
  impl_->probes.on_resumed();
  impl_->service.on_resumed(now, stall);
}

void Replica::set_limits(const kv::Limits& limits) { impl_->options.limits = limits; }

void Replica::peer_lost(Instant now, NodeId peer) {
  impl_->at(now).forwarded.on_peer_lost(peer);
  impl_->step(raft::PeerLost{peer});
}

void Replica::peer_switched(Instant now, NodeId peer) {
  impl_->at(now).forwarded.on_peer_lost(peer);
  impl_->hash_check.on_connected(peer);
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
    self.forwarded.on_snapshot_installed();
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
const ServiceState& Replica::service() const { return impl_->service; }
std::string Replica::slowness() const { return impl_->probes.describe(); }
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
  return impl_->sequencer.size() + impl_->unrouted.all().size() + impl_->waiting.all().size() +
         impl_->sent.size() + impl_->proposer.dry_run_queue().size() + impl_->responder.size();
}

std::optional<std::string> Replica::quota_error() const { return impl_->proposer.quota_error(); }
std::uint64_t Replica::max_data_bytes() const {
  return state().keyspace().max_data_bytes().value_or(impl_->options.max_data_bytes);
}

}  // namespace kvcluster::replica
