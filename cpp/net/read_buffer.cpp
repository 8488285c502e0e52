#include "net/read_buffer.hpp"

#include <algorithm>
#include <cstring>

#include "base/check.hpp"

namespace kvcluster::net {

ReadBuffer::Space ReadBuffer::prepare() {
  const std::size_t buffered = end_ - begin_;
  if (capacity_ == 0) {
    reallocate(std::min(kInitialCapacity, max_bytes_));
  } else if (buffered == 0) {
    begin_ = end_ = 0;
    // A read that filled the buffer suggests more input, so grow to reduce the number of reads.
    if (filled_ && capacity_ < kBulkCapacity) reallocate(std::min(2 * capacity_, max_bytes_));
    if (capacity_ > kMaxEmptyCapacity) reallocate(kMaxEmptyCapacity);
  } else if (capacity_ - end_ < kMinReadBytes) {
    // Compact if half of the buffer is free, and double it otherwise. This bounds how often each
    // byte is copied.
    if (begin_ >= capacity_ / 2 || capacity_ >= max_bytes_) {
      std::memmove(memory_.get(), memory_.get() + begin_, buffered);
      begin_ = 0;
      end_ = buffered;
    } else {
      reallocate(std::min(2 * capacity_, max_bytes_));
    }
  }
  prepared_ = capacity_ - end_;
  return {memory_.get() + end_, prepared_};
}

void ReadBuffer::commit(std::size_t size) {
  KV_CHECK(size <= prepared_, "read exceeds the prepared space");
  filled_ = size == prepared_;
  prepared_ -= size;
  end_ += size;
  max_end_ = std::max(max_end_, end_);
}

void ReadBuffer::consume(std::size_t size) {
  KV_CHECK(size <= end_ - begin_, "consumed more bytes than are buffered");
  begin_ += size;
}

void ReadBuffer::assign(BytesView bytes) {
  begin_ = end_ = 0;
  if (capacity_ < bytes.size()) reallocate(std::max(bytes.size(), kInitialCapacity));
  bytes.copy(memory_.get(), bytes.size());
  end_ = bytes.size();
}

void ReadBuffer::reallocate(std::size_t capacity) {
  const std::size_t buffered = end_ - begin_;
  // Not value-initialized: zeroing a large buffer costs more than the read into it.
  auto memory = std::make_unique_for_overwrite<char[]>(capacity);
  if (buffered > 0) std::memcpy(memory.get(), memory_.get() + begin_, buffered);
  memory_ = std::move(memory);
  capacity_ = capacity;
  begin_ = 0;
  end_ = max_end_ = buffered;
}

}  // namespace kvcluster::net
