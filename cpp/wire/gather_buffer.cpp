#include "wire/gather_buffer.hpp"

#include <algorithm>

namespace kvcluster::wire {

void GatherBuffer::append(const Slice& payload) {
  if (shares(payload)) {
    shared_.push_back({copied_.size(), payload});
    shared_bytes_ += payload.size();
  } else {
    copied_ += payload.view();
  }
}

void GatherBuffer::truncate(std::size_t size) {
  for (; !shared_.empty() && shared_.back().position + shared_bytes_ > size; shared_.pop_back())
    shared_bytes_ -= shared_.back().payload.size();
  copied_.resize(size - shared_bytes_);
}

void GatherBuffer::for_each_piece(std::size_t offset,
                                  absl::FunctionRef<void(BytesView)> visit) const {
  const auto offer = [&](BytesView piece) {
    if (offset < piece.size()) visit(piece.substr(offset));
    offset -= std::min(offset, piece.size());
  };
  std::size_t begin = 0;
  for (const auto& [position, payload] : shared_) {
    offer(BytesView(copied_).substr(begin, position - begin));
    offer(payload.view());
    begin = position;
  }
  offer(BytesView(copied_).substr(begin));
}

}  // namespace kvcluster::wire
