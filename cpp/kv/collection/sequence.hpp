// An ordered container for any number of items of any size. Lists, sets, hashes and sorted sets are
// built on it.
//
// A small sequence is a single page stored inline in the key's record. A larger one is a B+ tree
// whose branches store the item count of each subtree (page.hpp). Lookups and updates by key or by
// rank take O(log n).
//
// Items are sorted by key, compared as unsigned bytes. In a list all keys are empty, and the caller
// chooses each item's position.
//
// Record format: varint item count | varint root page | [inline page, if the root page is 0]
//
// Invariant: no leaf or branch exceeds kPageBytes. Long keys and values are stored in overflow
// pages (overflow.hpp). An inline page never refers to overflow pages.
//
// Thread-safety: none; one owner.
#pragma once

#include <absl/container/inlined_vector.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "kv/record/page.hpp"
#include "kv/state/keyspace.hpp"
#include "kv/state/overflow.hpp"

namespace kvcluster::kv {

enum class Direction : std::uint8_t { kForward, kBackward };

// Read-only access to a sequence. Views are valid until the keyspace is modified.
class Sequence {
 public:
  static constexpr std::size_t kPageBytes = Page::kMaxBytes;
  // Maximum size of the inline page, which is rewritten on every change.
  static constexpr std::size_t kMaxInlinePageBytes = 512;
  static_assert(kMaxInlinePageBytes <= kMaxInlineKeyBytes);

  [[nodiscard]] static bool fit_in_record(std::span<const Item> items);

  // `stored` is a record value that starts with an encoded sequence, or empty for an empty
  // sequence.
  Sequence(const Keyspace& keyspace, BytesView stored);
  // Opens the tree rooted at page `root`.
  Sequence(const Keyspace& keyspace, std::uint64_t items, std::uint64_t root);

  [[nodiscard]] std::uint64_t size() const { return items_; }
  [[nodiscard]] const Keyspace& keyspace() const { return keyspace_; }
  // Returns the root page number, or 0 if the sequence is inline.
  [[nodiscard]] std::uint64_t root() const { return root_; }

  // The position of an item, or an insertion point. Valid until the keyspace is modified.
  struct Position {
    struct Step {
      std::uint64_t page;
      std::size_t index;  // child index
      std::size_t bytes;  // page size
    };

    absl::InlinedVector<Step, 5> path{};  // the branches from the root to `page`
    std::uint64_t page = 0;
    Page leaf = Page();     // the content of `page`
    std::size_t index = 0;  // index in the leaf
    bool is_first = true;   // no item is before this position
    bool is_last = true;    // no item is at or after this position
    bool found = false;
    Item item{};  // set if found

    // Descends to a child. `branch` is the content of `page`.
    void step(const Page& branch, std::size_t child);
    [[nodiscard]] LeafEntry entry() const { return found ? leaf.leaf_entry(index) : LeafEntry(); }
  };
  // Returns the position of the first item whose key is >= `key`. Sets `found` on an exact match.
  [[nodiscard]] Position find(BytesView key) const;
  // Searches an unsorted inline sequence linearly. Returns the end position if `key` is absent.
  [[nodiscard]] Position find_unsorted(BytesView key) const;
  // Returns the item at `rank`, or the end position if rank == size(). Requires: rank <= size().
  [[nodiscard]] Position at(std::uint64_t rank) const;
  // Like find() and at(), but Position::item holds only the inline part. The cost does not depend
  // on the size of stored items.
  [[nodiscard]] Position locate(BytesView key) const;
  [[nodiscard]] Position locate_rank(std::uint64_t rank) const;
  // Returns the item at `pos`, including any overflow data.
  [[nodiscard]] Item load(const Position& pos) const {
    return pos.found ? load(pos.leaf, pos.index) : pos.item;
  }
  // Returns the number of items before `pos`.
  [[nodiscard]] std::uint64_t rank_of(const Position& pos) const;
  [[nodiscard]] std::uint64_t rank_of(BytesView key) const { return rank_of(locate(key)); }

  // Skips `offset` items in `direction`, then visits items until the visitor returns false.
  using Visitor = std::function<bool(const Item& item)>;
  void visit(Direction direction, std::uint64_t offset, const Visitor& visitor) const;
  // Visits up to `count` items.
  template <typename Action>
  void for_each(Direction direction, std::uint64_t offset, std::uint64_t count,
                const Action& action) const {
    if (count == 0) return;
    visit(direction, offset, [&](const Item& item) {
      action(item);
      return --count > 0;
    });
  }

 protected:
  [[nodiscard]] Page page(std::uint64_t number) const {
    if (number != 0) return keyspace_.pages().get(number);
    keyspace_.meter().tick();
    return Page(inline_page_);
  }
  [[nodiscard]] Item load(const Page& leaf, std::size_t index) const {
    return leaf.is_plain(index) ? leaf.item(index) : load_item(keyspace_, leaf.leaf_entry(index));
  }
  // Like Page::search(), for a key too long to be ordered by truncated keys alone.
  [[nodiscard]] std::size_t search_long(const Page& content, BytesView key) const;
  // Descends to a leaf. `choose` returns the index to follow in each page.
  template <typename Choose>
  void descend(Position& pos, const Choose& choose) const;
  bool visit(const Page& content, Direction direction, std::uint64_t& offset,
             const Visitor& visitor) const;

  const Keyspace& keyspace_;
  std::uint64_t items_ = 0;
  std::uint64_t root_ = 0;
  BytesView inline_page_;
};

// A writable sequence. The caller must write the key's record after modifying it. Arguments must
// not be views into the keyspace.
class MutableSequence : public Sequence {
 public:
  MutableSequence(Keyspace& keyspace, BytesView stored)
      : Sequence(keyspace, stored), keyspace_(keyspace) {}
  MutableSequence(Keyspace& keyspace, std::uint64_t items, std::uint64_t root)
      : Sequence(keyspace, items, root), keyspace_(keyspace) {}
  MutableSequence(const MutableSequence&) = delete;
  MutableSequence& operator=(const MutableSequence&) = delete;

  // Makes the sequence independent of the `stored` view.
  void copy_inline_page() { inline_page_ = inline_buffer_ = Bytes(inline_page_); }
  // Appends the record value to `out`.
  void encode(Bytes& out) const;

  // Returns true if the sequence would still be inline after put(pos, item).
  [[nodiscard]] bool fits_inline_with(const Item& item, const Position& pos) const {
    const std::size_t old = pos.found ? encoded_bytes(pos.item) : 0;
    return root_ == 0 && inline_page_.size() + encoded_bytes(item) - old <= kMaxInlinePageBytes;
  }
  // Inserts `item` at `pos`, and returns the overflow reference of its key, if any.
  // Requires: `pos` came from this sequence, and the keyspace has not been modified since.
  Overflow insert(const Position& pos, const Item& item);
  // Replaces the item at `pos`. Requires: the new key preserves the sort order.
  void replace(const Position& pos, const Item& item);
  // Replaces the item at `pos` if it was found, and inserts `item` otherwise.
  void put(const Position& pos, const Item& item) {
    if (pos.found) return replace(pos, item);
    insert(pos, item);
  }
  // Requires: the item's value is in an overflow page, so that the entry still fits into a leaf.
  void set_expiry(const Position& pos, WallMillis expire_at_ms);
  // Requires: pos.found.
  void erase(const Position& pos) { erase_in_leaf(pos, 1); }
  void erase(std::uint64_t first, std::uint64_t count);

  // These two move a list element without copying a long value. detach() erases the item at `pos`
  // and returns its leaf entry, which still owns its overflow pages. The caller must attach() it.
  [[nodiscard]] Bytes detach(const Position& pos);
  void attach(std::uint64_t rank, BytesView entry);

  // Replaces all items.
  void assign(std::span<const Item> items);
  // Like assign(), but uses pages even if the items fit into the record.
  void assign_pages(std::span<const Item> items);
  // Copies the tree rooted at `page` and returns the root of the copy.
  static std::uint64_t copy(Keyspace& keyspace, std::uint64_t page);

 private:
  static std::size_t bytes_in_page(BytesView entry) { return sizeof(std::uint16_t) + entry.size(); }
  static std::vector<BytesView> views_of(const std::vector<Bytes>& entries) {
    return {entries.begin(), entries.end()};
  }

  struct Child {
    std::uint64_t page = 0;
    std::uint64_t items = 0;  // not set unless the page was split
    Bytes key{};
    bool is_underfull = false;
  };
  using Children = absl::InlinedVector<Child, 2>;
  // Where to split an oversized page. Inserts at either end of the sequence split next to that end,
  // which keeps the other pages full.
  enum class SplitPoint : std::uint8_t { kMiddle, kBeforeLast, kAfterFirst };

  // Encodes `item` and passes the entry to `change`, along with a position that remains valid after
  // overflow pages have been added.
  template <typename Edit>
  Overflow with_entry(const Position& pos, const Item& item, const Edit& change);
  void insert_entry(const Position& pos, BytesView entry);
  // Like update_leaf(), but also frees the overflow pages of the removed entries.
  void replace_entries(const Position& pos, const Page::Splice& splice);
  // Replaces the entry at `pos` with one that owns the same overflow pages.
  void update_entry(const Position& pos, const LeafEntry& entry);
  void update_leaf(const Position& pos, const Page::Splice& splice, SplitPoint split_at);
  // Returns the resulting pages: none if `content` is empty, several if it was split, or else one.
  Children write_page(std::uint64_t number, Bytes content, SplitPoint split_at);
  Children split(std::uint64_t number, const Page& content, SplitPoint split_at);
  Children insert_in_new_leaf(const Position& pos, BytesView entry);
  // Propagates a change to the ancestors of `pos`. `delta` is the change in the item count.
  void propagate(const Position& pos, Children children, std::int64_t delta, SplitPoint split_at);
  // Merges the underfull child at `index`, which now has `items` items, with a sibling. Returns the
  // parent's new content, or nullopt if the two do not fit in one page.
  std::optional<Bytes> merge(const Page& parent, std::size_t index, std::uint64_t items);
  void set_root(Children children, bool shrinks);
  // Reuses the overflow page of the old value, so that repeated changes leave no garbage. Returns
  // false if there is no such page, or if it is so long that it must be freed lazily.
  bool overwrite_value(const Position& pos, const Item& item);
  void erase_in_leaf(const Position& pos, std::size_t count);
  std::uint64_t erase_batch(std::uint64_t first, std::uint64_t count);
  Children build_level(const Children& children, unsigned level);

  Keyspace& keyspace_;
  Bytes inline_buffer_;  // backs inline_page_ after the first modification
};

}  // namespace kvcluster::kv
