// Sequences in which things are found by name: the fields of a hash, the members of a set (with
// empty values), and the members of a long sorted set.
//
// A short one keeps the order in which the names came, as Redis does. A long one is ordered by a
// hash of the name, so that a cursor of HSCAN leads any node to the same place; there the key of an
// item is hash | name (name_hashes.hpp).
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>

#include "base/bytes.hpp"
#include "kv/collection/sequence.hpp"

namespace kvcluster::kv {

// Where a name is, or belongs.
[[nodiscard]] Sequence::Place find_name(const Sequence& names, BytesView name);
// Like find_name(), by Sequence::locate().
[[nodiscard]] Sequence::Place locate_name(const Sequence& names, BytesView name);
[[nodiscard]] BytesView name_of(const Sequence& names, const Item& item);

// True when it was not there.
bool set_name(ChangingSequence& names, BytesView name, BytesView value);
bool erase_name(ChangingSequence& names, BytesView name);
// Fills an empty dictionary. The items may be views into the keyspace. Requires: distinct names.
void assign_names(ChangingSequence& names, std::span<const Item> items);

// Some names from a cursor on, and the next cursor; 0: that was all. Who goes on so meets every
// name that is there all the time. False from the visitor ends it, and the cursor is of no use.
using NameVisitor = std::function<bool(BytesView name, BytesView value)>;
[[nodiscard]] std::uint64_t scan_names(const Sequence& names, std::uint64_t cursor,
                                       std::uint64_t count, const NameVisitor& visitor);

// The leaves in which names are about to be looked for, to bring them near all at once. Changes
// nothing but the time.
class ExpectedLeaves {
 public:
  explicit ExpectedLeaves(const Keyspace& keyspace) : keyspace_(keyspace) {}

  // `key`: of database 0, whatever it holds. It must outlive this object. `score`: the member's new
  // one, as a key; empty: none.
  void add(BytesView key, BytesView name, BytesView score);
  void prefetch();

 private:
  const Keyspace& keyspace_;
  BytesView key_;                 // the last one
  std::uint64_t root_ = 0;        // of its dictionary; 0: it has none in pages
  std::uint64_t order_root_ = 0;  // likewise, of a sorted set's order
  absl::InlinedVector<Pages::Sought, 2 * Table::kPrefetchedKeys> names_;
};

}  // namespace kvcluster::kv
