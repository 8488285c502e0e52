#include "server/node_config.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>

namespace kvcluster::server {
namespace {

// Replies that have not reached a connection yet may use 1/32 of the client memory.
constexpr std::size_t kReplyShare = 32;
// A few short entries can take seconds to apply. This much work, about 5 s, bounds their replay.
constexpr std::uint64_t kWorkPerCheckpoint = std::uint64_t{4} << 30U;
constexpr auto kLogIdleAfter = std::chrono::milliseconds(500);

// A checkpoint starts at half of each limit, so that writes can continue while it runs.
node::CheckpointPolicy::Options checkpoint_thresholds(const settings::NodeOptions& options) {
  const settings::MemoryBudget budget = options.budget();
  node::CheckpointPolicy::Thresholds limit{
      .log_bytes = std::max(budget.wal_bytes_per_checkpoint, 2 * options.wal_checkpoint_bytes),
      .memtable_bytes = std::max(budget.memtable_bytes, 2 * options.memtable_bytes)};
  if (budget.dirty_page_bytes < settings::MemoryBudget::kLmdbSpillBytes) {
    limit.dirty_page_bytes = budget.dirty_page_bytes;
  }
  node::CheckpointPolicy::Thresholds trigger{limit.log_bytes / 2, limit.memtable_bytes / 2,
                                             limit.dirty_page_bytes / 2, kWorkPerCheckpoint};
  if (options.wal_checkpoint_bytes != 0) trigger.log_bytes = options.wal_checkpoint_bytes;
  if (options.memtable_bytes != 0) trigger.memtable_bytes = options.memtable_bytes;
  return {options.id, trigger, limit};
}

void set_buffer_sizes(const settings::NodeOptions& options, node::Options& node) {
  const settings::MemoryBudget budget = options.budget();
  node.replica.raft.max_uncommitted_bytes = budget.log_backlog_bytes;
  node.replica.raft.max_unapplied_bytes = budget.log_backlog_bytes;
  // A follower whose disk has become full must still have room for the entries in flight.
  node.replica.raft.max_inflight_bytes = std::min(
      budget.peer_bytes, std::max(options.min_free_disk_bytes / 4, settings::MemoryBudget::kMiB));
  node.replica.max_turn_bytes = budget.log_backlog_bytes / 2;
  node.replica.log_cache.max_bytes = budget.log_cache_bytes;
  node.replica.script_cache_bytes = budget.script_cache_bytes;
  node.store.wal.segment_bytes = std::min(options.wal_segment_bytes, budget.wal_segment_bytes);
  node.store.wal.retained_bytes = std::min(options.retained_log_bytes, budget.wal_segment_bytes);
  node.watch_buffer_bytes = budget.watch_bytes;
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
  config.replica.forward_to_leader = options.follower_mode == settings::FollowerMode::kProxy;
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
                        .scrub_interval = options.scrub_interval};
  config.quota = {.min_free_bytes = options.min_free_disk_bytes};
  config.seed = seed;
  config.replica.subscribers = &subscribers;
  return config;
}

}  // namespace kvcluster::server
