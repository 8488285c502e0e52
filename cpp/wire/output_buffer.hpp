// The unsent output of a connection. Replies are appended to a private buffer. A message for many
// connections is stored and charged once, and each connection queues a reference to it.
//
// Thread-safety: none.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <utility>

#include "base/bytes.hpp"
#include "base/memory_share.hpp"

namespace kvcluster::wire {

// A range of an append-only block. The block is charged to a memory total while any range exists.
class SharedOutput {
 public:
  // A block accepts no more bytes at this size, so that a long backlog is freed as it is sent.
  static constexpr std::size_t kBlockBytes = 64U << 10U;

  SharedOutput() = default;
  SharedOutput(Bytes bytes, MemoryShare::Total total);

  // Stores `bytes` in this range's block if they fit, and in a new block otherwise.
  [[nodiscard]] SharedOutput store_next(BytesView bytes, const MemoryShare::Total& total) const;
  // Extends this range by `next`. Returns false unless `next` directly follows it in the block.
  [[nodiscard]] bool merge(const SharedOutput& next);

  // The view is valid until the block grows. Requires: size() > 0.
  [[nodiscard]] BytesView view() const;
  [[nodiscard]] std::size_t size() const { return size_; }

 private:
  struct Block;

  std::shared_ptr<Block> block_;
  std::size_t offset_ = 0;
  std::size_t size_ = 0;
};

class OutputBuffer {
 public:
  using Scratch = std::array<char, 16U << 10U>;  // one TLS record

  OutputBuffer() = default;
  explicit OutputBuffer(MemoryShare::Total total) : total_(std::move(total)) {}

  // Returns the private buffer at the end of the output. The reference stays valid.
  [[nodiscard]] Bytes& tail() { return tail_; }
  void append(const SharedOutput& range);
  // Moves all output to the end of `other`. Requires: none of it has been consumed.
  void move_to(OutputBuffer& other);

  // Returns the bytes for the next write. Short ranges are combined in `scratch`. Until consume(),
  // each result starts with the previous one, as a TLS retry requires.
  [[nodiscard]] BytesView front(Scratch& scratch) const;
  // Removes sent bytes. Requires: count <= size().
  void consume(std::size_t count);
  // Discards the output, because it can never be sent. It does not count as consumed(). The owner
  // repeats the call to discard later output.
  void close();
  [[nodiscard]] bool is_closed() const { return is_closed_; }

  [[nodiscard]] std::size_t size() const { return range_bytes_ - front_sent_ + tail_.size(); }
  // The total of all bytes that were passed to consume().
  [[nodiscard]] std::uint64_t consumed() const { return consumed_; }
  // The memory outside of blocks, which the owner must charge.
  [[nodiscard]] std::size_t private_bytes() const;
  // The bytes that this buffer keeps alive in blocks, which are already charged.
  [[nodiscard]] std::size_t referenced_bytes() const { return range_bytes_; }

 private:
  // Turns the tail into the last range.
  void seal_tail();

  MemoryShare::Total total_;
  std::deque<SharedOutput> ranges_;  // Invariant: no range is empty
  std::uint64_t consumed_ = 0;
  std::size_t range_bytes_ = 0;
  std::size_t front_sent_ = 0;  // bytes of the first range
  Bytes tail_;
  bool is_closed_ = false;
};

}  // namespace kvcluster::wire
