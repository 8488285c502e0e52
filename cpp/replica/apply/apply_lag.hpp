// Measures how old a follower's state is. It samples the leader's commit index, and takes the next
// sample once that index is applied.
#pragma once

#include "base/ids.hpp"
#include "base/time.hpp"

namespace kvcluster::replica {

class ApplyLag {
 public:
  void on_leader_commit(Instant now, Index committed, Index applied) {
    if (applied < sample_) return;
    current_as_of_ = sampled_at_;
    sample_ = committed;
    sampled_at_ = now;
  }
  // Returns true if the state may lack entries that were committed before `time`.
  [[nodiscard]] bool is_older_than(Instant time, Index applied) const {
    return applied < sample_ && current_as_of_ < time;
  }

 private:
  Index sample_;
  Instant sampled_at_ = Instant::min();
  Instant current_as_of_ = Instant::min();  // when the previous sample was taken
};

}  // namespace kvcluster::replica
