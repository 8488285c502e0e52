#include "kv/state/overflow.hpp"

#include <algorithm>

#include "kv/state/keyspace.hpp"

namespace kvcluster::kv {
namespace {

constexpr std::size_t kPrefixPageRatio = 16;
constexpr std::size_t kMinPrefixPageBytes = 1024;

// The number of prefix pages of a key that hold at least `min_bytes`.
std::uint64_t prefix_page_count(Overflow key, std::size_t min_bytes = 0) {
  std::uint64_t count = 0;
  for (std::size_t bytes = key.bytes / kPrefixPageRatio;
       bytes >= std::max(min_bytes, kMinPrefixPageBytes); bytes /= kPrefixPageRatio) {
    ++count;
  }
  return count;
}

// `bytes` may be a view into the keyspace.
Overflow add_overflow_page(Keyspace& keyspace, BytesView bytes) {
  return {.page = keyspace.pages().add(Bytes(Page::kEmptyLeaf).append(bytes)),
          .bytes = static_cast<std::uint32_t>(bytes.size())};
}

// The pages get consecutive numbers.
Overflow add_key_pages(Keyspace& keyspace, BytesView key) {
  const Overflow full_key = add_overflow_page(keyspace, key);
  for (std::uint64_t left = prefix_page_count(full_key); left > 0; --left) {
    key = key.substr(0, key.size() / kPrefixPageRatio);
    add_overflow_page(keyspace, key);
  }
  return full_key;
}

}  // namespace

LeafEntry store_overflow(Keyspace& keyspace, const Item& item) {
  LeafEntry entry{item};
  if (!needs_overflow(item)) return entry;
  if (item.key.size() > kMaxInlineKeyBytes) {
    entry.long_key = add_key_pages(keyspace, item.key);
    entry.item.key = item.key.substr(0, kKeyPrefixBytes);
  }
  if (item.value.size() > kKeyPrefixBytes) {
    entry.long_value = add_overflow_page(keyspace, item.value);
    entry.item.value = {};
  }
  return entry;
}

void overwrite_overflow(Keyspace& keyspace, std::uint64_t page, BytesView value) {
  keyspace.pages().write(page, Bytes(Page::kEmptyLeaf).append(value));
}

LeafEntry copy_overflow(Keyspace& keyspace, LeafEntry entry) {
  if (entry.long_key) {
    entry.long_key = add_key_pages(keyspace, Bytes(read_overflow(keyspace, entry.long_key.page)));
  }
  if (entry.long_value) {
    entry.long_value = add_overflow_page(keyspace, read_overflow(keyspace, entry.long_value.page));
  }
  return entry;
}

BytesView read_overflow(const Keyspace& keyspace, std::uint64_t page) {
  return keyspace.pages().get(page).bytes().substr(Page::kHeaderBytes);
}

Item load_item(const Keyspace& keyspace, const LeafEntry& entry) {
  Item item = entry.item;
  if (entry.long_key) item.key = read_overflow(keyspace, entry.long_key.page);
  if (entry.long_value) item.value = read_overflow(keyspace, entry.long_value.page);
  return item;
}

int compare_key(const Keyspace& keyspace, const LeafEntry& entry, BytesView target) {
  if (!entry.long_key || !target.starts_with(entry.item.key)) return entry.item.key.compare(target);
  const std::uint64_t shortest = prefix_page_count(entry.long_key, target.size() + 1);
  return read_overflow(keyspace, entry.long_key.page + shortest).compare(target);
}

void append_owned_pages(const Page& page, std::size_t first, std::size_t end,
                        std::vector<std::uint64_t>& out) {
  for (std::size_t index = first; index < end; ++index) {
    if (!page.is_leaf()) {
      out.push_back(page.child(index));
    } else if (!page.is_plain(index)) {
      const LeafEntry entry = page.leaf_entry(index);
      const std::uint64_t key_pages = entry.long_key ? 1 + prefix_page_count(entry.long_key) : 0;
      for (std::uint64_t i = 0; i < key_pages; ++i) out.push_back(entry.long_key.page + i);
      if (entry.long_value) out.push_back(entry.long_value.page);
    }
  }
}

}  // namespace kvcluster::kv
