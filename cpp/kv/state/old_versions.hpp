// The records that recent entries have replaced, from which a read can see an earlier state
// (machine/past_read.hpp). Every node keeps them in memory. They are not replicated state.
//
// Only a read before a proxy's write needs them. They are therefore kept from such a write on,
// until the memory limit has displaced the last one. A write only appends its old record. The
// versions are indexed when a read needs them.
//
// Thread-safety: none; one owner.
#pragma once

#include <absl/container/btree_set.h>
#include <absl/functional/function_ref.h>

#include <cstddef>
#include <deque>
#include <optional>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "kv/meter.hpp"
#include "kv/table/space.hpp"

namespace kvcluster::kv {

class OldVersions {
 public:
  // The views are valid until the next add() or clear().
  struct Version {
    Space space;
    BytesView key;
    Index replaced_at;
    std::optional<BytesView> value{};  // nullopt if the record did not exist
  };

  void set_max_bytes(std::size_t bytes) { max_bytes_ = bytes; }
  // Includes the space for a complete index.
  [[nodiscard]] std::size_t bytes() const { return bytes_; }

  void begin_entry(Index index, bool is_proxied);
  [[nodiscard]] bool is_recording() const { return last_proxied_ > dropped_through_; }
  // Called before the current entry changes a record. Requires: is_recording().
  void add(Space space, BytesView key, std::optional<BytesView> value);
  // Forgets everything, because the entries through `index` cannot be undone.
  void clear(Index index);
  void clear() { clear(current_); }

  // Returns true if all changes of the entries from `index` on are here.
  [[nodiscard]] bool covers(Index index) const {
    return dropped_through_ < index && index <= last_proxied_;
  }
  // Indexes the versions that the entries from `index` on have replaced. Requires: covers(index).
  void index_from(Index index, Meter& meter);
  // Returns the first indexed version in `space` that is not less than the arguments. The versions
  // are ordered by key, and then by `replaced_at`.
  [[nodiscard]] std::optional<Version> lower_bound(Space space, BytesView key, Index index) const;

 private:
  struct Chunk {
    Bytes versions;  // never reallocated
    Index last;      // the entry that replaced the last version
    std::size_t bytes = 0;
  };
  // Compares versions, which may be encoded.
  struct Order {
    using is_transparent = void;
    bool operator()(const auto& a, const auto& b) const;
  };

  // Visits the versions that the entries in [first, end) have replaced, oldest first.
  void for_each(Index first, Index end, absl::FunctionRef<void(const char*)> visit) const;
  void drop_oldest_chunk();

  std::deque<Chunk> chunks_;
  // Holds the first version of each record for each entry in [indexed_from_, indexed_end_).
  absl::btree_set<const char*, Order> index_;
  Index indexed_from_;
  Index indexed_end_;
  Index current_;
  Index last_proxied_;
  Index dropped_through_;
  std::size_t bytes_ = 0;
  std::size_t max_bytes_ = std::size_t{16} << 20U;
};

}  // namespace kvcluster::kv
