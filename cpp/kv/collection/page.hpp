// A page: u8 level | u16 count | count x u16 where an entry ends, counted from the first | entries.
// Where the entries take 64 KiB or more, the level has its highest bit set and the ends are u32.
// So the n-th entry is found at once, and a key by binary search.
//
// On level 0 the entries are items, each varint length of the key | key | value. Above they are
// children, each u48 page | u40 items below it | key: no item below it has a smaller key, and those
// before it have smaller ones. The first child's key does not count: whatever is before the second
// belongs to it. All numbers are little-endian.
#pragma once

#include <cstdint>
#include <cstring>
#include <optional>
#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "base/check.hpp"
#include "base/prefetch.hpp"

namespace kvcluster::kv {

struct Item {
  BytesView key;
  BytesView value;
};

// Views of pairs of strings.
template <typename Pairs>
[[nodiscard]] std::vector<Item> items_of_pairs(const Pairs& pairs) {
  std::vector<Item> items;
  items.reserve(pairs.size());
  for (const auto& [key, value] : pairs) items.push_back({.key = key, .value = value});
  return items;
}

// A view of a page. Without bytes it is an empty leaf: that is how a damaged page reads.
// Requires: bytes that were written here; anything else ends the process.
class Page {
 public:
  static constexpr std::size_t kHeadBytes = 3;

  // A change splits a page that is larger, unless it has a single item or up to three children.
  static constexpr std::size_t kFullBytes = 1024;

  // What a key begins with, as a number: a smaller one is of a smaller key.
  using Head = std::uint32_t;
  [[nodiscard]] static Head short_head_of(BytesView key);

  // `heads`: nullptr, or those of heads(), which make search() quicker.
  explicit Page(BytesView bytes = {}, const Head* heads = nullptr) : bytes_(bytes), heads_(heads) {
    if (bytes.empty()) return;
    KV_CHECK(bytes.size() >= kHeadBytes, "a stored page is damaged");
    const auto first = load<std::uint8_t>(bytes.data());
    level_ = first & ~kWidePage;
    is_wide_ = (first & kWidePage) != 0;
    size_ = load<std::uint16_t>(bytes.data() + 1);
    const std::size_t before_entries = kHeadBytes + size_ * (is_wide_ ? 4 : 2);
    KV_CHECK(before_entries <= bytes.size(), "a stored page is damaged");
    entries_ = {bytes.data() + before_entries, bytes.size() - before_entries};
  }

  [[nodiscard]] BytesView bytes() const { return bytes_; }
  [[nodiscard]] unsigned level() const { return level_; }
  [[nodiscard]] bool is_leaf() const { return level_ == 0; }
  [[nodiscard]] std::size_t size() const { return size_; }

  // All of these require: at < size().
  [[nodiscard]] BytesView entry(std::size_t at) const {
    const std::size_t begin = begin_of(at);
    const std::size_t end = begin_of(at + 1);
    KV_CHECK(begin < end && end <= entries_.size(), "a stored page is damaged");
    return {entries_.data() + begin, end - begin};
  }
  [[nodiscard]] BytesView key(std::size_t at) const {
    return is_leaf() ? item(at).key : entry(at).substr(kChildBytes);
  }
  // Of a leaf.
  [[nodiscard]] Item item(std::size_t at) const {
    const BytesView stored = entry(at);
    const std::size_t length = load<std::uint8_t>(stored.data());
    if (length >= 0x80U || length >= stored.size()) [[unlikely]] {
      return long_item(stored);
    }
    const char* const key = stored.data() + 1;
    return {.key = {key, length}, .value = {key + length, stored.size() - 1 - length}};
  }
  // Of any other page.
  [[nodiscard]] std::uint64_t child(std::size_t at) const {
    return load<std::uint64_t>(child_at(at)) & ((std::uint64_t{1} << 48U) - 1);
  }
  [[nodiscard]] std::uint64_t items_below(std::size_t at) const {
    return load<std::uint64_t>(child_at(at) + kChildBytes - sizeof(std::uint64_t)) >> 24U;
  }

  // The items in or below the entries from `first` up to `end`.
  [[nodiscard]] std::uint64_t items(std::size_t first, std::size_t end) const;
  // In a leaf, the first item whose key is not smaller. Above, the child that the key belongs to.
  [[nodiscard]] std::size_t search(BytesView wanted) const;
  // Of the keys of a page above the leaves.
  [[nodiscard]] std::vector<Head> heads() const;
  // search(); nullopt: a key has the same head. Requires: it was given its heads.
  [[nodiscard]] std::optional<std::size_t> search(Head wanted) const;
  // Asks the processor for what that will read, and for what child() will.
  void prefetch_heads() const {
    prefetch_lines(heads_, 0, size_ * sizeof(Head));
    prefetch_line(heads_ + size_ - 1);
  }
  void prefetch_child(std::size_t at) const {
    prefetch_line(bytes_.data() + kHeadBytes + at * sizeof(std::uint16_t));
    // In 32 bits, which many processors divide three times as fast.
    const auto before = static_cast<std::uint32_t>(at * entries_.size());
    prefetch_line(entries_.data() + before / static_cast<std::uint32_t>(size_));
  }

  // `fresh` in the place of the entries from `first` up to `end`.
  struct Splice {
    std::size_t first = 0;
    std::size_t end = 0;
    std::span<const BytesView> fresh{};
  };
  [[nodiscard]] Bytes spliced(const Splice& splice) const;
  // Its size, as long as this page and that one are below 64 KiB.
  [[nodiscard]] std::size_t bytes_after(const Splice& splice) const;
  // Writes such a one to `to`, which may be where this one stands.
  void splice_to(char* to, const Splice& splice) const;
  // One child has so many items more in `same`, which has this page's bytes, or is this page.
  void recount(char* same, std::size_t at, std::int64_t more) const {
    const std::uint64_t items = items_below(at) + static_cast<std::uint64_t>(more);
    std::memcpy(same + (child_at(at) - bytes_.data()) + kNumberBytes, &items, kCountBytes);
  }
  [[nodiscard]] static Bytes of(unsigned level, std::span<const BytesView> entries);

  static constexpr std::size_t kNumberBytes = 6;
  static constexpr std::size_t kCountBytes = 5;

 private:
  static constexpr unsigned kWidePage = 0x80;
  static constexpr std::size_t kChildBytes = kNumberBytes + kCountBytes;

  [[nodiscard]] static Item long_item(BytesView stored);
  template <typename Number>
  [[nodiscard]] static Number load(const char* from) {
    Number number = 0;
    std::memcpy(&number, from, sizeof(number));
    return number;
  }
  [[nodiscard, gnu::always_inline]] std::size_t begin_of(std::size_t at) const {
    if (at == 0) return 0;
    const char* const ends = bytes_.data() + kHeadBytes;
    return is_wide_ ? load<std::uint32_t>(ends + 4 * (at - 1))
                    : load<std::uint16_t>(ends + 2 * (at - 1));
  }
  [[nodiscard]] const char* child_at(std::size_t at) const {
    const std::size_t begin = begin_of(at);
    KV_CHECK(begin + kChildBytes <= entries_.size(), "a stored page is damaged");
    return entries_.data() + begin;
  }
  [[nodiscard]] std::size_t search_keys(BytesView wanted) const;

  BytesView bytes_;
  BytesView entries_;
  const Head* heads_;
  std::size_t size_ = 0;
  unsigned level_ = 0;
  bool is_wide_ = false;
};

// Entries, for Page.
[[nodiscard]] Bytes item_entry(const Item& item);
// The same, in the place of what `entry` holds.
BytesView item_entry(const Item& item, Bytes& entry);
[[nodiscard]] Bytes child_entry(std::uint64_t page, std::uint64_t items, BytesView key);
// What an item adds to a page.
[[nodiscard]] std::size_t encoded_bytes(const Item& item);

// As short as it can be: greater than `before`, and not greater than `key`.
// Requires: before < key, or both empty.
[[nodiscard]] BytesView shortest_between(BytesView before, BytesView key);

}  // namespace kvcluster::kv
