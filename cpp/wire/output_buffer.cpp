#include "wire/output_buffer.hpp"

#include <algorithm>

#include "base/check.hpp"

namespace kvcluster::wire {
namespace {

constexpr std::size_t kRetainedOutputCapacity = 16U << 10U;  // of a drained output buffer

// The spare capacity of a large buffer has not been written, so it takes no physical memory.
std::size_t resident_bytes(const Bytes& buffer) {
  return std::min(buffer.capacity(), buffer.size() + kRetainedOutputCapacity);
}

}  // namespace

struct SharedOutput::Block {
  Block(Bytes initial, MemoryShare::Total total)
      : bytes(std::move(initial)), memory(std::move(total)) {
    charge();
  }
  void charge() { memory.set(sizeof(*this) + resident_bytes(bytes)); }

  Bytes bytes;
  MemoryShare memory;
};

SharedOutput::SharedOutput(Bytes bytes, MemoryShare::Total total)
    : block_(std::make_shared<Block>(std::move(bytes), std::move(total))),
      size_(block_->bytes.size()) {}

SharedOutput SharedOutput::store_next(BytesView bytes, const MemoryShare::Total& total) const {
  if (!block_ || block_->bytes.size() + bytes.size() > kBlockBytes) return {Bytes(bytes), total};
  SharedOutput next = *this;
  next.offset_ = block_->bytes.size();
  next.size_ = bytes.size();
  block_->bytes.append(bytes);
  block_->charge();
  return next;
}

bool SharedOutput::merge(const SharedOutput& next) {
  if (block_ != next.block_ || offset_ + size_ != next.offset_) return false;
  size_ += next.size_;
  return true;
}

BytesView SharedOutput::view() const { return BytesView(block_->bytes).substr(offset_, size_); }

void OutputBuffer::append(const SharedOutput& range) {
  if (range.size() == 0) return;
  seal_tail();
  if (ranges_.empty() || !ranges_.back().merge(range)) ranges_.push_back(range);
  range_bytes_ += range.size();
}

void OutputBuffer::move_to(OutputBuffer& other) {
  if (tail_.capacity() > kRetainedOutputCapacity) seal_tail();
  for (const SharedOutput& range : ranges_) other.append(range);
  ranges_.clear();
  range_bytes_ = 0;
  other.tail_ += tail_;
  tail_.clear();
}

void OutputBuffer::seal_tail() {
  if (tail_.empty()) return;
  range_bytes_ += tail_.size();
  ranges_.emplace_back(std::exchange(tail_, {}), total_);
}

BytesView OutputBuffer::front(Scratch& scratch) const {
  if (ranges_.empty()) return tail_;
  const BytesView first = ranges_.front().view().substr(front_sent_);
  if (first.size() >= std::min(scratch.size(), size())) return first;
  std::size_t used = 0;
  const auto add = [&](BytesView bytes) {
    used += bytes.copy(scratch.data() + used, scratch.size() - used);
  };
  add(first);
  for (std::size_t i = 1; i < ranges_.size() && used < scratch.size(); ++i) add(ranges_[i].view());
  add(tail_);
  return {scratch.data(), used};
}

void OutputBuffer::consume(std::size_t count) {
  KV_CHECK(count <= size(), "consumed more bytes than are queued");
  consumed_ += count;
  front_sent_ += count;
  while (!ranges_.empty() && front_sent_ >= ranges_.front().size()) {
    front_sent_ -= ranges_.front().size();
    range_bytes_ -= ranges_.front().size();
    ranges_.pop_front();
  }
  if (!ranges_.empty()) return;
  // A partly sent tail must stop growing, or its sent bytes might never be freed.
  if (front_sent_ < tail_.size()) return seal_tail();
  front_sent_ = 0;
  tail_.clear();
  if (tail_.capacity() > kRetainedOutputCapacity) tail_.shrink_to_fit();
}

void OutputBuffer::close() {
  const std::uint64_t sent = consumed_;
  consume(size());
  consumed_ = sent;
  is_closed_ = true;
}

std::size_t OutputBuffer::private_bytes() const {
  return resident_bytes(tail_) + ranges_.size() * sizeof(SharedOutput);
}

}  // namespace kvcluster::wire
