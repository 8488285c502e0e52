#include "node/node.hpp"

#include <fmt/format.h>

#include <string>
#include <utility>
#include <variant>

#include "base/check.hpp"
#include "node/directory_state.hpp"
#include "node/job_progress.hpp"
#include "node/peers/admission.hpp"
#include "node/peers/upgrade.hpp"
#include "node/startup.hpp"

namespace kvcluster::node {

Node::Node(Options options, const Ports& ports)
    : options_(std::move(options)),
      ports_(ports),
      stall_reporter_(ports_, options_.replica.raft.heartbeat_interval),
      changes_(options_.watch_buffer_bytes),
      quota_(options_.quota),
      repair_(options_.store.node, ports.peers.table(), ports.log) {
  options_.store.members_of = [](BytesView genesis) {
    const auto decoded = replica::decode_genesis(genesis);
    return decoded ? decoded->configuration : raft::Configuration{};
  };
  // Without a scrub, only the check at startup finds corruption in records that no client reads.
  if (options_.checkpoints.scrub_interval == Duration::zero())
    options_.store.checkpoint_mode = storage::OpenMode::kExisting;
  next_deadline_ = next_housekeeping_ = now();
}

Node::~Node() { close_store(); }

Phase Node::phase() const {
  if (stopped_) return Phase::kStopped;
  if (shutdown_) return shutdown_->phase();
  if (ports_.peers.local().fenced_by()) return Phase::kFenced;
  if (repair_.marker() || repair_.needs_reopen()) return Phase::kRepairing;
  return runner_ && !ports_.peers.probe().active() ? Phase::kServing : Phase::kBootstrapping;
}

replica::Health Node::diagnose() const {
  if (failure_) return {false, "the node has failed: " + failure_->message()};
  if (const auto& peer = ports_.peers.local().fenced_by()) {
    if (!ports_.peers.local().is_alone()) {
      return {false, fmt::format(
                         "'kvcluster recover' has replaced this node's cluster by the one at {}. "
                         "This node keeps its old data. To serve it again, stop the recovered "
                         "cluster, delete the file {} in the data directory, and restart this node",
                         *peer, storage::Store::kFenceFile)};
    }
    return {false,
            fmt::format("this node formed a cluster of its own, but the node at {0} counts it as a "
                        "member of another cluster. If this node lost its disk, move its data "
                        "directory away and start it with --join {0}. Otherwise remove it from "
                        "that cluster, delete the file {1} in its data directory, and restart it",
                        *peer, storage::Store::kFenceFile)};
  }
  if (!runner_) return {false, ports_.peers.formation().explain()};
  if (ports_.peers.probe().active())
    return {false, "this node is asking its peers whether they have another cluster"};
  const std::string lost = explain_lost_quorum(ports_.peers.local(), ports_.peers.table());
  auto health = lost.empty() ? replica()->diagnose(now()) : replica::Health{false, lost};
  if (!repair_.marker()) return health;
  return {false, repair_.explain(*replica()) + "; " + health.message};
}

// --- startup ---

Status Node::open() {
  Status opened = kv::catch_corruption([this] { return try_open(); });
  const auto is_corrupt = [&] { return !opened && opened.error().code == ErrorCode::kCorruption; };
  if (is_corrupt() && is_clean_start()) {
    // The second attempt checks the whole checkpoint, and starts a repair if it is corrupt.
    store_->distrust();
    close_store();
    opened = try_open();
  }
  if (is_corrupt() && store_) store_->distrust();
  if (is_corrupt() && options_.store.configured_members.members.size() <= 1) {
    opened.error().context += ". " + recovery_advice(options_, ports_.workers.dump_time());
  }
  return opened;
}

bool Node::is_clean_start() const {
  return store_ &&
         store_->checkpoints().environment()->tree().check() == storage::TreeCheck::kRootsOnly;
}

Status Node::try_open() {
  auto opened = open_store();
  if (!opened) return std::unexpected(std::move(opened).error());
  raft::Restored& restored = opened->restored;
  const storage::Identity& identity = store_->identity();
  ports_.peers.local().set_identity(identity.incarnation, identity.cluster);
  if (restored.applied == Index{} && restored.entries.empty() && !repair_.marker()) {
    if (identity.cluster == replica::kNoCluster) return {};
    return kvcluster::fail(
        ErrorCode::kCorruption,
        options_.store.path +
            ": the directory belongs to a cluster, but its log and checkpoint are missing. Restore "
            "them, or see docs/runbooks/members.md#a-dead-node");
  }
  if (identity.cluster == replica::kNoCluster && !opened->state_machine_meta.empty()) {
    backup_meta_ = std::move(opened->state_machine_meta);
    return offer_backup(backup_meta_, *store_, ports_);
  }
  KV_TRY(start_runner(std::move(restored), opened->state_machine_meta));
  KV_TRY(check_configured_members(options_.store, ports_.peers.local(), repair_.marker()));
  const auto fenced_by = store_->fenced_by();
  KV_TRY(fenced_by);
  if (*fenced_by) ports_.peers.local().fence(**fenced_by);
  if (opened->changes) changes_.load(*opened->changes);
  return {};
}

Result<storage::OpenedStore> Node::open_store() {
  KV_CHECK(!store_, "the store is already open");
  JobProgress check("startup check", now());
  storage::StoreOptions options = options_.store;
  options.on_check_progress = [&](std::uint64_t done, std::uint64_t total) {
    check.update(ports_.log, now(), done, total);
  };
  options.should_discard = [&](const raft::Restored& restored) {
    const bool has_peers = options.configured_members.members.size() > 1 ||
                           ports_.peers.local().options().join_existing;
    if (!has_peers || !is_unused_single_node(restored)) return false;
    ports_.log.info("this node ran alone and never took a write, so it starts as an empty node",
                    {{"event", "unused_cluster"}});
    return true;
  };
  auto opened = storage::Store::open(options);
  if (!opened) return opened;
  store_ = std::move(opened->store);
  repair_.on_store_opened(opened->marker);
  log_store_opened(*opened, options_.store, ports_.log);
  if (is_clean_start()) {
    ports_.log.info(
        "the checkpoint was closed cleanly or its node was killed, so its records are left to the "
        "scrub",
        {{"event", "clean_start"}});
  }
  mark_store(storage::TreeState::kIdle);
  ports_.workers.attach_store(*store_);
  log_.emplace(store_->wal(), ports_.workers, ports_.machine, options_.log);
  return opened;
}

void Node::mark_store(storage::TreeState state) {
  if (const Status marked = store_->mark(state); !marked) {
    ports_.log.warn("the next start may check the whole checkpoint: " + marked.error().message(),
                    {{"event", "unclean_stop"}});
  }
}

void Node::close_store() {
  if (runner_) {
    ports_.network.left();
    ports_.peers.left();
    runner_.reset();
  }
  log_.reset();
  ports_.workers.detach_store();
  if (store_) mark_store(storage::TreeState::kClosed);
  store_.reset();
}

Status Node::reopen_store() {
  // Pending requests are lost with the replica, and queued ones would run on an empty state.
  ports_.clients.close_all();
  ports_.clients.batch().clear();
  close_store();
  auto opened = open_store();
  if (!opened) return std::unexpected(std::move(opened).error());
  return start_runner(std::move(opened->restored), opened->state_machine_meta);
}

Status Node::join_cluster(const Formation& formation) {
  if (const replica::GenesisOffer* const offer = formation.offer_with_floor()) {
    return begin_repair(repair_.on_new_directory(*offer));
  }
  const replica::Genesis& genesis = *formation.genesis();
  if (genesis.predecessor) {
    const kv::QuotaSettings own{options_.replica.max_data_bytes, options_.replica.eviction};
    KV_TRY(
        write_genesis_after_backup(genesis, std::exchange(backup_meta_, {}), own, *store_, ports_));
    return reopen_store();
  }
  auto restored = write_genesis(genesis, *store_, ports_.log);
  if (!restored) return std::unexpected(std::move(restored).error());
  return start_runner(std::move(*restored), {});
}

Status Node::start_runner(raft::Restored restored, BytesView state_machine_meta) {
  KV_CHECK(store_ && !runner_, "a replica needs a newly opened store");
  if (!repair_.marker() && state_machine_meta.empty() && restored.entries.empty())
    return std::unexpected(Error{ErrorCode::kCorruption, "the node has no checkpoint and no log"});
  auto state = std::make_unique<kv::StateMachine>(store_->table());
  state->set_default_event_classes(options_.event_classes);
  state->set_saved_reply_bytes(options_.saved_reply_bytes);
  state->set_old_version_bytes(options_.old_version_bytes);
  if (!state_machine_meta.empty()) {
    if (const Status valid = restore_state(*state, state_machine_meta, *store_, ports_); !valid) {
      if (valid.error().code != ErrorCode::kCorruption || is_clean_start()) return valid;
      repair_.on_corruption(valid.error().context);
      const Bytes genesis(state->genesis_payload());
      state.reset();  // it refers to the store, which the repair closes
      return begin_repair({store_->wal().last(), restored.configuration, genesis, {}});
    }
  }
  const auto& marker = repair_.marker();
  const BytesView payload = marker                       ? BytesView(marker->genesis)
                            : state_machine_meta.empty() ? restored.entries.front().payload.view()
                                                         : state->genesis_payload();
  auto genesis = adopt_genesis(payload, *store_);
  if (!genesis) return std::unexpected(std::move(genesis).error());
  if (*genesis && restored.configuration.members.empty()) {
    restored.configuration = (*genesis)->configuration;
  }
  if (marker) KV_TRY(announce_repair(*marker, *store_, ports_.log));

  ports_.observer.on_replica_start(restored);
  ports_.peers.local().set_unused(!marker && is_unused_single_node(restored));
  const ReplicaRunner::Dependencies deps{ports_, *store_, *log_, changes_, quota_, stall_reporter_};
  runner_ = std::make_unique<ReplicaRunner>(options_, deps, std::move(state), std::move(restored));
  replica::Replica& replica = runner_->replica();
  KV_TRY(store_->set_level(replica.core().configuration().level));
  const auto refused = ports_.peers.joined(now(), store_->identity().cluster, std::move(*genesis),
                                           replica, marker.has_value());
  ports_.network.joined(replica, refused);
  update_quota();
  // The log may still reach back to the previous checkpoint.
  replica.checkpointed(now(), replica.state().applied());
  next_deadline_ = now();
  return {};
}

// --- events ---

void Node::on_log_written(const LogWritten& written) {
  if (stopped_) return;
  if (written.error) return fail(*written.error);
  KV_CHECK(runner_, "a log write must not outlive its replica");
  const std::uint64_t durable = log_->written(written);
  if (durable != 0) runner_->replica().persisted(now(), durable);
}

void Node::on_checkpointer_report(CheckpointerReport report) {
  if (stopped_) return;
  KV_CHECK(runner_, "a job must not outlive its replica");
  const Status status = runner_->checkpoints().handle_report(now(), std::move(report));
  if (status) return update_quota();
  if (status.error().code != ErrorCode::kCorruption) return fail(status.error());
  repair_.on_corruption(status.error().context);
  leave_service();
}

void Node::connection_closed(std::uint64_t connection) {
  if (runner_) runner_->replica().connection_closed(connection);
}

void Node::set_limits(const kv::Limits& limits) {
  options_.replica.limits = limits;
  if (runner_) runner_->replica().set_limits(limits);
}

void Node::transfer_leadership(NodeId to) {
  if (!runner_) return;
  runner_->replica().transfer_leadership(now(), to);
  busy_ = true;
}

Result<raft::Configuration> Node::change_members(const raft::MemberChange& change, bool dry_run) {
  if (!runner_) return kvcluster::fail(ErrorCode::kUnavailable, "this node has no cluster yet");
  if (phase() == Phase::kFenced || phase() == Phase::kBootstrapping)
    return kvcluster::fail(ErrorCode::kUnavailable, diagnose().message);
  if (const auto* const raise = std::get_if<raft::RaiseLevel>(&change)) {
    KV_TRY(check_upgrade(ports_.peers, raise->level));
  }
  busy_ = true;
  return runner_->replica().change_members(now(), change, dry_run);
}

void Node::stop() {
  if (is_stopping(phase())) return;
  ports_.log.info("stopping", {{"event", "stopping"}});
  const bool serving = phase() == Phase::kServing;
  shutdown_.emplace(ports_, options_.replica.raft.heartbeat_interval, serving);
  if (serving) transfer_leadership(kNoNode);
}

// --- faults ---

// A failed write or sync is never retried, because the kernel may have marked the page as clean.
void Node::fail(Error error) {
  if (stopped_) return;
  ports_.log.critical("stopping after a fatal error: " + error.message(), {{"event", "failed"}});
  if (store_ && error.code == ErrorCode::kCorruption) store_->distrust();
  failure_ = std::move(error);
  stopped_ = true;
}

void Node::guard(absl::FunctionRef<void()> work) {
  try {
    work();
  } catch (const kv::CorruptRecord& corrupt) {
    repair_.on_corruption(corrupt.what());
    // The repair may block on the disk, so the clients are released first.
    ports_.clients.close_all();
    ports_.network.flush();
    if (store_) store_->distrust();
    if (!runner_ || (shutdown_ && needs_final_dump()))
      fail({ErrorCode::kCorruption, corrupt.what()});
    if (shutdown_) stop_now();  // the fault is found again after the restart
    const Status begun = stopped_ ? Status() : begin_repair(repair_marker_for(*replica()));
    if (!begun) fail(begun.error());
    if (stopped_) close_store();
  }
}

void Node::leave_service() {
  store_->distrust();
  if (shutdown_) return stop_now();  // the fault is found again after the restart
  transfer_leadership(kNoNode);
}

Status Node::record_fence() {
  const auto& peer = ports_.peers.local().fenced_by();
  if (!peer || std::exchange(fence_recorded_, true)) return {};
  ports_.log.error("not serving: " + diagnose().message, {{"event", "fenced"}});
  ports_.clients.close_all();
  return store_->fence(*peer);
}

void Node::on_diverged() {
  if (const auto& marker = repair_.marker()) {
    // The next advance_repair() restarts the repair. Make sure that a crash before then discards
    // this state.
    if (const Status marked = store_->begin_repair(*marker); !marked) return fail(marked.error());
  }
  if (phase() == Phase::kRepairing) return;
  const Status repairable = repair_.on_diverged(*replica());
  if (!repairable) return fail(repairable.error());
  leave_service();
}

// Waits for the log writer, if it is not idle.
Status Node::begin_repair(storage::RepairMarker initial_marker) {
  const auto marker = repair_.begin(std::move(initial_marker));
  if (!marker) return std::unexpected(marker.error());
  KV_TRY(store_->begin_repair(*marker));
  return reopen_store();
}

Status Node::advance_repair() {
  const Repair::Step step = repair_.poll(*replica(), checkpoints()->counters().checkpoint_index);
  if (step == Repair::Step::kNeedsCheckpoint) checkpoints()->request();
  if (step != Repair::Step::kComplete) return {};
  const auto meta = checkpoint_meta(replica()->state());
  if (!meta) return std::unexpected(meta.error());
  KV_TRY(store_->end_repair(*meta));
  repair_.finish(meta->applied.index);
  ports_.peers.local().log_repaired();
  return {};
}

}  // namespace kvcluster::node
