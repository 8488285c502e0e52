// The pages of collections that are too large for their key's own record. A page has a number that
// is never used again, so that a key changes its name, or goes, without a look at its pages.
//
// In kStream, where no element of a stream has such a key:
//   0xFF | u64 number, big-endian -> the page (page.hpp); under number 0: the newest number, varint
//
// A busy page changes many times in a moment. So pages are hashed late: unsettled_records.hpp.
//
// Every command goes through the branches, the pages above the leaves, and some never change: the
// table would read them from its checkpoint again and again. So copies of them are kept here. Their
// counts change with every item that comes or goes: in the copy alone, until write_back().
//
// Invariant: a copy is what the table has, or is newer. Then the table has an unsettled page of the
// same size, so that it knows what a checkpoint needs, and nothing can be undone.
//
// Thread-safety: none; one owner.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstdint>
#include <vector>

#include "base/bytes.hpp"
#include "kv/state_hash.hpp"
#include "kv/undoable_table.hpp"
#include "kv/unsettled_records.hpp"

namespace kvcluster::kv {

class Pages {
 public:
  Pages(UndoableTable& table, StateHash& hash, UnsettledRecords& unsettled)
      : table_(table), hash_(hash), unsettled_(unsettled) {}

  // Valid until the next change or write_back(). Empty: it was damaged, and what is computed from
  // here on is thrown away (Table::damaged). Requires: there is such a page.
  [[nodiscard]] BytesView get(std::uint64_t number) const;
  // Returns its number.
  std::uint64_t add(BytesView page);
  void write(std::uint64_t number, BytesView page);
  // Page::recount() for a branch.
  void recount(std::uint64_t number, std::size_t child, std::uint64_t items);
  void erase(std::uint64_t number);

  // From here on the table has the newest pages.
  void write_back();
  // At most so many wait for that.
  [[nodiscard]] std::size_t unwritten() const { return newer_.size(); }
  // The table has other pages now.
  void restored();

  // Since this object was made, by the entries alone.
  [[nodiscard]] std::uint64_t changed_bytes() const { return changed_bytes_; }

  // Where a page stands in kStream, and which one stands there.
  [[nodiscard]] static Bytes key_of(std::uint64_t number);
  [[nodiscard]] static std::uint64_t number_in(BytesView key);

 private:
  struct Copy {
    std::vector<char> bytes;  // no string: they must stay in place while other copies are added
    bool is_newer = false;

    [[nodiscard]] BytesView view() const { return {bytes.data(), bytes.size()}; }
  };
  void put(std::uint64_t number, BytesView page);

  UndoableTable& table_;
  StateHash& hash_;
  UnsettledRecords& unsettled_;
  mutable absl::flat_hash_map<std::uint64_t, Copy> branches_;
  std::vector<std::uint64_t> newer_;  // of all copies that are; some are gone
  std::uint64_t changed_bytes_ = 0;
  mutable unsigned reads_ = 0;  // for LongWork
};

}  // namespace kvcluster::kv
