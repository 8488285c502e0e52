// Writes checkpoints, one at a time. begin() freezes the memtable, and the worker receives it once
// the WAL is durable through the checkpoint's index. The replica may then release those entries.
//
// CheckpointPolicy decides from the amount of changes when a checkpoint is due. This class also
// requests one when the newest is old, or when it would free disk space.
#pragma once

#include <cstdint>
#include <optional>

#include "node/checkpoint/checkpoint_policy.hpp"
#include "node/checkpoint/job_context.hpp"

namespace kvcluster::node {

class Checkpointing {
 public:
  using Load = CheckpointPolicy::Load;

  // `log_bytes` is the size of the recovered log after the newest checkpoint.
  Checkpointing(const JobContext& node, CheckpointCounters& counters,
                const CheckpointPolicy::Options& options, std::uint64_t log_bytes);

  [[nodiscard]] const CheckpointPolicy& policy() const { return policy_; }
  [[nodiscard]] Load load() const;
  void count_write_stall(const Load& load);

  // Requests a checkpoint regardless of the thresholds. Ignored while one is in progress.
  void request();
  // Like request(), but a checkpoint in progress is followed by another.
  void request_next() { policy_.request(); }
  // Call it periodically. A file below `min_file_bytes` is not worth shrinking.
  void request_if_due(Instant now, bool is_idle, std::uint64_t min_file_bytes);

  [[nodiscard]] Status begin(const Load& load);
  [[nodiscard]] Status submit_if_log_durable();
  [[nodiscard]] Status on_written(Instant now, const CheckpointWritten& written);
  // A snapshot replaces the newest checkpoint and any checkpoint in progress. Call these two before
  // and after the store adopts the snapshot.
  void drop_waiting_job() { waiting_job_.reset(); }
  void on_snapshot_installed(Index index);

 private:
  void record_start();
  [[nodiscard]] bool would_free_space(std::uint64_t min_file_bytes) const;

  JobContext node_;
  CheckpointCounters& counters_;
  CheckpointPolicy policy_;
  // The checkpoint in progress, until the WAL is durable through its index.
  std::optional<storage::CheckpointJob> waiting_job_;
  // These two describe the last checkpoint or snapshot, or else the start of the node.
  Instant started_at_{};
  std::uint64_t data_bytes_at_start_ = 0;
  bool was_throttled_ = false;
  Instant next_reclaim_{};  // earliest time of the next request because of a full disk
};

}  // namespace kvcluster::node
