#include "replica/hash_pace.hpp"

#include <algorithm>

namespace kvcluster::replica {

bool HashPace::go_on(Instant now, kv::StateMachine& state) {
  if (now < round_ends_ && !hurries_) {
    left_ = SIZE_MAX;
    return false;
  }
  const bool settles = !state.nearly_settled();
  if (settles) {
    left_ = std::min(left_, state.unsettled());
    left_ -= std::min(left_, slice(state));
    state.settle(left_);
  }
  if (state.nearly_settled()) hurries_ = false;
  return settles;
}

}  // namespace kvcluster::replica
