// An in-memory table of the changes since the last checkpoint, in the same key order as the
// checkpoint.
//
// Thread-safety: writes require exclusive access. After freeze(), any thread may iterate. find()
// updates a cache, so only the owning thread may call it.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <array>
#include <cstdint>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "kv/table/table.hpp"
#include "storage/table/entry_order.hpp"
#include "storage/table/memtable_entry.hpp"

namespace kvcluster::storage {

class Memtable {
 public:
  // The hash function for point lookups. The hash table is never iterated, so the choice affects
  // only performance.
  using Hash = std::uint64_t (*)(BytesView key);

  Memtable();
  explicit Memtable(Hash hash) : hash_(hash) {}

  // Returns the entry for `key`, which may be a tombstone, or null if there is none.
  [[nodiscard]] const MemtableEntry* find(kv::Space space, BytesView key) const;
  void put(kv::Space space, BytesView key, BytesView value);
  [[nodiscard]] bool edit(kv::Space space, BytesView key, const kv::Table::Edit& edit);
  void erase(kv::Space space, BytesView key);
  // Removes the entry for `key` without leaving a tombstone.
  void remove_entry(kv::Space space, BytesView key);
  // Removes the entries of the spaces that do not survive a flush, and hides their lower layers.
  void clear();

  // Makes concurrent iteration safe until the next modification.
  void freeze();

  // Loads the entries of these keys into the CPU cache, overlapping the cache misses.
  void prefetch(kv::Space space, std::span<const BytesView> keys) const;

  [[nodiscard]] const EntryOrder& ordered(kv::Space space) const { return space_of(space).ordered; }
  [[nodiscard]] bool is_cleared() const { return is_cleared_; }
  // Returns true if clear() has made the records of `space` in lower layers obsolete.
  [[nodiscard]] bool hides_lower_layers(kv::Space space) const {
    return is_cleared_ && !kv::spec_of(space).survives_flush;
  }
  [[nodiscard]] std::size_t entries() const { return entries_; }
  // Returns the size of all entries plus an estimated overhead per entry.
  [[nodiscard]] std::size_t memory_bytes() const { return memory_bytes_; }

 private:
  struct IdentityHash {
    std::size_t operator()(std::uint64_t hash) const { return hash; }
  };
  // The entries of one key space. The hash table serves point lookups, so overwriting a hot key
  // takes one probe. The B-tree provides order and is updated only when an entry is added, removed
  // or reallocated. Entries with equal hashes, which are rare, form a linked list.
  struct Entries {
    static constexpr unsigned kShardBits = 7;
    EntryOrder ordered;
    // Caches the last lookup, because a write looks up its key two or three times.
    mutable MemtableEntry* cached = nullptr;
    // Sharded by the top bits of the hash. Rehashing a single table would stall for milliseconds. A
    // few shards would too, because they all grow at about the same time and page-fault on the new
    // memory.
    std::array<absl::flat_hash_map<std::uint64_t, MemtableEntry*, IdentityHash>, 1U << kShardBits>
        shards;

    [[nodiscard]] bool is_cached(BytesView key) const {
      return cached != nullptr && cached->key() == key;
    }
    [[nodiscard]] auto& shard_for(std::uint64_t hash) { return shards[hash >> (64 - kShardBits)]; }
    [[nodiscard]] auto& shard_for(std::uint64_t hash) const {
      return shards[hash >> (64 - kShardBits)];
    }
  };
  [[nodiscard]] const Entries& space_of(kv::Space space) const {
    return spaces_[static_cast<std::size_t>(space)];
  }
  // Tries the most recently found entry before the hash table.
  [[nodiscard]] MemtableEntry* lookup(kv::Space space, BytesView key) const;
  [[nodiscard]] static MemtableEntry* find(const Entries& entries, std::uint64_t hash,
                                           BytesView key);
  // Returns an entry for `key` that can hold `value_bytes`, allocating or reallocating it if
  // necessary.
  MemtableEntry& entry_for(kv::Space space, BytesView key, std::size_t value_bytes);
  void link(Entries& entries, std::uint64_t hash, MemtableEntry::Ptr entry);
  void relink(Entries& entries, std::uint64_t hash, MemtableEntry& old, MemtableEntry::Ptr entry);
  void unlink(Entries& entries, std::uint64_t hash, MemtableEntry& entry);

  Hash hash_;
  std::array<Entries, kv::kSpaceCount> spaces_;
  bool is_cleared_ = false;
  std::size_t entries_ = 0;
  std::size_t memory_bytes_ = 0;
};

}  // namespace kvcluster::storage
