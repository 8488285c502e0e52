#include "replica/request_batch.hpp"

#include <utility>

#include "base/check.hpp"
#include "kv/machine/state_machine.hpp"

namespace kvcluster::replica {
namespace {

constexpr std::size_t kMaxRetainedBytes = std::size_t{1} << 20U;

}  // namespace

Bytes& RequestBatch::begin() {
  buffer_.append(kv::StateMachine::kEntryTimeBytes, '\0');
  request_offset_ = buffer_.size();
  return buffer_;
}

void RequestBatch::commit(std::uint64_t id, std::uint64_t connection, Mode mode, Index min_index,
                          bool has_short_reply) {
  items_.push_back(
      {id, connection, mode, min_index, has_short_reply, request_offset_, request_bytes()});
}

void RequestBatch::cancel() { buffer_.resize(request_offset_ - kv::StateMachine::kEntryTimeBytes); }

Bytes RequestBatch::take_buffer() {
  // Copy a small buffer. The copy has no spare capacity, and the next batch reuses the original.
  if (buffer_.capacity() <= kMaxRetainedBytes) {
    Bytes copy = buffer_;
    buffer_.clear();
    return copy;
  }
  Bytes taken = std::exchange(buffer_, Bytes());
  buffer_.reserve(kMaxRetainedBytes);
  if (taken.capacity() > 2 * taken.size()) taken.shrink_to_fit();
  return taken;
}

void RequestBatch::clear() {
  buffer_.clear();
  items_.clear();
}

}  // namespace kvcluster::replica
