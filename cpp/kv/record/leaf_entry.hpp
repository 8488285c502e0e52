// The stored form of an item in a leaf:
//   varint key length + flags | key | [key overflow] | [value overflow] | [u64 expiry time] | value
// Each optional part has a flag. An overflow is u64 page | u32 length (overflow.hpp).
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/bytes.hpp"
#include "base/time.hpp"
#include "kv/record/record.hpp"

namespace kvcluster::kv {

struct Item {
  BytesView key;
  BytesView value;
  WallMillis expire_at_ms = 0;  // hash fields only; 0 means no expiry
};

// A longer key is stored in an overflow page.
inline constexpr std::size_t kMaxInlineKeyBytes = 512;
// Length of the prefix that a leaf keeps for an overflow key. Also the maximum separator length.
inline constexpr std::size_t kKeyPrefixBytes = 128;

// A reference to a key or value outside the leaf.
struct Overflow {
  std::uint64_t page = 0;
  std::uint32_t bytes = 0;

  explicit operator bool() const { return page != 0; }
};

struct LeafEntry {
  static constexpr std::size_t kFirstFlag = 1U << 10U;
  static_assert(kMaxInlineKeyBytes < kFirstFlag);

  Item item;  // the inline part: an overflow key is truncated, and an overflow value is empty
  Overflow long_key{};
  Overflow long_value{};

  [[nodiscard]] std::size_t value_bytes() const { return item.value.size() + long_value.bytes; }
};

[[nodiscard]] Bytes encode_leaf_entry(const LeafEntry& entry);
// Aborts if `stored` is not a valid entry.
[[nodiscard]] LeafEntry decode_leaf_entry(BytesView stored);

// Encodes `item` into `entry` without overflow pages, overwriting it. Returns a view of `entry`.
BytesView encode_plain_entry(const Item& item, Bytes& entry);
// Returns the page space that `item` occupies without overflow pages.
[[nodiscard]] std::size_t encoded_bytes(const Item& item);

}  // namespace kvcluster::kv
