#include "node/checkpoint_due.hpp"

#include <algorithm>
#include <iterator>

namespace kvcluster::node {

CheckpointDue::CheckpointDue(const Options& options, Index restored, std::uint64_t logged_bytes,
                             std::uint64_t replayed_bytes)
    : options_(options),
      newest_(restored),
      // What was logged before this start counts too: the unsigned difference is the same.
      logged_at_begin_(logged_bytes - replayed_bytes) {
  if (restored == Index{}) late_than_ = kNoNode;
}

// All nodes log and apply the same entries, so what is due here is due everywhere. The first
// checkpoint comes late by the node's place among the members, and with it all that follow: usually
// one node at a time works on one, and a quorum is undisturbed. Who takes a snapshot from the
// leader would go on in the leader's time.
std::uint64_t CheckpointDue::late_percent(const raft::Configuration& configuration) const {
  const auto& members = configuration.members;
  if (!late_than_ || members.empty()) return 0;
  const auto place = [&members](NodeId id) {
    return std::ranges::find(members, id, &raft::Member::id) - members.begin();
  };
  const auto size = std::ssize(members);
  const auto later = (place(options_.self) - place(*late_than_) + size) % size;
  return static_cast<std::uint64_t>(later * 100 / size);
}

bool CheckpointDue::due(const Load& load, const raft::Configuration& configuration) const {
  if (under_way_ || load.applied <= newest_) return false;
  if (wanted_) return true;
  const std::uint64_t percent = 100 + late_percent(configuration);
  return load.memory_bytes * 100 >= options_.memory_bytes * percent ||
         logged_since(load) * 100 >= options_.log_bytes * percent;
}

bool CheckpointDue::due_again(const Load& load) const {
  return load.memory_bytes >= writing_bytes_ + options_.memory_bytes ||
         logged_since(load) >= options_.log_bytes;
}

void CheckpointDue::begun(const Load& load) {
  under_way_ = true;
  wanted_ = false;
  late_than_.reset();
  logged_at_begin_ = load.logged_bytes;
  writing_bytes_ = load.memory_bytes;
}

void CheckpointDue::given_up() {
  under_way_ = false;
  writing_bytes_ = 0;
}

void CheckpointDue::ended(Index index) {
  given_up();
  newest_ = index;
}

void CheckpointDue::installed(Index index, NodeId leader, std::uint64_t logged_bytes) {
  ended(index);
  logged_at_begin_ = logged_bytes;
  late_than_ = leader;
}

}  // namespace kvcluster::node
