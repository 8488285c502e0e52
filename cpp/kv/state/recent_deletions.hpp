// Remembers which keys were deleted recently. A key that is missing at both WATCH and EXEC has no
// record, so only this history shows whether it existed in between.
//
// A deletion is stored as a keyed 64-bit hash of the key, and the revision of the erased record.
// That revision, unlike the index of the deletion, does not make a key count as changed if it had
// expired before WATCH and was freed afterwards.
//
// Deletions are collected in blocks, so that only one in kBlockDeletions writes to the table. Full
// blocks form a ring in Space::kDatabase, and the current block is saved with Meta. Both are
// replicated state, so every node reaches the same verdict, also after a restart.
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>
#include <span>

#include "base/bytes.hpp"
#include "base/codec.hpp"
#include "kv/database.hpp"
#include "kv/state/named_records.hpp"

namespace kvcluster::kv {

class RecentDeletions {
 public:
  // A full block fits in one 4 KiB page of the checkpoint. The ring holds 100,000 deletions.
  static constexpr std::uint64_t kBlockDeletions = 250;
  static constexpr std::uint64_t kRingBlocks = 400;

  // Format: varint number | varint earlier_revision | bytes deletions
  struct Block {
    void encode(Encoder& out) const;
    [[nodiscard]] static Block decode(Decoder& in);

    std::uint64_t number = 0;
    // An upper bound on the revisions of all deletions before this block.
    std::uint64_t earlier_revision = 0;
    Bytes deletions{};  // each is u64 hash | u64 revision
  };

  explicit RecentDeletions(HashedTable& records) : records_(records) {}
  // Forks `base` for a dry run.
  RecentDeletions(const RecentDeletions& base, HashedTable& records)
      : records_(records), current_(base.current_) {}

  // May write to the table.
  void add(Database database, BytesView key, std::uint64_t revision);

  struct MissingKey {
    Database database = 0;
    BytesView key;
    std::uint64_t since = 0;  // a log index at which the key was missing
  };
  // Returns true if one of the keys was written after its `since` and then deleted. Also returns
  // true if that cannot be ruled out, because such a deletion of any key has been forgotten. Reads
  // the ring at most once, regardless of the number of keys.
  [[nodiscard]] bool may_have_existed(std::span<const MissingKey> keys) const;

  [[nodiscard]] const Block& current() const { return current_; }
  // Called after the table was replaced or cleared.
  void restore(const Block& current) { current_ = current; }

 private:
  [[nodiscard]] std::uint64_t hash_of(Database database, BytesView key) const;

  HashedTable& records_;
  Block current_;
};

}  // namespace kvcluster::kv
