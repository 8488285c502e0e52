// A B+ tree page:
//   u8 level | u16 count | count x u16 end offset | entries
// Offsets are relative to the first entry. They allow O(1) access by index and binary search by
// key. Integers are little-endian.
//
// The entries of a leaf (level 0) are items (leaf_entry.hpp). Each entry of a branch is a child:
//   u48 page | u40 subtree item count | separator
// Keys in a child's subtree are >= its separator, and keys in earlier subtrees are smaller. The
// first child's separator is ignored.
//
// A separator of kKeyPrefixBytes may have been truncated, so keys with that prefix can be on either
// side of it. Such keys are compared with the first key of the subtree instead.
#pragma once

#include <cstdint>
#include <cstring>
#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "base/check.hpp"
#include "kv/record/leaf_entry.hpp"

namespace kvcluster::kv {

// Returns items that point into the given key-value pairs.
template <typename Pairs>
[[nodiscard]] std::vector<Item> items_from_pairs(const Pairs& pairs) {
  std::vector<Item> items;
  items.reserve(pairs.size());
  for (const auto& [key, value] : pairs) items.push_back({.key = key, .value = value});
  return items;
}

// A view of an encoded page. Empty input reads as an empty leaf. Malformed input aborts the
// process.
class Page {
 public:
  static constexpr std::size_t kHeaderBytes = 3;

  static constexpr BytesView kEmptyLeaf{"\0\0\0", kHeaderBytes};

  // The maximum size of a leaf or branch. Four of them, with their keys and checksums, fit into an
  // LMDB page of 4 KiB.
  static constexpr std::size_t kMaxBytes = 992;

  explicit Page(BytesView bytes = {}) : bytes_(bytes) {
    if (bytes.empty()) return;
    KV_CHECK(bytes.size() >= kHeaderBytes, "a stored page is corrupt");
    level_ = load<std::uint8_t>(bytes.data());
    size_ = load<std::uint16_t>(bytes.data() + 1);
    const std::size_t entries_offset = kHeaderBytes + size_ * sizeof(std::uint16_t);
    KV_CHECK(entries_offset <= bytes.size(), "a stored page is corrupt");
    entries_ = {bytes.data() + entries_offset, bytes.size() - entries_offset};
  }

  [[nodiscard]] BytesView bytes() const { return bytes_; }
  [[nodiscard]] unsigned level() const { return level_; }
  [[nodiscard]] bool is_leaf() const { return level_ == 0; }
  [[nodiscard]] std::size_t size() const { return size_; }

  // The following accessors require index < size().
  [[nodiscard]] BytesView entry(std::size_t index) const {
    const std::size_t begin = entry_offset(index);
    const std::size_t end = entry_offset(index + 1);
    KV_CHECK(begin < end && end <= entries_.size(), "a stored page is corrupt");
    return {entries_.data() + begin, end - begin};
  }
  [[nodiscard]] BytesView key(std::size_t index) const {
    return is_leaf() ? item(index).key : entry(index).substr(kChildBytes);
  }
  // These three require a leaf. A plain entry has no flags, so its item is entirely inline.
  [[nodiscard]] bool is_plain(std::size_t index) const {
    const char* const header = entry(index).data();
    return load<std::uint8_t>(header) < 0x80U ||
           load<std::uint8_t>(header + 1) < (LeafEntry::kFirstFlag >> 7U);
  }
  [[nodiscard]] LeafEntry leaf_entry(std::size_t index) const {
    return decode_leaf_entry(entry(index));
  }
  // The inline part of an item.
  [[nodiscard]] Item item(std::size_t index) const {
    const BytesView stored = entry(index);
    const std::size_t length = load<std::uint8_t>(stored.data());
    if (length >= 0x80U || length >= stored.size()) [[unlikely]] {
      return decode_leaf_entry(stored).item;
    }
    const char* const key = stored.data() + 1;
    return {.key = {key, length}, .value = {key + length, stored.size() - 1 - length}};
  }
  // These two require a branch.
  [[nodiscard]] std::uint64_t child(std::size_t index) const {
    return load<std::uint64_t>(child_at(index)) & ((std::uint64_t{1} << 48U) - 1);
  }
  [[nodiscard]] std::uint64_t subtree_items(std::size_t index) const {
    return load<std::uint64_t>(child_at(index) + kChildBytes - sizeof(std::uint64_t)) >> 24U;
  }

  // Returns the number of items in entries [first, end), including their subtrees.
  [[nodiscard]] std::uint64_t items(std::size_t first, std::size_t end) const;
  // In a leaf, returns the index of the first key >= `target`. In a branch, returns the index of
  // the child that covers `target`. Requires: target.size() < kKeyPrefixBytes.
  [[nodiscard]] std::size_t search(BytesView target) const;

  // Replaces entries [first, end) with `inserted`.
  struct Splice {
    std::size_t first = 0;
    std::size_t end = 0;
    std::span<const BytesView> inserted{};
  };
  [[nodiscard]] Bytes spliced(const Splice& splice) const;
  [[nodiscard]] std::size_t spliced_size(const Splice& splice) const;
  // Writes the spliced page to `dest`, which may be this page's own buffer.
  void splice_to(char* dest, const Splice& splice) const;
  // Adds `delta` to a child's item count in `dest`, which is this page's buffer or a copy of it.
  void adjust_count(char* dest, std::size_t index, std::int64_t delta) const {
    const std::uint64_t items = subtree_items(index) + static_cast<std::uint64_t>(delta);
    std::memcpy(dest + (child_at(index) - bytes_.data()) + kNumberBytes, &items, kCountBytes);
  }
  [[nodiscard]] static Bytes build(unsigned level, std::span<const BytesView> entries);

  static constexpr std::size_t kNumberBytes = 6;
  static constexpr std::size_t kCountBytes = 5;

 private:
  static constexpr std::size_t kChildBytes = kNumberBytes + kCountBytes;

  template <typename Number>
  [[nodiscard]] static Number load(const char* src) {
    Number number = 0;
    std::memcpy(&number, src, sizeof(number));
    return number;
  }
  [[nodiscard]] std::size_t entry_offset(std::size_t index) const {
    if (index == 0) return 0;
    const char* const ends = bytes_.data() + kHeaderBytes;
    return load<std::uint16_t>(ends + sizeof(std::uint16_t) * (index - 1));
  }
  [[nodiscard]] const char* child_at(std::size_t index) const {
    const std::size_t begin = entry_offset(index);
    KV_CHECK(begin + kChildBytes <= entries_.size(), "a stored page is corrupt");
    return entries_.data() + begin;
  }

  BytesView bytes_;
  BytesView entries_;
  std::size_t size_ = 0;
  unsigned level_ = 0;
};

[[nodiscard]] Bytes encode_child_entry(std::uint64_t page, std::uint64_t items, BytesView key);

// The shortest separator between two adjacent keys, truncated to kKeyPrefixBytes. The inline parts
// of the keys are sufficient.
[[nodiscard]] BytesView shortest_separator(BytesView previous, BytesView key);

}  // namespace kvcluster::kv
