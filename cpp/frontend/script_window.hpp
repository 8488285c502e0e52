// Limits the number of writing scripts that one connection has in flight.
//
// Other clients wait behind these requests, and each script may run for the whole time limit. As in
// TCP congestion control, the window grows while latency stays near its minimum, and each late
// reply halves it. Latency approximates execution time, which a follower cannot measure for a
// write that runs on the leader.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>

#include "base/time.hpp"

namespace kvcluster::frontend {

class ScriptWindow {
 public:
  static constexpr std::size_t kInitialSize = 4;
  static constexpr std::size_t kMaxSize = 256;
  // A reply is late if its latency exceeds the minimum by more than this.
  static constexpr Duration kSlack = std::chrono::milliseconds(50);

  [[nodiscard]] bool is_full() const { return in_flight_ >= size_; }

  void on_request() { max_in_flight_ = std::max(max_in_flight_, ++in_flight_); }

  void on_reply(Duration latency) {
    // A request that ran alone resets the minimum, since network latency can increase.
    const bool was_alone = --in_flight_ == 0 && size_ == 1;
    min_latency_ = was_alone ? latency : std::min(min_latency_, latency);
    // The window grows only as far as it is used.
    size_ = latency - min_latency_ > kSlack ? std::max<std::size_t>(size_ / 2, 1)
                                            : std::min({size_ + 1, 2 * max_in_flight_, kMaxSize});
  }
  // The latency of a failed request is ignored.
  void on_failure() { --in_flight_; }

 private:
  std::size_t size_ = kInitialSize;
  std::size_t in_flight_ = 0;
  std::size_t max_in_flight_ = kInitialSize / 2;
  Duration min_latency_ = Duration::max();
};

}  // namespace kvcluster::frontend
