// The payload of a command entry:
//   u64 stamp | [u8 0xF0 | varint node | u64 number] | request (request_format.hpp)
// The part in brackets names the node that forwarded the request, so that this node finds its
// write in the log when the leader does not answer. Without a request an entry only moves the time.
//
// The stamp, from its lowest bit: 56 bits the cluster's time | 7 bits the feature level by whose
// rules the entry is applied; 0: one below kStampedLevel | 1 bit: it purges nothing.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "base/bytes.hpp"
#include "base/codec.hpp"
#include "base/feature_level.hpp"
#include "base/ids.hpp"
#include "base/time.hpp"

namespace kvcluster::kv {

// From this level on, a leader names the sender of every forwarded write.
inline constexpr FeatureLevel kSenderLevel = 4;
// From this level on, a leader chooses which entries purge what is due. Before it, all do.
inline constexpr FeatureLevel kPurgePaceLevel = 8;
// From this level on, an entry names the cluster's level.
inline constexpr FeatureLevel kStampedLevel = 9;

struct CommandEntry {
  // The most that the other fields add to the request.
  static constexpr std::size_t kMostHeadBytes = 27;
  static constexpr std::uint64_t kPurgesNothing = std::uint64_t{1} << 63U;
  static constexpr unsigned kTimeBits = 56;
  static constexpr WallMillis kLatestTime = (WallMillis{1} << kTimeBits) - 1;

  WallMillis time = 0;
  NodeId sender{};               // kNoNode: not named
  std::uint64_t forward_id = 0;  // the sender's
  BytesView request{};
  bool purges = true;
  FeatureLevel level = kKnownLevels.newest;  // those below kStampedLevel are all read as 0

  // The first field of the payload.
  [[nodiscard]] std::uint64_t stamp() const {
    const std::uint64_t named = level >= kStampedLevel ? level : 0;
    return std::min(time, kLatestTime) | named << kTimeBits | (purges ? 0 : kPurgesNothing);
  }
};

void encode(const CommandEntry& entry, Bytes& out);
// A view into `payload`; the request is not checked. nullopt: it is malformed.
[[nodiscard]] std::optional<CommandEntry> decode_command_entry(BytesView payload);
// CommandEntry::purges, without a look at the rest. Requires: is_command_entry().
[[nodiscard]] inline bool purges(BytesView payload) {
  return (Decoder(payload).u64() & CommandEntry::kPurgesNothing) == 0;
}
// Whether a state machine can apply it.
[[nodiscard]] bool is_command_entry(BytesView payload);

struct EntryDescription {
  BytesView command;
  BytesView user;
};
// For crash reports. Allocates nothing. Requires: is_command_entry().
[[nodiscard]] EntryDescription describe_entry(BytesView payload);

}  // namespace kvcluster::kv
