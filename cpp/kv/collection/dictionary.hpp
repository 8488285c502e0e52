// A dictionary is a Sequence indexed by name. It stores the fields of a hash, the members of a set
// (with empty values), or the member index of a large sorted set.
//
// An inline dictionary preserves insertion order, as in Redis. A paged dictionary is keyed by
// hashed_name(), so that an HSCAN cursor identifies the same position on every node.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>

#include "base/bytes.hpp"
#include "kv/collection/sequence.hpp"

namespace kvcluster::kv {

// Returns hash | name. The hash is the low 6 bytes of SipHash-1-3 under StateChecksum::name_key().
[[nodiscard]] Bytes hashed_name(const Keyspace& keyspace, BytesView name);

// Returns the position of `name`, or its insertion point if it is absent.
[[nodiscard]] Sequence::Position find_name(const Sequence& names, BytesView name);
// Like find_name(), but does not load overflow pages. See Sequence::locate().
[[nodiscard]] Sequence::Position locate_name(const Sequence& names, BytesView name);
[[nodiscard]] BytesView name_of(const Sequence& names, const Item& item);

// Inserts or updates `name`. Returns true if it was inserted.
bool set_name(MutableSequence& names, BytesView name, BytesView value, WallMillis expire_at_ms = 0);
bool erase_name(MutableSequence& names, BytesView name);
// Fills an empty dictionary. The items may be views into the keyspace. Requires: distinct names.
void assign_names(MutableSequence& names, std::span<const Item> items);

// Visits about `count` names starting at `cursor`. Returns the next cursor, or 0 at the end. A full
// scan visits every name that exists for its whole duration. If the visitor returns false, the scan
// stops and the returned cursor is meaningless.
using NameVisitor = std::function<bool(BytesView name, const Item& item)>;
[[nodiscard]] std::uint64_t scan_names(const Sequence& names, std::uint64_t cursor,
                                       std::uint64_t count, const NameVisitor& visitor);

}  // namespace kvcluster::kv
