// Overflow pages hold the keys and values that are too long for a leaf. Such a page is an empty
// leaf followed by the bytes. Exactly one leaf entry owns it.
//
// Reading a page verifies its checksum, which takes time proportional to its size. A key of 16 KiB
// or more is therefore followed by pages with its first 1/16, 1/256 and so on. With these, the cost
// of a comparison depends on the key in the request and not on the stored one.
#pragma once

#include <cstdint>
#include <vector>

#include "kv/record/page.hpp"

namespace kvcluster::kv {

class Keyspace;

[[nodiscard]] inline bool needs_overflow(const Item& item) {
  return item.key.size() > kMaxInlineKeyBytes ||
         Page::kHeaderBytes + encoded_bytes(item) > Page::kMaxBytes;
}

// Writes the overflow pages that the item needs, if any. The result borrows from the item.
[[nodiscard]] LeafEntry store_overflow(Keyspace& keyspace, const Item& item);
// Requires: the page holds a value.
void overwrite_overflow(Keyspace& keyspace, std::uint64_t page, BytesView value);
// Copies the entry's overflow pages and returns an entry that refers to the copies.
[[nodiscard]] LeafEntry copy_overflow(Keyspace& keyspace, LeafEntry entry);

// Views are valid until the keyspace changes.
[[nodiscard]] BytesView read_overflow(const Keyspace& keyspace, std::uint64_t page);
[[nodiscard]] Item load_item(const Keyspace& keyspace, const LeafEntry& entry);
// Compares the entry's full key with `target`, like BytesView::compare().
[[nodiscard]] int compare_key(const Keyspace& keyspace, const LeafEntry& entry, BytesView target);

// Appends the pages that the entries in [first, end) own: children, or overflow pages.
void append_owned_pages(const Page& page, std::size_t first, std::size_t end,
                        std::vector<std::uint64_t>& out);

}  // namespace kvcluster::kv
