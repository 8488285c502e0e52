// The pages of collections that are too large for their key's own record. A page has a number that
// is never used again, so that a key changes its name, or goes, without a look at its pages.
//
// In Space::kPage:
//   u64 number, big-endian -> the page (page.hpp); under number 0: the newest number, varint
//
// A busy page changes many times in a moment. So pages are hashed late (unsettled_records.hpp), and
// until then a leaf is changed where it stands in the table.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "kv/collection/page.hpp"
#include "kv/state/state_hash.hpp"
#include "kv/state/unsettled_records.hpp"
#include "kv/table/metered_table.hpp"

namespace kvcluster::kv {

class Pages {
 public:
  Pages(MeteredTable& table, StateHash& hash, UnsettledRecords& unsettled)
      : table_(table), hash_(hash), unsettled_(unsettled) {}

  // Valid until the next change. Without bytes: it was damaged, and what is
  // computed from here on is thrown away (Table::damaged). Requires: there is such a page.
  [[nodiscard]] Page get(std::uint64_t number) const;
  // Returns its number.
  std::uint64_t add(BytesView page);
  void write(std::uint64_t number, BytesView page);
  // Changes a leaf, which is `old` now, and has no more than Page::kFullBytes afterwards.
  void splice(std::uint64_t number, const Page& old, const Page::Splice& splice);
  // Page::recount() for a branch.
  void recount(std::uint64_t number, std::size_t child, std::int64_t more);
  void erase(std::uint64_t number);

  // Table::fetch() for these pages.
  [[nodiscard]] bool fetch(std::span<const std::uint64_t> numbers) const;

  // For whoever makes a short entry or record: it spares an allocation.
  [[nodiscard]] Bytes& scratch() { return scratch_; }

  // Since this object was made, by the entries alone.
  [[nodiscard]] std::uint64_t changed_bytes() const { return changed_bytes_; }
  // The same for overflow pages that are larger than a leaf.
  [[nodiscard]] std::uint64_t long_bytes() const { return long_bytes_; }
  static constexpr std::size_t kLongBytes = 16U << 10U;

  // Convert between page numbers and keys of Space::kPage.
  [[nodiscard]] static Bytes key_of(std::uint64_t number);
  [[nodiscard]] static std::uint64_t number_in(BytesView key);

 private:
  void put(std::uint64_t number, BytesView page);

  MeteredTable& table_;
  StateHash& hash_;
  UnsettledRecords& unsettled_;
  Bytes scratch_;
  std::uint64_t changed_bytes_ = 0;
  std::uint64_t long_bytes_ = 0;
};

}  // namespace kvcluster::kv
