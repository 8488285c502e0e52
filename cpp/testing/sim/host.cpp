#include "testing/sim/host.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <limits>
#include <utility>

#include "base/check.hpp"
#include "frontend/node_config.hpp"
#include "node/startup.hpp"
#include "testing/sim/workload/requests.hpp"

namespace kvcluster::sim {
namespace {

constexpr std::int64_t kMillion = 1'000'000;
constexpr std::uint64_t kBackupKeys = 30;

Bytes backup_entry(std::uint64_t number) {
  Bytes entry;
  kv::StateMachine::encode_entry(
      kWallOrigin, encode_words({"SET", fmt::format("backup.{}", number), "v"}), entry);
  return entry;
}

}  // namespace

Host::Host(std::uint8_t id, NodeId self, World& world)
    : id_(id),
      self_(self),
      world_(world),
      random_(random_stream(world.seed, Stream::kNodes, id)),
      workers_(id, world.profile, world.seed, disk_, world.coverage, world.invariants) {
  disk_.set_cold_interval(world.profile.cold_interval);
  join_existing_ = self.value() > world.profile.initial_members;
  for (auto& byte : incarnation_) byte = static_cast<std::uint8_t>(random_.between(1, 255));
}

Host::~Host() = default;

// --- Time ---

Instant Host::to_local(Instant global) const {
  const std::int64_t ppm = world_.profile.drift_ppm[id_];
  return global + Duration((global - kOrigin).count() * ppm / kMillion);
}

// Returns the earliest global time at which the local clock reads at least `local`.
Instant Host::to_global(Instant local) const {
  const std::int64_t ppm = world_.profile.drift_ppm[id_];
  if (ppm == 0) return local;
  Instant global = kOrigin + Duration((local - kOrigin).count() * kMillion / (kMillion + ppm));
  while (to_local(global) < local) global += Duration(1);
  return global;
}

void Host::schedule(EventKind kind, std::optional<Duration> delay) {
  if (!delay) return;
  Event event;
  event.kind = kind;
  event.node = id_;
  event.generation = generation_;
  event.value = workers_.generation();
  world_.scheduler.after(*delay, event);
}

Instant Host::next_iteration() const {
  return std::min(node_->next_iteration(), frontend_->clients().next_poll());
}

void Host::schedule_wake() {
  // Enforce a minimum delay, so that a busy node cannot stop virtual time from advancing.
  const Instant at = std::max(to_global(std::max(next_iteration(), now())),
                              world_.scheduler.now() + std::chrono::microseconds(5));
  if (at >= wake_at_) return;
  wake_at_ = at;
  schedule(EventKind::kWake, at - world_.scheduler.now());
}

// --- Process lifecycle ---

storage::StoreOptions Host::store_options() {
  storage::StoreOptions options;
  options.disk = &disk_;
  options.node = self_;
  options.new_incarnation = incarnation_;
  for (std::uint8_t id = 1; id <= world_.profile.nodes; ++id) {
    const bool is_configured =
        join_existing_ || alone_ ? NodeId(id) == self_ : id <= world_.profile.initial_members;
    if (is_configured)
      options.configured_members.members.push_back({NodeId(id), raft::MemberRole::kVoter, {}, {}});
  }
  options.wal = world_.profile.wal;
  if (settings_) {
    // The disk is in memory, so a segment grows in small steps and has no spare.
    options.wal.segment_bytes = settings_->wal_segment_bytes;
    options.wal.grow_bytes = 16U << 10U;
    options.wal.spare_segments = 0;
  }
  options.levels = supported_levels_;
  return options;
}

void Host::format(const std::optional<replica::Genesis>& genesis) {
  const auto opened = storage::Store::open(store_options());
  KV_CHECK(opened, "cannot create a store on an empty disk");
  world_.invariants.set_incarnation(id_, incarnation_);
  if (!genesis) return;
  raft::PersistBatch first = node::first_batch(*genesis);
  storage::Wal& wal = opened->store->wal();
  KV_CHECK(wal.append(first) && wal.sync() && opened->store->set_cluster(genesis->cluster_id),
           "cannot write the genesis entry to an empty disk");
  formed_ = true;
  raft::Restored restored;
  restored.hard_state = *first.hard_state;
  restored.entries = std::move(first.entries);
  world_.invariants.on_start(id_, restored);
}

// Produces the same layout as storage::RestoredDirectory.
void Host::format_with_backup() {
  const auto opened = storage::Store::open(store_options());
  KV_CHECK(opened, "cannot create a store on an empty disk");
  world_.invariants.set_incarnation(id_, incarnation_);
  replica::Genesis genesis;
  genesis.cluster_id.fill(0xBB);
  Bytes payload;
  replica::encode(genesis, payload);
  storage::CheckpointMeta meta;
  {
    kv::StateMachine state(opened->store->table());
    state.apply_genesis({Index(1), Term(1)}, genesis.hash_key, payload,
                        genesis.configuration.level);
    for (std::uint64_t i = 1; i <= kBackupKeys; ++i)
      state.apply({Index(1 + i), Term(3)}, backup_entry(i));
    meta.applied = {state.applied_term(), state.applied()};
    state.encode_meta(meta.state_machine);
  }
  meta.installed = true;
  storage::Store& store = *opened->store;
  KV_CHECK(store.write_checkpoint(store.begin_checkpoint(std::move(meta))),
           "cannot write a backup to an empty disk");
}

void Host::format_with_own_records() {
  replica::Genesis genesis;
  genesis.cluster_id = incarnation_;
  genesis.configuration.members = {
      {self_, raft::MemberRole::kVoter, incarnation_, fmt::format("node{}", id_)}};
  format(genesis);
  raft::PersistBatch writes;
  for (std::uint64_t i = 1; i <= kBackupKeys; ++i) {
    writes.entries.push_back(
        {Term(1), Index(1 + i), raft::EntryKind::kCommand, Slice::of(backup_entry(i))});
  }
  const auto opened = storage::Store::open(store_options());
  KV_CHECK(opened && opened->store->wal().append(writes) && opened->store->wal().sync(),
           "cannot write to a new log");
}

bool Host::has_backup_records() const {
  for (std::uint64_t i = 1; i <= kBackupKeys; ++i) {
    if (!state().keyspace().find(0, fmt::format("backup.{}", i), 0).live) return false;
  }
  return true;
}

void Host::make_peers() {
  node::PeerOptions options;
  options.self = self_;
  options.priority = settings_ ? settings_->priority : world_.profile.priorities[self_.value()];
  options.run_id = random_.next();
  world_.invariants.set_run_id(id_, options.run_id);
  options.replace_lost_disk_after =
      settings_ ? settings_->replace_lost_disk_after : world_.profile.replace_lost_disk_after;
  options.initial_members = store_options().configured_members.members;
  options.join_existing = join_existing_;
  options.levels = supported_levels_;
  // Each node proposes a distinct cluster id, so separately bootstrapped clusters reject each
  // other.
  options.new_cluster_id.fill(static_cast<std::uint8_t>(0xE0 + id_));
  options.new_cluster_id.back() = static_cast<std::uint8_t>(world_.seed);
  if (wiped_) options.new_cluster_id = incarnation_;
  node::PeersHandler& handler = *this;
  peers_.emplace(std::move(options), handler);
}

node::Options Host::profile_options() const {
  const Profile& profile = world_.profile;
  node::Options options;
  options.replica = profile.replica;
  options.replica.raft.self = self_;
  options.replica.raft.priority = profile.priorities[self_.value()];
  options.replica.raft.primary = profile.primary == self_.value();
  if (profile.short_leader_wait[self_.value()]) options.replica.election_wait /= 512;
  options.checkpoints = {
      .policy = {.self = self_,
                 .trigger = {.log_bytes = profile.checkpoint_bytes},
                 .idle_trigger = {.log_bytes = profile.checkpoint_bytes / 4},
                 .throttle = {.log_bytes = profile.checkpoint_limit_bytes / 3 * 2},
                 .limit = {.log_bytes = profile.checkpoint_limit_bytes}},
      .segment_bytes = profile.wal.segment_bytes,
      .idle = profile.log_idle,
      .short_compaction_bytes = profile.short_compaction_bytes,
      .min_compaction_bytes = profile.min_compaction_bytes,
      .scrub_interval = profile.scrub_interval,
      .scrub_step_bytes = profile.scrub_step_bytes};
  options.quota.min_free_bytes = profile.min_free_disk_bytes;
  options.log = {.inline_sync = profile.inline_sync ? Duration::max() / 8 : Duration(-1),
                 .inline_entries = profile.inline_entries,
                 .inline_bytes = profile.inline_bytes};
  options.watch_buffer_bytes = profile.watch_buffer_bytes;
  options.saved_reply_bytes = profile.saved_reply_bytes;
  options.old_version_bytes = profile.old_version_bytes;
  options.event_classes = profile.event_classes;
  return options;
}

void Host::make_node() {
  frontend_.emplace(
      *this, settings_ ? *settings_ : frontend_options(world_.profile, profile_options().replica));
  const auto& subscribers = frontend_->clients().parts().listeners.subscriptions.counts();
  node::Options options = settings_
                              ? frontend::make_node_config(*settings_, 0, incarnation_, subscribers)
                              : profile_options();
  if (settings_) options.log.inline_sync = Duration(-1);  // An inline sync would take no time.
  options.replica.observer = this;
  options.replica.subscribers = &subscribers;
  options.store = store_options();
  options.seed = random_.next();
  node_.emplace(std::move(options),
                node::Ports{*this, workers_, *this, *this, *peers_, *this, *this});
}

void Host::start() {
  if (running_ || dead_) return;
  ++generation_;
  running_ = true;
  machine_up_ = true;
  paused_ = false;
  wake_at_ = Instant::max();
  if (world_.trace.with_timeline()) trace_event("node", "started");
  repairs_ = 0;
  exit_error_.reset();
  node::EventLog& log = *this;
  election_log_.emplace(log);
  started_at_ = now();
  make_peers();
  make_node();
  // A checkpoint may have committed just before the crash, without being reported.
  stored_hash_corrupt_ |= checksum_corrupt_;
  set_checksum_corrupt(false);
  // An unfinished repair is reported again, unless the start fails first.
  const bool was_repairing = std::exchange(repairing_, false);
  if (const Status opened = node_->open(); !opened) {
    repairing_ = repairing_ || was_repairing;
    return on_failure(opened.error());
  }
  if (stored_hash_corrupt_ && is_serving()) check_stored_hash();
  // The node may have rejoined and then crashed before logging the end of its repair.
  if (node_->phase() == node::Phase::kServing) wiped_ = false;
  peers_->open(now(), fmt::format("node{}", id_), frontend_->client_address());
  if (is_serving() && !peers_->probe().active()) {
    add_members();
  } else {
    for (const raft::Member& member : store_options().configured_members.members) {
      on_member_found(member.id, {});
    }
  }
  listening_ = true;
  world_.network.on_process_start(id_);
  iterate();
}

// Restarts the node after a disk error, as a supervisor would. Unrecoverable corruption needs
// manual recovery, so the node stays down.
void Host::on_failure(const Error& error) {
  world_.coverage.hit(Path::kNodeFailed);
  exit_error_ = error;
  if (error.code == ErrorCode::kDiskFull) world_.coverage.hit(Path::kDiskFull);
  const bool is_fatal =
      error.code == ErrorCode::kCorruption || error.code == ErrorCode::kVersionMismatch;
  // A node also exits after repeated repairs, because they suggest faulty hardware.
  if (is_fatal && (disk_corrupt_ || repairs_ >= 3)) {
    world_.coverage.hit(Path::kFatalCorruption);
    dead_ = true;
  } else if (is_fatal) {
    world_.invariants.report(
        Check::kRecovery, id_,
        fmt::format("node {} exited with an unexpected fatal error: {}", id_, error.message()));
  }
  // After a failed write or sync, the page cache may hold data that never reached the disk.
  crash(world_.profile.reboots_after_failure ? CrashKind::kPowerCut : CrashKind::kKilled);
  machine_up_ = true;
  if (!dead_) schedule_restart();
}

void Host::schedule_restart() {
  if (!world_.profile.restarts_nodes) return;
  Event start;
  start.kind = EventKind::kStart;
  start.node = id_;
  world_.scheduler.after(std::chrono::milliseconds(random_.between(20, 1500)), start);
}

void Host::crash(CrashKind kind, std::uint64_t surviving_operations) {
  const bool power_cut = kind == CrashKind::kPowerCut;
  if (power_cut) machine_up_ = false;
  if (std::exchange(running_, false)) {
    workers_.crash(surviving_operations);
    node_.reset();
    frontend_.reset();
    world_.outages.on_failure(id_, world_.scheduler.now());
    peers_.reset();
    listening_ = false;
    for (auto& queued : outbox_) queued.clear();
    pending_replies_ = 0;
    world_.network.on_process_exit(id_, !power_cut);
    world_.clients.connections_lost(id_);
    ++generation_;
    if (world_.trace.with_timeline()) trace_event("node", power_cut ? "lost power" : "killed");
  }
  if (power_cut) {
    disk_.crash(random_.next());
  } else {
    disk_.crash_without_loss();
  }
  paused_ = false;
  world_.outages.set_paused(id_, false, world_.scheduler.now());
}

// --- Events ---

void Host::iterate() {
  if (!running_ || paused_) return;
  const Duration elapsed = world_.scheduler.now() - kOrigin;
  world_.invariants.set_time(elapsed);
  world_.invariants.time_check().on_iteration_begin(id_, elapsed);
  node_->guard([this] {
    for (auto& [to, message] : frontend_->poll()) std::ignore = send(to, std::move(message));
    node_->iterate();
  });
  if (node_->phase() == node::Phase::kStopped) {
    if (const auto failure = node_->failure()) return on_failure(*failure);
    world_.coverage.hit(Path::kStopped);
    if (peers_->removal().confirmed(now())) {
      on_removed_from_cluster();
    } else {
      crash(CrashKind::kKilled);
    }
    return schedule_restart();
  }
  if (is_serving() && replica().core().commit_index() > state().applied()) {
    world_.coverage.hit(Path::kBatchedApply);
  }
  schedule(EventKind::kDiskDone, workers_.begin_batch());
  schedule(EventKind::kCheckpointDone, workers_.begin_job());
  schedule_wake();
}

void Host::on_event(const Event& event) {
  if (event.kind != EventKind::kWake && event.value != workers_.generation()) return;
  if (!running_ || event.generation != generation_) return;
  switch (event.kind) {
    case EventKind::kWake:
      if (event.at == wake_at_) wake_at_ = Instant::max();
      if (now() < next_iteration()) return schedule_wake();
      break;
    case EventKind::kDiskDone:
      if (workers_.hung()) return;
      node_->on_log_written(workers_.end_batch());
      break;
    case EventKind::kCheckpointDone:
      if (auto report = workers_.end_job()) {
        const auto* const stored = std::get_if<node::SnapshotChunkStored>(&*report);
        const bool installed = stored != nullptr && stored->installed;
        if (installed) world_.invariants.on_snapshot_installed(id_);
        node_->on_checkpointer_report(std::move(*report));
        // The snapshot's sender may have had a corrupt state checksum.
        if (installed && is_serving()) check_stored_hash();
      }
      break;
    default:
      return;
  }
  iterate();
}

void Host::resume_disk() {
  if (running_ && !workers_.hung() && !workers_.idle()) schedule(EventKind::kDiskDone, Duration(1));
}

void Host::request(BytesView encoded, std::uint64_t id, std::uint64_t connection,
                   replica::RequestBatch::Mode mode, Index min_index) {
  if (!is_serving() || !node::accepts_commands(node_->phase())) {
    world_.clients.completed(id_,
                             {id, replica::Completion::Outcome::kNoLeader, {}, kv::Reply::nil()});
    return;
  }
  const bool local = mode == replica::RequestBatch::Mode::kLocalRead;
  if (local && min_index > state().applied()) world_.coverage.hit(Path::kLocalReadWaited);
  batch().begin().append(encoded);
  batch().commit(kTypedClient | id, kTypedClient | connection, mode, min_index);
  ++pending_replies_;
}

void Host::stop() {
  node_->stop();
  iterate();
}

void Host::handle_join(const Host& joiner, NodeId replaces) {
  if (!running_ || paused_) return;
  replica::Hello hello;
  hello.from = joiner.self_;
  hello.incarnation = joiner.incarnation_;
  hello.peer_address = fmt::format("node{}", joiner.id_);
  hello.replaces = replaces;
  hello.levels = joiner.supported_levels_;
  if (peers_->inbound_up(now(), hello)) {
    world_.invariants.report(Check::kAssertion, id_,
                             "a node was accepted as a peer before it was added as a member");
  }
  iterate();
}

void Host::change_members(const raft::MemberChange& change) {
  if (!is_serving() || paused_) return;
  static_cast<void>(node_->change_members(change, false));  // a rejection is harmless
  iterate();
}

// Called after the process exits because it was removed. Wipes the machine for reuse as a spare.
void Host::on_removed_from_cluster() {
  const raft::Member* const member = world_.invariants.members().find(self_);
  if (member != nullptr && member->incarnation == incarnation_) {
    world_.invariants.report(Check::kFalseAlarm, id_,
                             fmt::format("node {} exited as removed but is still a member", id_));
  }
  world_.coverage.hit(Path::kMemberLeft);
  wipe();
  wiped_ = false;
  join_existing_ = true;
}

void Host::transfer_leadership(NodeId to) {
  if (!is_serving()) return;
  node_->transfer_leadership(to);
  iterate();
}

}  // namespace kvcluster::sim
