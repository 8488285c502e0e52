// Bulk construction of a sequence, from sorted items or by copying a tree.
#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "kv/collection/sequence.hpp"

namespace kvcluster::kv {

bool Sequence::fit_in_record(std::span<const Item> items) {
  std::size_t bytes = Page::kHeaderBytes;
  for (const Item& item : items) {
    bytes += encoded_bytes(item);
    if (bytes > kMaxInlinePageBytes) return false;
  }
  return true;
}

void MutableSequence::assign(std::span<const Item> items) {
  if (!fit_in_record(items)) return assign_pages(items);
  erase(0, items_);
  for (const Item& item : items) insert(locate_rank(items_), item);
}

void MutableSequence::assign_pages(std::span<const Item> items) {
  if (root_ != 0) keyspace_.garbage().push_tree(root_);
  items_ = items.size();
  Children leaves;
  std::vector<Bytes> entries;  // entries of the next leaf, which starts at items[first]
  std::size_t first = 0;
  std::size_t bytes = Page::kHeaderBytes;
  const auto add_leaf = [&] {
    Child leaf{.page = keyspace_.pages().add(Page::build(0, views_of(entries))),
               .items = entries.size()};
    if (first > 0) leaf.key = shortest_separator(items[first - 1].key, items[first].key);
    leaves.push_back(std::move(leaf));
    first += entries.size();
    entries.clear();
    bytes = Page::kHeaderBytes;
  };
  for (const Item& item : items) {
    Bytes entry = encode_leaf_entry(store_overflow(keyspace_, item));
    if (bytes + bytes_in_page(entry) > kPageBytes) add_leaf();
    bytes += bytes_in_page(entry);
    entries.push_back(std::move(entry));
  }
  if (!entries.empty()) add_leaf();
  set_root(std::move(leaves), /*shrinks=*/false);
}

std::uint64_t MutableSequence::copy(Keyspace& keyspace, std::uint64_t page) {
  const Bytes bytes(keyspace.pages().get(page).bytes());  // adding a page invalidates views
  const Page content(bytes);
  std::vector<Bytes> copies;
  copies.reserve(content.size());
  for (std::size_t i = 0; i < content.size(); ++i) {
    copies.push_back(content.is_leaf()
                         ? encode_leaf_entry(copy_overflow(keyspace, content.leaf_entry(i)))
                         : encode_child_entry(copy(keyspace, content.child(i)),
                                              content.subtree_items(i), content.key(i)));
  }
  return keyspace.pages().add(Page::build(content.level(), views_of(copies)));
}

}  // namespace kvcluster::kv
