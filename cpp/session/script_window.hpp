// How many scripts and transactions of one connection may be under way; beyond, reading pauses.
//
// Other clients wait behind everything that a connection has in flight, and each script may run
// for the whole time limit. So a connection has a window, as in TCP. It
// grows while replies come about as quickly as the quickest did, and is halved by each one that is
// late. That takes no knowledge of the cost, which a node lacks for a read that the leader answers.
//
// Thread-safety: none; one owner.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>

#include "base/time.hpp"

namespace kvcluster::session {

class ScriptWindow {
 public:
  static constexpr std::size_t kFirstSize = 4;
  static constexpr std::size_t kLargestSize = 64;
  // A reply is late when it takes so much longer than the quickest one did.
  static constexpr Duration kSlack = std::chrono::milliseconds(50);

  [[nodiscard]] bool is_full() const { return under_way_ >= size_; }

  void asked() { most_under_way_ = std::max(most_under_way_, ++under_way_); }

  // `took`: since it was asked.
  void answered(bool is_write, Duration took) {
    // What waited for no other one tells how long it takes now, though the nodes be further apart.
    Duration& quickest = is_write ? quickest_write_ : quickest_read_;
    const bool was_alone = --under_way_ == 0 && size_ == 1;
    quickest = was_alone ? took : std::min(quickest, took);
    // A window that is not used does not grow: it has proved nothing.
    size_ = took - quickest > kSlack ? std::max<std::size_t>(size_ / 2, 1)
                                     : std::min({size_ + 1, 2 * most_under_way_, kLargestSize});
  }
  // It did not run, or nobody knows: its time tells nothing.
  void failed() { --under_way_; }

 private:
  std::size_t size_ = kFirstSize;
  std::size_t under_way_ = 0;
  std::size_t most_under_way_ = kFirstSize / 2;
  Duration quickest_read_ = Duration::max();
  Duration quickest_write_ = Duration::max();
};

}  // namespace kvcluster::session
