// Reads the lengths and strings of the RDB format from untrusted input, which may arrive in chunks.
//
// Errors are sticky: after the first one, all reads return zero or empty. A returned view is valid
// until the next read.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string_view>
#include <utility>

#include "base/bytes.hpp"
#include "base/codec.hpp"
#include "base/result.hpp"
#include "kv/meter.hpp"

namespace kvcluster::kv::rdb {

// Returns the next chunk of input, which stays valid until the next call. Empty at the end.
using Source = std::function<Result<BytesView>()>;

class Reader {
 public:
  using PartVisitor = std::function<void(BytesView part, std::uint64_t offset, std::uint64_t size)>;

  // `meter` is charged for decompression.
  Reader(BytesView input, Meter& meter) : meter_(meter), size_(input.size()), chunk_(input) {}
  Reader(Source source, std::uint64_t size, Meter& meter)
      : meter_(meter), source_(std::move(source)), size_(size) {}

  BytesView raw(std::size_t size) {
    if (size > chunk_.size() - position_) return read_across_chunks(size);
    return chunk_.substr(std::exchange(position_, position_ + size), size);
  }
  std::uint8_t u8() { return Decoder(raw(1)).u8(); }
  std::uint64_t u64() { return Decoder(raw(8)).u64(); }
  std::uint64_t length() { return length_from(u8()); }
  BytesView string();
  // Reads a string in parts of about 1 MiB. An empty string has one part.
  void visit_string(const PartVisitor& visitor);
  void skip_string();

  // Reads a count, then calls `read_one` that many times or until an error occurs.
  // Requires: `read_one` consumes input.
  void repeat(const auto& read_one) {
    for (auto left = checked_size(length()); left > 0 && ok(); --left) {
      meter_.tick();
      read_one();
    }
  }

  // Has no effect after an earlier error.
  void set_error(ErrorCode code, std::string_view problem);
  // Reports corruption unless `condition` holds. Returns false after any error.
  bool require(bool condition, std::string_view problem) {
    if (!condition) set_error(ErrorCode::kCorruption, problem);
    return ok();
  }
  [[nodiscard]] bool ok() const { return status_.has_value(); }
  [[nodiscard]] const Status& status() const { return status_; }

  // Returns the number of bytes read, which stops advancing at the first error.
  [[nodiscard]] std::uint64_t offset() const { return chunk_offset_ + position_; }
  [[nodiscard]] std::uint64_t remaining() const { return ok() ? size_ - offset() : 0; }
  // Returns the CRC-64 of the bytes read.
  [[nodiscard]] std::uint64_t checksum() const;
  [[nodiscard]] Meter& meter() const { return meter_; }

 private:
  BytesView read_across_chunks(std::size_t size);
  void next_chunk();
  std::uint64_t length_from(std::uint8_t first);
  // These return `size`, or report an error and return 0 if it is impossible.
  std::uint64_t checked_size(std::uint64_t size);
  std::uint64_t checked_string_size(std::uint64_t size);
  void read_string(std::size_t part_bytes, const PartVisitor& visitor);
  void decompress(std::size_t part_bytes, const PartVisitor& visitor);
  void expand_lzf_token();

  Meter& meter_;
  Source source_;
  std::uint64_t size_;
  BytesView chunk_;
  std::size_t position_ = 0;        // in chunk_
  std::uint64_t chunk_offset_ = 0;  // the number of bytes before chunk_
  std::uint64_t crc_ = 0;           // of the bytes before chunk_
  Bytes joined_;                    // the result of a read that spans chunks
  Bytes decoded_;                   // an integer as text, or decompressed data
  std::size_t charged_ = 0;         // bytes charged for decoded_
  Status status_;
};

// Decodes a little-endian two's complement integer of up to 8 bytes.
[[nodiscard]] std::int64_t decode_signed(BytesView bytes);

}  // namespace kvcluster::kv::rdb
