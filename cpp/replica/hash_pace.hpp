// When the records that the state machine has left unsettled are hashed (kv/unsettled_records.hpp).
//
// The state hashes are compared with every heartbeat while that is cheap. A load that changes many
// pages would have each of them hashed about once for each write. Then they are compared once a
// round, and a page is hashed once in it. When a round ends, every member settles a slice with each
// turn, so that none stands still; the leader asks when it has finished, which begins the next
// round on all of them. A follower that is asked too early, because somebody has made the leader
// settle, hurries, and answers only if it still stands at that index then.
//
// Thread-safety: none; one owner.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>

#include "base/time.hpp"
#include "kv/state_machine.hpp"

namespace kvcluster::replica {

class HashPace {
 public:
  static constexpr Duration kRound = std::chrono::seconds(1);
  // What a turn settles besides what it has changed, in KiB: about a millisecond's work.
  [[nodiscard]] static std::size_t slice(const kv::StateMachine& state) {
    return (state.little_unsettled() + 1) / 2;
  }
  // What a follower settles to answer the leader, at most.
  [[nodiscard]] static std::size_t most_at_once(const kv::StateMachine& state) {
    return 8 * slice(state);
  }

  // With each comparison.
  void begin_round(Instant now) { round_ends_ = now + kRound; }
  // Settles before the round ends, until the state is nearly_settled() once.
  void hurry() { hurries_ = true; }
  [[nodiscard]] Instant round_ends() const { return round_ends_; }

  // To be called with each turn, after applying. True: it has settled a slice.
  bool go_on(Instant now, kv::StateMachine& state);

 private:
  Instant round_ends_ = Instant::min();
  bool hurries_ = false;
  std::size_t left_ = SIZE_MAX;  // unsettled after the last slice
};

}  // namespace kvcluster::replica
