#include "storage/directory/repair_marker.hpp"

#include <algorithm>
#include <string>

#include "base/codec.hpp"
#include "base/crc32c.hpp"

namespace kvcluster::storage {

namespace {

// docs/internals/format.md, "REPAIR".
constexpr BytesView kRepairMagic = "KVRP";
constexpr std::uint16_t kRepairVersion = 1;
constexpr std::size_t kMaxRepairMarkerBytes = 1U << 20U;

Result<RepairMarker> decode(BytesView in) {
  const auto corruption = [] {
    return fail(ErrorCode::kCorruption,
                std::string(kRepairMarkerFile) +
                    ": the file (offset 0) is corrupt, so the entries that this node acknowledged "
                    "are unknown. Restore it, or see docs/runbooks/members.md#a-dead-node");
  };
  if (in.size() < sizeof(std::uint32_t)) return corruption();
  Decoder checksum(in.substr(in.size() - sizeof(std::uint32_t)));
  in.remove_suffix(sizeof(std::uint32_t));
  if (checksum.u32() != crc32c(in)) return corruption();
  Decoder decoder(in);
  if (decoder.raw(kRepairMagic.size()) != kRepairMagic) return corruption();
  if (decoder.u16() != kRepairVersion) {
    return fail(ErrorCode::kVersionMismatch,
                std::string(kRepairMarkerFile) + ": written by a newer version");
  }
  RepairMarker marker;
  marker.floor.term = Term(decoder.u64());
  marker.floor.index = Index(decoder.u64());
  auto configuration = raft::decode_configuration(decoder.bytes());
  marker.genesis = Bytes(decoder.bytes());
  marker.cause = std::string(decoder.bytes());
  if (!decoder.finished() || !configuration) return corruption();
  marker.configuration = std::move(*configuration);
  return marker;
}

}  // namespace

bool has_reached_floor(const raft::EntryId& floor, const raft::CoreStatus& core) {
  const Index end = std::min(floor.index, core.last_log.index);
  return core.last_log >= floor && core.durable_index >= end && core.applied >= end;
}

Status write_repair_marker(Disk& disk, const RepairMarker& marker, const char* file) {
  Bytes configuration;
  raft::encode(marker.configuration, configuration);
  Bytes out;
  Encoder encoder(out);
  encoder.raw(kRepairMagic);
  encoder.u16(kRepairVersion);
  encoder.u64(marker.floor.term.value());
  encoder.u64(marker.floor.index.value());
  encoder.bytes(configuration);
  encoder.bytes(marker.genesis);
  encoder.bytes(marker.cause);
  encoder.u32(crc32c(out));
  return replace_file(disk, file, out);
}

Result<std::optional<RepairMarker>> read_repair_marker(Disk& disk, const char* file) {
  auto bytes = read_file(disk, file, kMaxRepairMarkerBytes);
  if (!bytes) {
    if (bytes.error().code == ErrorCode::kNotFound) return std::optional<RepairMarker>();
    return std::unexpected(std::move(bytes).error());
  }
  auto marker = decode(*bytes);
  if (!marker) return std::unexpected(std::move(marker).error());
  return std::optional<RepairMarker>(std::move(*marker));
}

// Replaces an existing file, because the sync of its directory entry may have failed.
Status begin_refetch(Disk& disk) { return replace_file(disk, kRefetchMarkerFile, {}); }

Status end_refetch(Disk& disk) {
  const auto refetching = disk.exists(kRefetchMarkerFile);
  if (!refetching) return std::unexpected(refetching.error());
  if (!*refetching) return {};
  KV_TRY(disk.remove(kRefetchMarkerFile));
  return disk.sync_directory("");
}

Status remove_repair_marker(Disk& disk) {
  // Remove REPAIR first. If a crash left REPAIR without REFETCHING, the repair would start over.
  KV_TRY(disk.remove(kRepairMarkerFile));
  KV_TRY(disk.sync_directory(""));
  return end_refetch(disk);
}

}  // namespace kvcluster::storage
