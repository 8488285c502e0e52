// Redis's compact encodings for small collections: listpack, ziplist and intset.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>

#include "base/bytes.hpp"
#include "base/codec.hpp"

namespace kvcluster::kv::rdb {

// Called for each element. Integers are passed as decimal text. Returns false to stop.
using ElementVisitor = std::function<bool(BytesView element)>;

// These return false if the input is malformed or the visitor stopped.
[[nodiscard]] bool unpack_listpack(BytesView packed, const ElementVisitor& visitor);
[[nodiscard]] bool unpack_ziplist(BytesView packed, const ElementVisitor& visitor);  // before 7.0
[[nodiscard]] bool unpack_intset(BytesView packed, const ElementVisitor& visitor);

// Reads a listpack one element at a time. Requires: unpack_listpack() accepts `packed`.
class ListpackCursor {
 public:
  explicit ListpackCursor(BytesView packed = {});
  [[nodiscard]] bool at_end() const { return in_.remaining() <= 1; }
  // Requires: !at_end().
  [[nodiscard]] Bytes next();

 private:
  Decoder in_;
};

// Builds a listpack. Needed for streams, which have no other RDB encoding.
class ListpackWriter {
 public:
  // Strings of exactly 16,378, 2,097,146 or 268,435,450 bytes have two incompatible encodings.
  // Redis 8.8 and Valkey 9.1 introduced the new one (redis/redis#15151) without a new RDB version.
  // `use_new_encoding` is called for each such string.
  explicit ListpackWriter(std::function<bool()> use_new_encoding)
      : use_new_encoding_(std::move(use_new_encoding)) {}

  // Returns a listpack with one such string, and without a count in its header.
  [[nodiscard]] static Bytes sample(bool use_new_encoding);

  void add_integer(std::uint64_t bits);  // two's complement
  void add_string(BytesView text);
  [[nodiscard]] Bytes finish() const;

 private:
  void end_entry(std::size_t begin);

  std::function<bool()> use_new_encoding_;
  Bytes entries_;
  std::size_t count_ = 0;
};

}  // namespace kvcluster::kv::rdb
