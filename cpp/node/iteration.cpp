// Implements one iteration of a node's event loop.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <utility>

#include "base/check.hpp"
#include "kv/state/cluster_settings.hpp"
#include "node/node.hpp"
#include "node/startup.hpp"

namespace kvcluster::node {
namespace {

// Limits the batches in one iteration, so that the sockets are not starved. Remaining work moves to
// the next iteration.
constexpr int kMaxBatches = 3;
constexpr auto kHousekeepingInterval = std::chrono::milliseconds(250);
constexpr auto kFinalDumpPollInterval = std::chrono::milliseconds(10);

}  // namespace

void Node::iterate() {
  stall_reporter_.finish();  // socket handlers may have done long work since the last iteration

  // Propose, send and sync. A batch can produce input for the next one, such as a finished sync.
  busy_ = false;
  for (int i = 0; i < kMaxBatches && !stopped_; ++i) {
    const auto again = process_batch();
    if (!again) return fail(again.error());
    busy_ = *again;
    // After a stall, read the sockets first. Otherwise the peers would appear to have timed out.
    if (!busy_ || stall_reporter_.stalled()) break;
  }
  if (stopped_) return;

  // Apply committed entries while the disks and the peers work. The next batch sends the replies.
  if (runner_ && runner_->replica().apply(now())) busy_ = true;
  stall_reporter_.finish();

  if (now() >= next_housekeeping_) {
    if (const Status status = housekeeping(now()); !status) return fail(status.error());
  }
  if (shutdown_) advance_shutdown();
}

Instant Node::next_iteration() const {
  return busy_ ? now() : std::min(next_deadline_, next_housekeeping_);
}

// Replicates, unless the node must first join its cluster or reopen its store.
Result<bool> Node::process_batch() {
  KV_TRY(record_fence());
  if (repair_.needs_reopen()) {
    if (shutdown_) {
      stop_now();
      return false;
    }
    if (log_->idle()) {
      KV_TRY(repair_.requested() ? begin_repair(repair_marker_for(*replica())) : reopen_store());
      return true;
    }
    // Let the log writer drain. That may take long on a hung disk, so do not keep clients waiting.
    if (ports_.clients.pending_replies() > 0) ports_.clients.close_all();
  } else if (runner_) {
    return replicate();
  } else if (!shutdown_ && ports_.peers.formation().genesis() != nullptr) {
    KV_TRY(join_cluster(ports_.peers.formation()));
    return true;
  }
  ports_.network.flush();
  next_deadline_ = next_housekeeping_;
  return false;
}

Result<bool> Node::replicate() {
  KV_CHECK(!stopped_ && !repair_.needs_reopen(), "a stopped or faulty node must not replicate");
  if (quota_.is_stale(log_->counters().logged_bytes, store_->table().memory_bytes())) {
    update_quota();
  }
  replica::Output out = runner_->propose();
  next_deadline_ = out.next_deadline;
  LocalMember& local = ports_.peers.local();
  for (const raft::PersistBatch& batch : out.persist) {
    local.set_unused(local.is_unused() &&
                     std::ranges::all_of(batch.entries, leaves_single_node_unused));
  }
  Result<bool> dispatched = runner_->dispatch(out);
  if (!dispatched) return dispatched;
  if (out.diverged) on_diverged();
  Result<bool> synced = runner_->flush_and_sync();
  if (!synced) return synced;
  return *dispatched || *synced;
}

void Node::update_quota() {
  const storage::LayeredTable& table = store_->table();
  const storage::TreeUsage file = table.usage();
  quota_.update({.free_bytes = ports_.machine.free_disk_bytes().value_or(quota_.free_bytes()),
                 .nodes = ports_.machine.nodes_on_disk(),
                 .file_bytes = file.file_bytes + (runner_ ? checkpoints()->held_bytes() : 0),
                 .live_bytes = file.used_bytes,
                 .memtable_bytes = table.memory_bytes(),
                 .checkpoint_bytes = table.unwritten_checkpoint_bytes(),
                 .logged_bytes = log_->counters().logged_bytes,
                 .compacting = runner_ && runner_->checkpoints().compacting(),
                 .data_bytes = runner_ ? replica()->state().keyspace().sizes().total() : 0});
  store_->wal().set_disk_low(quota_.disk_low());
  if (!runner_) return;
  runner_->replica().set_disk_space(quota_.disk_space());

  const auto error = replica()->quota_error();
  if (std::exchange(over_quota_, error.has_value()) == error.has_value()) return;
  if (error) return ports_.log.error(*error, {{"event", "quota_exceeded"}});
  ports_.log.info("the node is within its storage quota again", {{"event", "quota_cleared"}});
}

// CONFIG SET outlasts a restart, unlike in Redis, so an operator may change a flag without effect.
void Node::log_overridden_settings() {
  const kv::QuotaSettings settings{options_.replica.max_data_bytes, options_.replica.eviction};
  std::string overrides;
  for (const BytesView name : kv::kEvictionLimits) {
    const BytesView stored = kv::setting_text(replica()->state().keyspace(), name);
    const Bytes own = settings.value_of(name);
    if (!stored.empty() && stored != own && !ports_.clients.is_bound(name))
      overrides += fmt::format("{} is {} instead of {}. ", name, stored, own);
  }
  if (std::exchange(overrides_, overrides) == overrides || overrides.empty()) return;
  ports_.log.warn("a stored value overrides this node's settings: " + overrides +
                      "To return to a node's own value, use CONFIG SET with the empty string",
                  {{"event", "settings_overridden"}});
}

void Node::log_slowness() {
  const std::string slowness = replica()->slowness();
  if (std::exchange(slowness_, slowness) == slowness) return;
  if (!slowness.empty()) return ports_.log.warn(slowness, {{"event", "node_slow"}});
  ports_.log.info("no majority finds this node slow any more", {{"event", "node_slow_ended"}});
}

Status Node::housekeeping(Instant now) {
  next_housekeeping_ = now + kHousekeepingInterval;
  ports_.peers.maintain(now);
  ports_.network.maintain(now);
  if (runner_) log_overridden_settings();
  if (!shutdown_ && ports_.peers.removal().confirmed(now)) {
    ports_.log.info(
        "this node was removed from its cluster and is stopping. Its data directory can be deleted",
        {{"event", "removed"}});
    stop();
  }
  KV_TRY(ports_.peers.formation().status());
  KV_TRY(ports_.peers.probe().status());
  KV_TRY(store_->check_not_replaced());
  KV_TRY(log_->maintain());
  update_quota();
  if (!runner_) return {};
  log_slowness();
  KV_TRY(advance_repair());
  // The partial state of a repair must not replace a complete dump.
  if (auto& dumps = checkpoints()->dumps(); dumps && phase() == Phase::kServing)
    dumps->request_if_due(now, options_.dump_interval);
  return runner_->checkpoints().maintain(now);
}

// A member of a larger cluster cannot know that no write will follow its dump.
bool Node::needs_final_dump() const {
  if (!options_.dump_at_stop || !runner_ || repair_.marker() || fence_recorded_) return false;
  const std::vector<raft::Member>& members = replica()->core().configuration().members;
  return members.size() == 1 && members.front().id == options_.store.node;
}

void Node::advance_shutdown() {
  if (runner_) checkpoints()->on_stopping();
  if (const auto next_step = shutdown_->advance(replica(), busy_)) {
    next_deadline_ = std::min(next_deadline_, *next_step);
    return;
  }
  Result<bool> dumped = true;
  if (needs_final_dump()) {
    if (auto& dumps = checkpoints()->dumps()) dumped = dumps->advance_final_dump();
  }
  if (dumped && !*dumped) {
    next_deadline_ = std::min(next_deadline_, now() + kFinalDumpPollInterval);
    return;
  }
  // Record the final durable offset in the WAL. Recovery uses it to distinguish corruption at the
  // end of the log from a torn write.
  if (const Status marked = log_->maintain(); !marked) return fail(marked.error());
  if (!dumped) fail(dumped.error());
  stopped_ = true;
}

}  // namespace kvcluster::node
