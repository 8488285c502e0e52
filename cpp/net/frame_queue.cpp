#include "net/frame_queue.hpp"

#include <utility>

#include "base/check.hpp"

namespace kvcluster::net {

bool FrameQueue::push(wire::GatherBuffer frame, std::size_t messages) {
  if (!frames_.empty() && bytes_ + frame.size() > max_bytes_) return false;
  bytes_ += frame.size();
  messages_ += messages;
  frames_.push_back({std::move(frame), messages});
  return true;
}

const std::vector<asio::const_buffer>& FrameQueue::front() {
  gather_.clear();
  for (std::size_t i = 0; i < frames_.size() && gather_.size() < kMaxGather; ++i) {
    frames_[i].bytes.for_each_piece(i == 0 ? front_sent_ : 0, [this](BytesView piece) {
      if (gather_.size() < kMaxGather) gather_.emplace_back(piece.data(), piece.size());
    });
  }
  return gather_;
}

FrameQueue::Sent FrameQueue::consume(std::size_t size) {
  KV_CHECK(size <= bytes_, "consumed more bytes than are queued");
  Sent done;
  bytes_ -= size;
  front_sent_ += size;
  while (!frames_.empty() && front_sent_ >= frames_.front().bytes.size()) {
    front_sent_ -= frames_.front().bytes.size();
    ++done.frames;
    done.messages += frames_.front().messages;
    frames_.pop_front();
  }
  messages_ -= done.messages;
  return done;
}

void FrameQueue::clear() {
  frames_.clear();
  gather_.clear();
  front_sent_ = 0;
  bytes_ = 0;
  messages_ = 0;
}

}  // namespace kvcluster::net
