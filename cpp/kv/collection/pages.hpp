// The pages of collections that are too large for their key's own record. A page has a number that
// is never used again, so that a key changes its name, or goes, without a look at its pages.
//
// In kStream, where no element of a stream has such a key:
//   0xFF | u64 number, big-endian -> the page (page.hpp); under number 0: the newest number, varint
//
// A busy page changes many times in a moment. So the state hash hears of pages only when somebody
// asks for it: settle().
//
// Every command goes through the branches, the pages above the leaves, and some never change: the
// table would read them from its checkpoint again and again. So copies of them are kept here.
// Invariant: a copy is what the table has.
//
// Thread-safety: none; one owner.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/flat_hash_set.h>

#include <cstdint>
#include <span>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "kv/state_hash.hpp"
#include "kv/undoable_table.hpp"

namespace kvcluster::kv {

class Pages {
 public:
  Pages(UndoableTable& table, StateHash& hash) : table_(table), hash_(hash) {}

  // Valid until the next change or settle(). Empty: it was damaged, and what is computed from here
  // on is thrown away (Table::damaged). Requires: there is such a page.
  [[nodiscard]] BytesView get(std::uint64_t number) const;
  // Returns its number.
  std::uint64_t add(BytesView page);
  void write(std::uint64_t number, BytesView page);
  // Page::recount() for a branch.
  void recount(std::uint64_t number, std::size_t child, std::uint64_t items);
  void erase(std::uint64_t number);

  // From here on the state hash is that of what is in the table.
  void settle();
  // Pages that the hash does not know of.
  [[nodiscard]] std::uint64_t unsettled() const { return unsettled_.size(); }
  // The table has other pages now, and the hash knows them.
  void restored();

  // Since this object was made, by the entries alone.
  [[nodiscard]] std::uint64_t changed_bytes() const { return changed_bytes_; }

  // As in UndoableTable; the owner does the same with the table and the hash.
  void begin() { records_ = true; }
  void keep();
  void undo();

  // Where a page stands in kStream, and which one stands there.
  [[nodiscard]] static Bytes key_of(std::uint64_t number);
  [[nodiscard]] static std::uint64_t number_in(BytesView key);

 private:
  void prefetch(std::span<const std::uint64_t> numbers) const;
  void put(std::uint64_t number, BytesView page);
  void touch(std::uint64_t number, BytesView key);
  void unhash(BytesView key);

  UndoableTable& table_;
  StateHash& hash_;
  absl::flat_hash_set<std::uint64_t> unsettled_;  // all are there
  // Not strings: their bytes must stay in place while others are added.
  mutable absl::flat_hash_map<std::uint64_t, std::vector<char>> branches_;
  std::uint64_t changed_bytes_ = 0;
  mutable unsigned reads_ = 0;  // for LongWork
  bool records_ = false;
  std::vector<std::pair<std::uint64_t, bool>> journal_;  // of unsettled_: whether it came
};

}  // namespace kvcluster::kv
