#include "node/checkpoint/checkpoint_policy.hpp"

#include <algorithm>
#include <iterator>

namespace kvcluster::node {

CheckpointPolicy::CheckpointPolicy(const Options& options, Index restored,
                                   std::uint64_t logged_bytes, std::uint64_t replayed_bytes,
                                   Index replay_end)
    : options_(options),
      newest_(restored),
      replay_end_(replay_end),
      // The replayed log counts towards the next checkpoint. The subtraction may wrap around, which
      // cancels out in logged_since().
      logged_at_begin_(logged_bytes - replayed_bytes) {
  if (restored == Index{}) stagger_origin_ = kNoNode;
}

// All members apply the same entries, so they would all checkpoint at once. To keep a quorum
// responsive, each member delays its first checkpoint, and the first after a snapshot, in
// proportion to its position in the configuration.
std::uint64_t CheckpointPolicy::delay_percent(const raft::Configuration& configuration) const {
  const auto& members = configuration.members;
  if (!stagger_origin_ || members.empty()) return 0;
  const auto position = [&members](NodeId id) {
    return std::ranges::find(members, id, &raft::Member::id) - members.begin();
  };
  const auto size = std::ssize(members);
  const auto distance = (position(options_.self) - position(*stagger_origin_) + size) % size;
  return static_cast<std::uint64_t>(distance * 100 / size);
}

bool CheckpointPolicy::reaches(const Load& load, const Thresholds& thresholds,
                               std::uint64_t percent) const {
  return logged_since(load) * 100 / percent >= thresholds.log_bytes ||
         load.memtable_bytes * 100 / percent >= thresholds.memtable_bytes ||
         load.dirty_page_bytes * 100 / percent >= thresholds.dirty_page_bytes ||
         (load.apply_work - work_at_begin_) * 100 / percent >= thresholds.apply_work;
}

bool CheckpointPolicy::due(const Load& load, const raft::Configuration& configuration) const {
  if (in_progress_ || load.applied <= newest_) return false;
  if (has_started_in_replay_ && newest_ < replay_end_ && load.applied >= replay_end_) return true;
  return requested_ || throttles(load) ||
         reaches(load, options_.trigger, 100 + delay_percent(configuration));
}

bool CheckpointPolicy::must_wait(Load load, const Thresholds& thresholds,
                                 std::uint64_t percent) const {
  load.logged_bytes += frozen_log_bytes_;
  load.memtable_bytes += frozen_memtable_bytes_;
  return load.applied > in_progress_.value_or(newest_) &&
         (load.at_disk_limit || reaches(load, thresholds, percent));
}

bool CheckpointPolicy::throttles(const Load& load) const {
  if (load.near_disk_limit && load.applied > in_progress_.value_or(newest_)) return true;
  return must_wait(load, options_.throttle) || at_limit(load);
}

bool CheckpointPolicy::at_limit(const Load& load) const { return must_wait(load, options_.limit); }

void CheckpointPolicy::on_started(const Load& load) {
  in_progress_ = load.applied;
  has_started_in_replay_ = load.applied < replay_end_;
  frozen_log_bytes_ = logged_since(load);
  frozen_memtable_bytes_ = load.memtable_bytes;
  requested_ = false;
  stagger_origin_.reset();
  logged_at_begin_ = load.logged_bytes;
  work_at_begin_ = load.apply_work;
}

void CheckpointPolicy::on_finished(Index index) {
  in_progress_.reset();
  frozen_log_bytes_ = frozen_memtable_bytes_ = 0;
  newest_ = index;
}

void CheckpointPolicy::on_snapshot_installed(Index index, NodeId leader,
                                             std::uint64_t logged_bytes) {
  on_finished(index);
  logged_at_begin_ = logged_bytes;
  stagger_origin_ = leader;
}

}  // namespace kvcluster::node
