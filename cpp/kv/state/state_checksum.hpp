// Defines the checksum and the cryptographic hash of the replicated state.
//
// The state checksum is a sum of element hashes, which every write updates. The elements are:
//   record     u8 space | varint key length | key | stored value, for each of kHashedSpaces
//   genesis    u8 0xF0 | payload of the log entry that created the cluster
//   membership u8 0xF1 | payload of the latest configuration entry
//   users      u8 0xF2 | one ACL LIST line per user (absent until the first ACL change)
// From feature level 2, an element's hash is the XXH3 of three u64s: its first byte, the XXH3 of
// its key (empty unless it is a record), and the XXH3 of its value or payload. At level 1 it is the
// keyed BLAKE2b-512 of the element.
//
// The state hash, or canonical digest, is computed on request. It is an unkeyed BLAKE2b-256 of the
// same data in a fixed order. Records come first, ordered by kHashedSpaces and then by key:
//   u8 space | varint key length | key | varint value length | stored value
// Genesis, membership and users follow, if present:
//   u8 0xF0, 0xF1 or 0xF2 | varint length | payload
// The digest excludes the index and the cluster time, so it can be recomputed from a dump.
#pragma once

#include <array>
#include <cstdint>

#include "base/bytes.hpp"
#include "base/digest.hpp"
#include "base/feature_level.hpp"
#include "base/siphash.hpp"
#include "kv/meter.hpp"
#include "kv/table/table.hpp"

namespace kvcluster::kv {

// Tags for elements that are not records. They are greater than every Space, to avoid collisions.
enum class StatePart : std::uint8_t { kGenesis = 0xF0, kMembership = 0xF1, kUsers = 0xF2 };

// The hashed state that is stored outside the table.
struct StateParts {
  bool has_genesis = false;
  bool has_membership = false;
  bool has_users = false;
  BytesView genesis;
  BytesView membership;
  BytesView users;
};

// Thread-safety: none; one owner.
class StateChecksum {
 public:
  StateChecksum(const HashKey& key, FeatureLevel level);
  // Returns a copy for a dry run (trial execution of a write), which maintains count() but does not
  // hash records.
  [[nodiscard]] StateChecksum counting_copy() const;

  void add(Space space, BytesView key, BytesView stored);
  // Requires: the record was added with exactly these bytes.
  void remove(Space space, BytesView key, BytesView stored);
  void add(StatePart part, BytesView payload);
  void remove(StatePart part, BytesView payload);
  void add(const StateParts& parts);
  // Removes the records that do not survive a flush, in constant time.
  void clear() { sum_ = survivors_; }

  [[nodiscard]] FeatureLevel level() const { return level_; }
  [[nodiscard]] const HashKey& key() const { return key_; }
  // The key that orders names in collections. It is the first half of the BLAKE2b-256 of "names",
  // keyed with key().
  [[nodiscard]] const SipKey& name_key() const { return name_key_; }
  [[nodiscard]] std::uint64_t count() const { return sum_.count(); }
  [[nodiscard]] Digest digest(std::uint64_t index) const { return sum_.digest(index); }
  void encode(Bytes& out) const;
  static constexpr std::size_t kEncodedSize = 2 * MultisetHash::kEncodedSize;
  // Requires: raw.size() == kEncodedSize.
  void decode(BytesView raw);

 private:
  [[nodiscard]] MultisetHash::ElementHash hash_of(Space space, BytesView key,
                                                  BytesView stored) const;
  [[nodiscard]] MultisetHash::ElementHash hash_of(StatePart part, BytesView payload) const;

  HashKey key_;
  FeatureLevel level_;
  SipKey name_key_{};
  MultisetHash sum_;
  MultisetHash survivors_;  // the elements of sum_ that survive a flush
  bool counts_only_ = false;
};

// Recomputes the checksum from scratch. O(state).
[[nodiscard]] StateChecksum recompute_state_checksum(const Table& table, const StateParts& parts,
                                                     const HashKey& key, FeatureLevel level,
                                                     Meter& meter);
// Computes the canonical digest. O(state).
[[nodiscard]] Digest canonical_digest(const Table& table, const StateParts& parts, Meter& meter);

}  // namespace kvcluster::kv
