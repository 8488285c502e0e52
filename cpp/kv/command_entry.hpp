// The payload of a command entry:
//   u64 stamp | [u8 0xF0 | varint node | u64 number] | request (request_format.hpp)
// The part in brackets names the node that forwarded the request, so that this node finds its
// write in the log when the leader does not answer. Without a request an entry only moves the time.
//
// The stamp is the cluster time. Its highest bit is set if the entry purges nothing.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "base/bytes.hpp"
#include "base/codec.hpp"
#include "base/ids.hpp"
#include "base/time.hpp"

namespace kvcluster::kv {

struct CommandEntry {
  // The most that the other fields add to the request.
  static constexpr std::size_t kMostHeadBytes = 27;
  static constexpr std::uint64_t kPurgesNothing = std::uint64_t{1} << 63U;
  static constexpr WallMillis kLatestTime = kPurgesNothing - 1;

  WallMillis time = 0;
  NodeId sender{};               // kNoNode: not named
  std::uint64_t forward_id = 0;  // the sender's
  BytesView request{};
  bool purges = true;

  // The first field of the payload.
  [[nodiscard]] std::uint64_t stamp() const {
    return std::min(time, kLatestTime) | (purges ? 0 : kPurgesNothing);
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
