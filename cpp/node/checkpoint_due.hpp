// When a checkpoint is due: after so much new data or so much log, on one member after the other.
//
// Pure: run by the server and by the simulator.
#pragma once

#include <cstdint>
#include <optional>

#include "base/ids.hpp"
#include "raft/configuration.hpp"

namespace kvcluster::node {

class CheckpointDue {
 public:
  struct Options {
    NodeId self;
    std::uint64_t memory_bytes = 0;  // of new data, above which one is due
    std::uint64_t log_bytes = 0;     // or of log since the last one
  };
  // What has gathered until now.
  struct Load {
    Index applied;
    std::uint64_t logged_bytes = 0;  // since the start
    std::uint64_t memory_bytes = 0;
  };

  // `restored`: the newest checkpoint. `replayed_bytes`: of the log after it, found at the start.
  CheckpointDue(const Options& options, Index restored, std::uint64_t logged_bytes,
                std::uint64_t replayed_bytes);

  [[nodiscard]] bool due(const Load& load, const raft::Configuration& configuration) const;
  // The next one would be due, beside what the one under way writes.
  [[nodiscard]] bool due_again(const Load& load) const;
  // Since the last one was begun.
  [[nodiscard]] std::uint64_t logged_since(const Load& load) const {
    return load.logged_bytes - logged_at_begin_;
  }
  // One is wanted whatever the thresholds say.
  void want() { wanted_ = true; }

  void begun(const Load& load);
  // It found no room.
  void given_up();
  // It is durable.
  void ended(Index index);
  // A snapshot from the leader took the place of all that was there or under way.
  void installed(Index index, NodeId leader, std::uint64_t logged_bytes);

  // The newest durable one.
  [[nodiscard]] Index newest() const { return newest_; }

 private:
  // Of the usual distance between two checkpoints.
  [[nodiscard]] std::uint64_t late_percent(const raft::Configuration& configuration) const;

  Options options_;
  Index newest_;
  bool under_way_ = false;
  bool wanted_ = false;
  std::uint64_t logged_at_begin_;    // when the last one was begun
  std::uint64_t writing_bytes_ = 0;  // of new data that the one under way writes
  // The next one comes later than this member's; kNoNode: than the first member's.
  std::optional<NodeId> late_than_;
};

}  // namespace kvcluster::node
