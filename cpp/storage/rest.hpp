// How long work beside the node leaves the disk and its processor to others.
//
// Where processors are few, a thread that wakes up may stand behind one that never sleeps until the
// system's next tick, which is up to 4 ms away.
//
// Thread-safety: none.
#pragma once

#include <cstddef>
#include <functional>

namespace kvcluster::storage {

// Called between the parts of long work; may be empty.
using Rest = std::function<void()>;

// Gathers small steps into parts of about a tenth of a millisecond, and rests after each part.
class Steps {
 public:
  static constexpr std::size_t kPartBytes = 64U << 10U;
  // What a step costs beside its bytes.
  static constexpr std::size_t kStepBytes = 512;

  // `rest` outlives this object.
  explicit Steps(const Rest& rest) : rest_(rest) {}

  void took(std::size_t bytes) {
    bytes_ += kStepBytes + bytes;
    if (bytes_ < kPartBytes) return;
    bytes_ = 0;
    if (rest_) rest_();
  }

 private:
  const Rest& rest_;
  std::size_t bytes_ = 0;
};

}  // namespace kvcluster::storage
