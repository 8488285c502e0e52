#include "frontend/node_config.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>

namespace kvcluster::frontend {
namespace {

// Replies that have not reached a connection yet may use 1/32 of the client memory.
constexpr std::size_t kReplyShare = 32;
// Short entries can be slow to apply. A checkpoint after this much work (about 5 s) bounds replay.
constexpr std::uint64_t kWorkPerCheckpoint = std::uint64_t{4} << 30U;
// An idle node frees its memtable and shortens the next replay if that saves about half a second.
// Smaller checkpoints would write a page for almost every change.
constexpr node::CheckpointPolicy::Thresholds kIdleTrigger{
    .log_bytes = 64U << 20U, .memtable_bytes = 32U << 20U, .apply_work = kWorkPerCheckpoint / 8};
constexpr auto kLogIdleAfter = std::chrono::milliseconds(500);

// A checkpoint starts at a third of each limit, and writes use the second third while it runs. The
// last third lets apply continue while the leader throttles writes. A follower needs that margin,
// because its checkpoint may have started up to a third earlier than the leader's.
node::CheckpointPolicy::Options checkpoint_thresholds(const settings::NodeOptions& options) {
  const settings::MemoryBudget budget = options.budget();
  const std::uint64_t log = std::max(budget.replay_bytes / 3, options.wal_checkpoint_bytes);
  const std::uint64_t memtable = std::max(budget.memtable_bytes / 3, options.memtable_bytes);
  node::CheckpointPolicy::Options policy{
      .self = options.id,
      .trigger = {.log_bytes = log, .memtable_bytes = memtable, .apply_work = kWorkPerCheckpoint},
      .idle_trigger = kIdleTrigger,
      .throttle = {.log_bytes = 2 * log, .memtable_bytes = 2 * memtable},
      .limit = {.log_bytes = 3 * log, .memtable_bytes = 3 * memtable}};
  if (options.wal_checkpoint_bytes != 0) policy.trigger.log_bytes = options.wal_checkpoint_bytes;
  if (options.memtable_bytes != 0) policy.trigger.memtable_bytes = options.memtable_bytes;
  if (budget.dirty_page_bytes < settings::MemoryBudget::kLmdbSpillBytes) {
    policy.trigger.dirty_page_bytes = budget.dirty_page_bytes / 3;
    policy.throttle.dirty_page_bytes = budget.dirty_page_bytes / 3 * 2;
    policy.limit.dirty_page_bytes = budget.dirty_page_bytes;
  }
  return policy;
}

void set_buffer_sizes(const settings::NodeOptions& options, node::Options& node) {
  const settings::MemoryBudget budget = options.budget();
  node.replica.raft.max_uncommitted_bytes = budget.log_backlog_bytes;
  node.replica.raft.max_unapplied_bytes = budget.log_backlog_bytes;
  // A follower whose disk has become full must still have space for the entries in flight.
  node.replica.raft.max_inflight_bytes = std::min(
      budget.peer_bytes, std::max(options.min_free_disk_bytes / 4, settings::MemoryBudget::kMiB));
  node.replica.max_iteration_bytes = budget.log_backlog_bytes / 2;
  node.replica.log_cache.max_bytes = budget.log_cache_bytes;
  node.replica.script_cache_bytes = budget.script_cache_bytes;
  node.store.wal.segment_bytes = std::min(options.wal_segment_bytes, budget.wal_segment_bytes);
  node.store.wal.retained_bytes = std::min(options.retained_log_bytes, budget.wal_segment_bytes);
  node.store.max_dirty_bytes = budget.dirty_page_bytes;
  node.watch_buffer_bytes = budget.watch_bytes;
  node.saved_reply_bytes = budget.saved_reply_bytes;
  node.old_version_bytes = budget.old_version_bytes;
}

}  // namespace

node::Options make_node_config(const settings::NodeOptions& options, std::uint64_t seed,
                               const raft::Incarnation& fresh_incarnation,
                               const kv::SubscriberView& subscribers) {
  node::Options config;
  set_buffer_sizes(options, config);
  raft::Config& raft = config.replica.raft;
  raft.self = options.id;
  raft.election_timeout_min = options.election_timeout.min;
  raft.election_timeout_max = options.election_timeout.max;
  raft.heartbeat_interval = options.heartbeat_interval;
  raft.lease_reads = options.lease_reads;
  raft.priority = options.priority;
  raft.primary = options.primary;
  raft.retained_log_bytes = options.retained_log_bytes;
  config.replica.limits = options.limits;
  config.replica.max_data_bytes = options.max_data_bytes;
  config.replica.eviction = {kv::normalize_eviction_policy(options.maxmemory_policy).value(),
                             options.eviction_databases};
  config.replica.forward_to_leader = options.follower_mode == settings::FollowerMode::kProxy;
  config.replica.election_wait = options.election_wait();
  config.replica.leader_wait = options.effective_leader_wait();
  config.replica.request_timeout = options.request_timeout;
  config.replica.max_reply_bytes = options.budget().client_bytes / kReplyShare;

  config.store.path = options.data_dir;
  config.store.node = options.id;
  config.store.new_incarnation = fresh_incarnation;
  config.store.configured_members = settings::configured_members(options);
  config.store.levels = options.feature_levels();

  config.checkpoints = {.policy = checkpoint_thresholds(options),
                        .segment_bytes = config.store.wal.segment_bytes,
                        .idle = kLogIdleAfter,
                        .scrub_interval = options.scrub_interval,
                        .scrub_reads_per_second = options.scrub_reads_per_second,
                        .dump_file = options.dump_file};
  config.dump_interval = options.dump_interval;
  config.dump_at_stop = options.needs_final_dump();
  config.quota = {.min_free_bytes = options.min_free_disk_bytes};
  config.event_classes = options.notify_keyspace_events;
  config.seed = seed;
  config.replica.subscribers = &subscribers;
  config.replica.disabled_commands = options.disabled_commands;
  return config;
}

}  // namespace kvcluster::frontend
