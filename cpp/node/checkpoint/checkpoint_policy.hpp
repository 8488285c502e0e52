// Decides when a checkpoint starts, and when new writes or the applying of log entries ("apply")
// must wait for one.
#pragma once

#include <cstdint>
#include <optional>

#include "base/ids.hpp"
#include "raft/configuration.hpp"

namespace kvcluster::node {

class CheckpointPolicy {
 public:
  // Thresholds on accumulated changes. Reaching any one of them is sufficient.
  struct Thresholds {
    std::uint64_t log_bytes = UINT64_MAX;
    std::uint64_t memtable_bytes = UINT64_MAX;
    std::uint64_t dirty_page_bytes = UINT64_MAX;
    std::uint64_t apply_work = UINT64_MAX;  // see kv::StateMachine::apply_work()
  };
  struct Options {
    NodeId self;
    // A checkpoint is due when the changes since the start of the last one reach `trigger`.
    Thresholds trigger{};
    Thresholds idle_trigger{};  // replaces `trigger` while the node is idle
    // A checkpoint keeps its log and memtable until it finishes, so these two count them as well.
    Thresholds throttle{};  // a leader admits no writes
    Thresholds limit{};     // apply waits, and therefore reads wait too
  };
  struct Load {
    Index applied;
    std::uint64_t logged_bytes = 0;    // since the process started
    std::uint64_t memtable_bytes = 0;  // the active memtable
    std::uint64_t dirty_page_bytes = 0;
    bool at_disk_limit = false;    // a larger checkpoint might not fit on the disk
    std::uint64_t apply_work = 0;  // since the state machine was created
    bool near_disk_limit = false;  // more changes would make the disk count as full
  };

  // `restored` is the index of the newest checkpoint. `replayed_bytes` is the size of the log after
  // that index, and `replay_end` is its last index.
  CheckpointPolicy(const Options& options, Index restored, std::uint64_t logged_bytes,
                   std::uint64_t replayed_bytes, Index replay_end);

  [[nodiscard]] bool due(const Load& load, const raft::Configuration& configuration) const;
  [[nodiscard]] bool reaches_idle_trigger(const Load& load) const {
    return reaches(load, options_.idle_trigger, 100);
  }
  // Returns true if new writes must wait, which implies that a checkpoint is due or in progress. At
  // least one entry is admitted per checkpoint, so that an entry above the thresholds can proceed.
  [[nodiscard]] bool throttles(const Load& load) const;
  // Returns true from halfway between the trigger and throttles(), with the default thresholds.
  [[nodiscard]] bool will_throttle_soon(const Load& load) const {
    return load.near_disk_limit || must_wait(load, options_.throttle, 75);
  }
  // Returns true if apply must wait, which implies throttles().
  [[nodiscard]] bool at_limit(const Load& load) const;
  // Returns the bytes logged since the last checkpoint started.
  [[nodiscard]] std::uint64_t logged_since(const Load& load) const {
    return load.logged_bytes - logged_at_begin_;
  }
  // Requests a checkpoint regardless of the thresholds.
  void request() { requested_ = true; }

  void on_started(const Load& load);
  void on_finished(Index index);
  // Called when a snapshot has replaced the newest checkpoint and any checkpoint in progress.
  void on_snapshot_installed(Index index, NodeId leader, std::uint64_t logged_bytes);

  [[nodiscard]] bool in_progress() const { return in_progress_.has_value(); }
  // The newest durable checkpoint.
  [[nodiscard]] Index newest() const { return newest_; }

 private:
  [[nodiscard]] bool reaches(const Load& load, const Thresholds& thresholds,
                             std::uint64_t percent) const;
  [[nodiscard]] bool must_wait(Load load, const Thresholds& thresholds,
                               std::uint64_t percent = 100) const;
  // Returns how much to delay the next checkpoint, as a percentage of the normal interval.
  [[nodiscard]] std::uint64_t delay_percent(const raft::Configuration& configuration) const;

  Options options_;
  Index newest_;
  Index replay_end_;
  // A checkpoint during replay resets the count of log bytes, but covers only a part of them.
  // Unless another one follows the replay, the log grows with every restart.
  bool has_started_in_replay_ = false;
  std::optional<Index> in_progress_;
  std::uint64_t frozen_log_bytes_ = 0;  // of the checkpoint in progress
  std::uint64_t frozen_memtable_bytes_ = 0;
  bool requested_ = false;
  std::uint64_t logged_at_begin_;
  std::uint64_t work_at_begin_ = 0;
  // Checkpoints are staggered by distance from this member. kNoNode means the first member, and
  // nullopt means no delay.
  std::optional<NodeId> stagger_origin_;
};

}  // namespace kvcluster::node
