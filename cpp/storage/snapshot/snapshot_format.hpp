// The snapshot stream format: a header, the records in key order, and a trailer with record counts
// and a digest. See docs/internals/format.md, "Snapshot stream".
#pragma once

#include <array>
#include <cstdint>
#include <optional>

#include "base/bytes.hpp"
#include "base/digest.hpp"
#include "base/result.hpp"
#include "kv/table/table.hpp"
#include "storage/checkpoint/checkpoint.hpp"
#include "storage/directory/identity.hpp"

namespace kvcluster::storage {

inline constexpr std::array<char, 4> kSnapshotMagic = {'K', 'V', 'S', 'N'};
inline constexpr std::uint16_t kSnapshotVersion = 4;
inline constexpr std::size_t kSnapshotPrefixBytes = 32;  // fixed-size part of the header
inline constexpr std::size_t kMaxSnapshotMetaBytes = 16U << 20U;
// A record can hold a key and a value that each came in a request of the maximum size.
inline constexpr std::size_t kMaxSnapshotValueBytes = 512U << 20U;
inline constexpr std::size_t kRecordPrefixBytes = 1 + 2 + 4;
inline constexpr std::uint8_t kTrailerTag = 0xFF;  // replaces the space byte of a record
inline constexpr std::size_t kTrailerBytes = 1 + 8 * kv::kSpaceCount + 32;

using SpaceCounts = std::array<std::uint64_t, kv::kSpaceCount>;

// How far a stream has advanced. A stream does not state its length, but its header has the size of
// the data, so both numbers are in the units of kv::DataSizes.
struct SnapshotPosition {
  std::uint64_t done = 0;
  std::uint64_t total = 0;
};
// Converts the length of a stream's prefix, which holds `records`, to those units.
[[nodiscard]] std::uint64_t data_size_of(std::uint64_t stream_bytes, const SpaceCounts& records);

struct SnapshotRecord {
  kv::Space space = kv::Space::kData;
  BytesView key;
  BytesView value;
};

void encode_snapshot_header(const ClusterId& cluster, const CheckpointMeta& meta, Bytes& out);
void encode_snapshot_record(const SnapshotRecord& record, Bytes& out);
// Encodes the trailer except for its last field, which is the digest of all preceding bytes.
void encode_snapshot_counts(const SpaceCounts& counts, Bytes& out);

struct SnapshotHeader {
  ClusterId cluster{};
  CheckpointMeta meta;
};

// These functions consume one item from the front of `in`. They return nullopt if more input is
// needed.
// Errors: kCorruption, kVersionMismatch.
[[nodiscard]] Result<std::optional<SnapshotHeader>> consume_snapshot_header(BytesView& in);
[[nodiscard]] Result<std::optional<SnapshotRecord>> consume_snapshot_record(BytesView& in);

// Returns a kCorruption error with the detail `what`.
[[nodiscard]] std::unexpected<Error> malformed_snapshot(std::string_view what);

}  // namespace kvcluster::storage
