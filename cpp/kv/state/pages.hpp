// Stores the pages of collections that are too large for their key's record. Pages are addressed by
// numbers that are never reused, so renaming or deleting a key does not touch them.
//
// Space::kPage: u64 number, big-endian -> the page (page.hpp)
// Number 0 holds the highest page number, as a varint.
//
// Pages change often, so they are edited in place and their hashing is deferred.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>

#include "base/bytes.hpp"
#include "kv/record/page.hpp"
#include "kv/state/hashed_table.hpp"

namespace kvcluster::kv {

class Pages {
 public:
  explicit Pages(HashedTable& records) : records_(records) {}

  // The view is valid until the next change of the table. Requires: the page exists.
  [[nodiscard]] Page get(std::uint64_t number) const;
  // Returns the number of the new page.
  std::uint64_t add(BytesView page);
  void write(std::uint64_t number, BytesView page);
  // Edits a leaf whose current content is `old`. Requires: the result fits in Page::kMaxBytes.
  void splice(std::uint64_t number, const Page& old, const Page::Splice& splice);
  // Adds `delta` to the item count of one child of a branch.
  void adjust_count(std::uint64_t number, std::size_t child, std::int64_t delta);
  void erase(std::uint64_t number);

  // A reusable buffer for encoding a short entry or record.
  [[nodiscard]] Bytes& scratch() { return scratch_; }

 private:
  HashedTable& records_;
  Bytes scratch_;
};

}  // namespace kvcluster::kv
