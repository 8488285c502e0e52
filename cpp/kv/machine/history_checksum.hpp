// A checksum of all applied entries. Integers are little-endian.
//
// Up to and including the entry that sets feature level 2, it is the BLAKE2b-256 of the
// concatenated entries, each encoded as
//   u64 term | u64 index | u8 EntryType | u32 payload size | payload
// The XXH3 of that digest then starts a chain. Each later entry replaces the chain by the XXH3 of
//   u64 chain | u64 term | u64 index | u64 EntryType | u64 XXH3 of the payload
//
// Thread-safety: none; one owner.
#pragma once

#include <cstdint>
#include <optional>

#include "base/bytes.hpp"
#include "base/digest.hpp"
#include "base/ids.hpp"
#include "kv/meter.hpp"

namespace kvcluster::kv {

class HistoryChecksum {
 public:
  // Mirrors the log's entry types. The values are hashed, so do not change or reuse them.
  enum class EntryType : std::uint8_t {
    kEmpty = 0,
    kCommand = 1,
    kConfiguration = 2,
    kGenesis = 3
  };

  void add(Term term, Index index, EntryType type, BytesView payload, Meter& meter);
  // Does nothing if the chain has already started.
  void start_chain();
  // A chain is reported as its BLAKE2b-256, so that the result has the same size at every level.
  [[nodiscard]] Digest digest() const;

  // Appends the chain as a u64, or the longer state of Blake2b256 if there is no chain.
  void encode(Bytes& out) const;
  // Returns nullopt if `raw` is malformed.
  [[nodiscard]] static std::optional<HistoryChecksum> decode(BytesView raw);

 private:
  Blake2b256 entries_;  // unused once the chain has started
  std::optional<std::uint64_t> chain_;
};

}  // namespace kvcluster::kv
