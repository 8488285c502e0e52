// The pages of collections that are too large for their key's own record. A page has a number that
// is never used again, so that a key changes its name, or goes, without a look at its pages.
//
// In Space::kPage:
//   u64 number, big-endian -> the page (page.hpp); under number 0: the newest number, varint
//
// A busy page changes many times in a moment. So pages are hashed late (unsettled_records.hpp), and
// until then a leaf is changed where it stands in the table.
//
// Every command goes through the branches, the pages above the leaves, and some never change: the
// table would read them from its checkpoint again and again. So copies of them are kept here. Their
// counts change with every item that comes or goes: in the copy alone, until write_back().
//
// Invariant: a copy is what the table has, or is newer. Then the table has an unsettled page of the
// same size, so that it knows what a checkpoint needs.
//
// The ways of the next commands are gone together and beforehand, to fetch their leaves, and kept
// so that nobody goes them twice. Invariant: of the branches on a kept way only counts have
// changed.
//
// Thread-safety: none; one owner.
#pragma once

#include <absl/container/flat_hash_map.h>
#include <absl/container/inlined_vector.h>

#include <bit>
#include <cstdint>
#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "kv/collection/page.hpp"
#include "kv/metered_table.hpp"
#include "kv/state_hash.hpp"
#include "kv/unsettled_records.hpp"

namespace kvcluster::kv {

// From a page down to a leaf.
struct Way {
  struct Step {
    std::uint64_t page;
    std::size_t index;  // of the child
    std::size_t bytes;  // of the page
  };
  // To a child of `branch`, which is `page`.
  void step(const Page& branch, std::size_t index) {
    is_first &= index == 0;
    is_last &= index + 1 == branch.size();
    Step& last = path.emplace_back();  // in place: to copy what was just written stalls
    last.page = page;
    last.index = index;
    last.bytes = branch.bytes().size();
    page = branch.child(index);
  }

  absl::InlinedVector<Step, 5> path{};
  std::uint64_t page = 0;  // where it has got to
  bool is_first = true;    // no item is before that place
  bool is_last = true;     // nor behind it
};

class Pages {
 public:
  Pages(MeteredTable& table, StateHash& hash, UnsettledRecords& unsettled)
      : table_(table), hash_(hash), unsettled_(unsettled) {}

  // Valid until the next change or write_back(). Without bytes: it was damaged, and what is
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

  // A key below a page.
  struct Sought {
    std::uint64_t root = 0;
    Page::Head head = 0;
    friend bool operator==(const Sought&, const Sought&) = default;
  };
  // As Table::prefetch(), for the leaves of these keys, as far as the copies tell. Keeps the ways
  // to them, in the place of those of the last call.
  void prefetch(std::span<const Sought> keys) const;
  // One of those, each once and in their order; valid until the next call. nullptr: none is kept.
  [[nodiscard]] const Way* way_to(Sought key) const;

  // Table::fetch() for these pages.
  [[nodiscard]] bool fetch(std::span<const std::uint64_t> numbers) const;

  // From here on the table has the newest pages.
  void write_back();
  // What it will have then in the place of `stored`.
  [[nodiscard]] BytesView newest(std::uint64_t number, BytesView stored) const;
  // At most so many wait for that.
  [[nodiscard]] std::size_t unwritten() const { return newer_.size(); }
  // The table has other pages now.
  void restored();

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
  struct Copy {
    [[nodiscard]] char* bytes() { return reinterpret_cast<char*>(memory.data() + heads); }

    // The heads and then the bytes, which stay in place while other copies are added. In one piece:
    // to translate an address often takes as long as to read it.
    std::vector<Page::Head> memory;
    Page page;                // of the two
    std::uint16_t heads = 0;  // in a list there are none: nothing is searched
    bool is_newer = false;
  };
  // Of a number: spreads those that follow each other over all bits.
  struct Spread {
    std::size_t operator()(std::uint64_t number) const {
      return std::rotr(number * 0x9E3779B97F4A7C15U, 32);
    }
  };
  struct Expected {
    Sought key;
    Way way;
    const Page* branch = nullptr;  // above the leaf; these two: while prefetch() is on the way
    std::size_t child = 0;
    bool is_kept = false;
  };
  // nullptr: there is no copy of it that has heads.
  [[nodiscard]] const Page* searchable(std::uint64_t number) const;
  // From `root` as far as a branch above the leaves. False: the copies do not tell.
  [[nodiscard]] bool pass_upper_branches(const Page* root, Expected& each) const;
  // The page has other entries now, or is gone.
  void forget(std::uint64_t number);
  [[nodiscard]] Page read(std::uint64_t number) const;
  void keep_copy(std::uint64_t number, const Page& page) const;
  void recount_in_table(std::uint64_t number, std::size_t child, std::int64_t more);
  void put(std::uint64_t number, BytesView page);

  MeteredTable& table_;
  StateHash& hash_;
  UnsettledRecords& unsettled_;
  mutable absl::flat_hash_map<std::uint64_t, Copy, Spread> branches_;
  std::vector<std::uint64_t> newer_;  // of all copies that are; some are gone
  mutable std::vector<Expected> expected_;
  mutable std::size_t next_expected_ = 0;  // those before it were asked for, or passed over
  Bytes scratch_;
  std::uint64_t changed_bytes_ = 0;
  std::uint64_t long_bytes_ = 0;
};

}  // namespace kvcluster::kv
