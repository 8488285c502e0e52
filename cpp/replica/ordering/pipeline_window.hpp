// Limits the requests of one connection whose replies can no longer wait for the client. These are
// the started writes that may return stored data, and the reads that precede a started write.
//
// The size of a reply is unknown until it is built, so the window starts small and grows with each
// small reply. If the replies then turn large, the node must still build one window of them. The
// window is therefore never larger than the round-trip time requires. The frontend disconnects a
// client whose replies exceed the client memory.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <optional>

#include "base/time.hpp"

namespace kvcluster::replica {

class PipelineWindow {
 public:
  static constexpr std::size_t kInitialSize = 16;
  // The window can reach kBaseSize on any network, and up to kMaxSize if round trips are long
  // and the node has enough memory.
  static constexpr std::size_t kBaseSize = 256;
  static constexpr std::size_t kMaxSize = 1024;

  [[nodiscard]] std::size_t size() const { return size_; }
  // The number of writes that the window may contain.
  [[nodiscard]] std::size_t max_writes() const { return max_writes_; }

  // Called when no write is pending. The next pipeline may have larger replies than the last one.
  void on_idle() {
    size_ = std::min(size_, kBaseSize);
    step_ = kFastStep;
  }

  // Called for the reply to any write. `position` is the number of the connection's writes that
  // were in flight once this one had started.
  void on_latency(Duration latency, std::size_t position) {
    min_latency_ = std::min(min_latency_.value_or(latency), latency);
    const auto writes = kMaxBacklog * position / std::max(latency, kRequestTime);
    max_writes_ = std::max<std::size_t>(writes, kInitialSize);
  }

  // The rest of a failing pipeline must not time out a few writes at a time. An error says nothing
  // about the size of later replies, so the window grows slowly.
  void on_failure() {
    ++max_writes_;
    step_ = 1;
  }

  // Called for each reply while writes wait for the window. `max_bytes` is as in fit().
  void grow(std::size_t max_bytes) {
    const auto per_round_trip =
        static_cast<std::size_t>(min_latency_.value_or(Duration{}) / kRequestTime);
    const std::size_t limit = std::min(per_round_trip, max_bytes / kBytesPerRequest);
    size_ = std::min(size_ + step_, std::clamp(limit, kBaseSize, kMaxSize));
  }

  // Ensures that a window of such replies fits into `max_bytes`. More large replies are likely, so
  // the window then grows slowly.
  void fit(std::size_t reply_bytes, std::size_t max_bytes) {
    if (size_ * reply_bytes <= max_bytes) return;
    size_ = std::max<std::size_t>(max_bytes / reply_bytes, 1);
    step_ = 1;
  }

 private:
  // The first round trip takes the window from kInitialSize to kBaseSize.
  static constexpr std::size_t kFastStep = kBaseSize / kInitialSize - 1;
  // Less than the processor time of a small write. A window of one request per kRequestTime of the
  // round trip keeps the leader busy.
  static constexpr Duration kRequestTime = std::chrono::microseconds(2);
  // `max_bytes` is 1/32 of the client memory. A window above kBaseSize therefore still fits into
  // that memory if its replies turn out to have 256 KiB each.
  static constexpr std::size_t kBytesPerRequest = 8U << 10U;
  // A write can time out once it has started, so slow writes start at most this far in advance.
  static constexpr Duration kMaxBacklog = std::chrono::seconds(1);

  std::size_t size_ = kInitialSize;
  std::size_t step_ = kFastStep;
  std::size_t max_writes_ = kInitialSize;
  std::optional<Duration> min_latency_;  // approximates the round-trip time
};

}  // namespace kvcluster::replica
