// A size-limited queue of encoded outgoing frames.
#pragma once

#include <asio/buffer.hpp>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <span>
#include <vector>

#include "wire/gather_buffer.hpp"

namespace kvcluster::net {

class FrameQueue {
 public:
  explicit FrameQueue(std::size_t max_bytes) : max_bytes_(max_bytes) {}

  // Returns false and discards the frame if it would exceed the limit. An empty queue accepts a
  // frame of any size.
  [[nodiscard]] bool push(wire::GatherBuffer frame, std::size_t messages);

  // Returns the buffers for the next writev(). They are valid until the queue is modified.
  [[nodiscard]] const std::vector<asio::const_buffer>& front();

  struct Sent {
    std::size_t frames = 0;
    std::size_t messages = 0;
  };
  // Removes `size` sent bytes, and returns the number of frames and messages that they completed.
  // Requires: size <= bytes().
  Sent consume(std::size_t size);

  void clear();
  [[nodiscard]] bool empty() const { return frames_.empty(); }
  [[nodiscard]] std::size_t bytes() const { return bytes_; }
  [[nodiscard]] std::size_t messages() const { return messages_; }

 private:
  struct Frame {
    wire::GatherBuffer bytes;
    std::size_t messages;
  };
  static constexpr std::size_t kMaxGather = 64;

  std::size_t max_bytes_;
  std::deque<Frame> frames_;
  std::vector<asio::const_buffer> gather_;
  std::size_t front_sent_ = 0;  // bytes of the first frame that were already sent
  std::size_t bytes_ = 0;       // unsent bytes
  std::size_t messages_ = 0;    // messages in frames that are not completely sent
};

}  // namespace kvcluster::net
