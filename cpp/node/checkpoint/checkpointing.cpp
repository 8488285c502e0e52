#include "node/checkpoint/checkpointing.hpp"

#include <fmt/format.h>

#include <chrono>
#include <utility>

#include "base/check.hpp"
#include "base/mutant.hpp"
#include "node/directory_state.hpp"

namespace kvcluster::node {
namespace {

// The minimum time between two checkpoints that try to free space on a full disk.
constexpr auto kReclaimInterval = std::chrono::seconds(1);
// Changes that reach no threshold wait this long, which bounds the log of a quiet node.
constexpr auto kMaxCheckpointAge = std::chrono::hours(6);

}  // namespace

Checkpointing::Checkpointing(const JobContext& node, CheckpointCounters& counters,
                             const CheckpointPolicy::Options& options, std::uint64_t log_bytes)
    : node_(node),
      counters_(counters),
      policy_(options, node.state.applied(), node.log.counters().logged_bytes, log_bytes,
              node.replica.core().last_index()) {
  counters_.checkpoint_index = node.state.applied();
  record_start();
}

void Checkpointing::record_start() {
  started_at_ = node_.ports.machine.now();
  data_bytes_at_start_ = node_.state.keyspace().sizes().total();
}

Checkpointing::Load Checkpointing::load() const {
  const std::uint64_t dirty_bytes = node_.store.table().dirty_page_bytes();
  Load load{node_.state.applied(),
            node_.log.counters().logged_bytes,
            node_.store.table().active_bytes(),
            dirty_bytes,
            dirty_bytes >= Quota::kMaxReplacedBytes / 2 && node_.quota.disk_low(),
            node_.state.apply_work()};
  // Only data that has a quota is expected to fit. Other data would fill the disk despite the wait.
  load.near_disk_limit = node_.replica.max_data_bytes() != 0 &&
                         node_.quota.needs_throttling(policy_.logged_since(load) + dirty_bytes);
  return load;
}

void Checkpointing::count_write_stall(const Load& load) {
  const bool throttled = policy_.throttles(load);
  if (!std::exchange(was_throttled_, throttled) && throttled) ++counters_.write_stalls;
}

void Checkpointing::request() {
  if (!policy_.in_progress()) policy_.request();
}

// A deletion is a small change, however much it frees. Only a checkpoint lets the file shrink.
bool Checkpointing::would_free_space(std::uint64_t min_file_bytes) const {
  const storage::LayeredTable& table = node_.store.table();
  const bool has_shrunk = node_.state.keyspace().sizes().total() < data_bytes_at_start_ / 4 * 3;
  return table.hides_base(kv::Space::kData) ||
         (has_shrunk && table.usage().file_bytes >= min_file_bytes);
}

void Checkpointing::request_if_due(Instant now, bool is_idle, std::uint64_t min_file_bytes) {
  const bool flush_due =
      now - started_at_ >= kMaxCheckpointAge ||
      (is_idle && (policy_.reaches_idle_trigger(load()) || would_free_space(min_file_bytes)));
  const bool reclaim_due = node_.quota.disk_full() && now >= next_reclaim_;
  if (node_.state.applied() > policy_.newest() && (flush_due || reclaim_due)) {
    policy_.request();
    next_reclaim_ = now + kReclaimInterval;
  }
}

Status Checkpointing::begin(const Load& load) {
  KV_CHECK(!policy_.in_progress() && !waiting_job_, "a checkpoint is already in progress");
  KV_CHECK(load.applied > policy_.newest(), "a checkpoint must contain new entries");
  auto meta = checkpoint_meta(node_.state);
  if (!meta) return std::unexpected(std::move(meta).error());
  node_.ports.log.debug(
      fmt::format("starting a checkpoint at index {}", meta->applied.index.value()),
      {{"event", "checkpoint_begin"},
       {"index", meta->applied.index},
       {"bytes", node_.store.table().memory_bytes()}});
  policy_.on_started(load);
  record_start();
  waiting_job_ = node_.store.begin_checkpoint(std::move(*meta));
  if (!node_.quota.disk_low()) waiting_job_->changes = node_.changes.save();
  return submit_if_log_durable();
}

// Recovery treats a checkpoint that is ahead of the log as a loss of WAL segments, so the write
// must wait for the WAL. Under load, the applied index can stay ahead of the durable index forever.
// begin() therefore freezes the state first, which fixes the index to wait for.
Status Checkpointing::submit_if_log_durable() {
  if (!waiting_job_) return {};
  bool is_durable = waiting_job_->meta.applied.index <= node_.replica.core().durable_index();
  if (mutated(Mutant::kCheckpointBeforeSync)) is_durable = true;
  if (!is_durable) return {};
  return node_.ports.workers.submit_job(*std::exchange(waiting_job_, std::nullopt));
}

Status Checkpointing::on_written(Instant now, const CheckpointWritten& written) {
  KV_TRY(node_.store.end_checkpoint(written.status));
  const Index index = written.job.meta.applied.index;
  KV_CHECK(policy_.in_progress() && !waiting_job_, "no checkpoint was submitted");
  KV_CHECK(index > policy_.newest(), "the checkpoint index must increase");
  policy_.on_finished(index);
  counters_.checkpoint_index = index;
  ++counters_.checkpoints;
  const auto took_ms = static_cast<std::uint64_t>(written.elapsed / std::chrono::milliseconds(1));
  node_.ports.log.info(fmt::format("checkpoint at index {} in {} ms", index.value(), took_ms),
                       {{"event", "checkpoint"}, {"index", index}, {"took_ms", took_ms}});
  node_.replica.checkpointed(now, index);
  return {};
}

void Checkpointing::on_snapshot_installed(Index index) {
  policy_.on_snapshot_installed(index, node_.replica.core().leader(),
                                node_.log.counters().logged_bytes);
  record_start();
  counters_.checkpoint_index = index;
}

}  // namespace kvcluster::node
