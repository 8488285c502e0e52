// The Raft log. It holds the entries after its *base*, which is the last entry that was compacted
// or replaced by a snapshot.
//
// Payloads are copied into chunks, so an entry never pins the request batch or network frame in
// which it arrived. Old applied chunks are evicted and read back on demand. The terms of all
// entries stay in memory.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <vector>

#include "base/ids.hpp"
#include "raft/log_entry.hpp"
#include "raft/log_reader.hpp"

namespace kvcluster::raft {

// Added to the size of each entry, so that byte limits also bound the number of small entries.
inline constexpr std::size_t kEntryOverheadBytes = 32;

class Log {
 public:
  // Requires: `entries` follow `base` without a gap, and their terms never decrease.
  Log(EntryId base, std::vector<Entry> entries, const LogCacheOptions& cache = {});

  // The entry before the first one. Its term is kept, so that the election restriction and the
  // consistency check work on an empty log (dissertation, 5.1).
  [[nodiscard]] EntryId base() const { return base_; }
  [[nodiscard]] Index last_index() const {
    return chunks_.empty() ? base_.index : chunks_.back().last;
  }
  [[nodiscard]] EntryId last() const;

  // Empty outside [base, last].
  [[nodiscard]] std::optional<Term> term_at(Index index) const;
  [[nodiscard]] bool contains(EntryId id) const { return term_at(id.index) == id.term; }
  // The largest id (base included) with index <= limit.index and term <= limit.term. A leader
  // resumes there after a conflict (dissertation, 3.5). Empty if it is below the base.
  [[nodiscard]] std::optional<EntryId> largest_at_most(EntryId limit) const;

  // Empty if the entry is evicted and cannot be read. Requires: base < index <= last.
  [[nodiscard]] std::optional<Entry> at(Index index) const;
  // Appends [first, last] to `out` and shares the payloads. Stops at an unreadable entry.
  void copy(Index first, Index last, std::vector<Entry>& out) const;

  // The following sizes include kEntryOverheadBytes. An evicted chunk keeps only its total size, so
  // the sizes of its entries are estimated by interpolation.
  //
  // Returns the size of (after, last]. Requires: base <= after <= last <= last_index.
  [[nodiscard]] std::size_t bytes_between(Index after, Index last) const;
  // The largest i >= first for which [first, i] fits in `max_bytes`, or `first`.
  // Requires: base < first <= last_index.
  [[nodiscard]] Index last_within(Index first, std::size_t max_bytes) const;
  // The smallest i for which (i, last] fits in `max_bytes`. Requires: base <= last <= last_index.
  [[nodiscard]] Index last_before(std::size_t max_bytes, Index last) const;
  // Size of the entries that are not evicted.
  [[nodiscard]] std::size_t memory_bytes() const;

  // Requires: `entry` follows the last entry, and its term is not lower.
  void append(const Entry& entry);
  // Removes `from` and all later entries. Requires: from > base, and `from` is not applied.
  void truncate(Index from);
  // Removes the entries up to and including `index`. Requires: base <= index <= last.
  void compact(Index index);
  // Evicts the oldest chunks until the entries through `last` fit in the cache.
  // Requires: the entries through `last` are applied and durable, and base <= last.
  void evict(Index last);
  // Empties the log, which then starts after `base`.
  void reset(EntryId base);

 private:
  // Consecutive entries of one term and kind. The first chunk may begin below the base.
  struct Chunk {
    Term term;
    EntryKind kind;
    Index first;
    Index last;
    // Running totals of entry sizes, before `first` and through `last`.
    std::uint64_t begin_bytes;
    std::uint64_t end_bytes;
    // Both are empty after eviction. Payload i is [offsets[i], offsets[i + 1]) of the buffer.
    std::shared_ptr<const Bytes> buffer;
    std::vector<std::uint32_t> offsets;

    [[nodiscard]] Entry at(Index index) const;
    [[nodiscard]] std::uint64_t bytes_through(Index index) const;
  };

  // Requires: base < index <= last_index.
  [[nodiscard]] const Chunk& chunk_of(Index index) const;
  [[nodiscard]] std::uint64_t bytes_through(Index index) const;
  // The smallest index whose running total is at least `bytes`, or last_index + 1.
  [[nodiscard]] Index first_reaching(std::uint64_t bytes) const;
  [[nodiscard]] std::optional<Entry> read_evicted(EntryId id) const;
  [[nodiscard]] Slice store(const Slice& payload);

  LogCacheOptions cache_;
  std::size_t chunk_bytes_;
  EntryId base_;
  std::deque<Chunk> chunks_;
  std::size_t evicted_chunks_ = 0;  // a prefix of chunks_
  // Receives copied payloads, and may be shared by several chunks. It is never reallocated or
  // overwritten, because slices point into it.
  std::shared_ptr<Bytes> open_buffer_;
  mutable std::vector<Entry> read_ahead_;  // the rest of the last read, in reverse order
};

}  // namespace kvcluster::raft
