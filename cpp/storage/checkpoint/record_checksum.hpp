// LMDB has no page checksums, so every value in a checkpoint ends with a checksum of its space, key
// and contents.
#pragma once

#include <cstdint>
#include <optional>

#include "base/bytes.hpp"

namespace kvcluster::storage {

inline constexpr std::size_t kRecordChecksumBytes = 4;
// The space ID of metadata records. It is distinct from every kv::Space.
inline constexpr std::uint8_t kMetaSpace = 0xFF;

// Computes the checksum of a record. See docs/internals/format.md, "Checkpoint".
[[nodiscard]] std::uint32_t record_checksum(std::uint8_t space, BytesView key, BytesView value);

// Returns the checksum at the end of `stored` without verifying it, or 0 if there is none.
[[nodiscard]] std::uint32_t stored_checksum(BytesView stored);

// Returns `stored` without its checksum, or nullopt on a checksum mismatch.
[[nodiscard]] std::optional<BytesView> checked_value(std::uint8_t space, BytesView key,
                                                     BytesView stored);

}  // namespace kvcluster::storage
