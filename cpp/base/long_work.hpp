// Work that keeps a thread from its loop for long, and cannot be done in slices, tells of itself
// now and then. The loop's owner may then give its peers a sign of life. Nothing of the work
// depends on it.
//
// Thread-safety: each thread has its own listener.
#pragma once

#include <cstddef>
#include <functional>
#include <utility>

namespace kvcluster {

// Listens to the long work of this thread, for as long as it lives.
class LongWork {
 public:
  // `listener` is called in the middle of that work: it must change nothing that the work may use.
  explicit LongWork(std::function<void()> listener)
      : listener_(std::move(listener)), before_(std::exchange(current, this)) {}
  ~LongWork() { current = before_; }
  LongWork(const LongWork&) = delete;
  LongWork& operator=(const LongWork&) = delete;

  // To be called every millisecond or so.
  static void goes_on() noexcept {
    if (current != nullptr) current->listener_();
  }
  // Likewise, before a value of so many bytes is hashed or copied.
  static void takes_up(std::size_t bytes) noexcept {
    if (bytes >= kLongBytes) goes_on();
  }

 private:
  static constexpr std::size_t kLongBytes = std::size_t{64} << 10U;
  static inline thread_local const LongWork* current = nullptr;
  std::function<void()> listener_;
  const LongWork* before_;
};

}  // namespace kvcluster
