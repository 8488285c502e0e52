// The payload of a command entry:
//   u64 cluster time | [u8 0xF0 | varint node | u64 number] | request (request_format.hpp)
// The optional part identifies the node that forwarded the request. That node uses it to find its
// write in the log if the leader does not reply.
//
// A purge entry contains only the time. It has a larger garbage collection budget than
// other entries.
#pragma once

#include <cstdint>
#include <optional>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/time.hpp"

namespace kvcluster::kv {

struct CommandEntry {
  // Maximum encoded size of the fields before the request.
  static constexpr std::size_t kMaxHeaderBytes = 27;

  WallMillis time = 0;
  NodeId sender{};               // the forwarding node, or kNoNode
  std::uint64_t forward_id = 0;  // assigned by the sender
  BytesView request{};

  [[nodiscard]] bool is_purge() const { return request.empty() && sender == kNoNode; }
};

void encode(const CommandEntry& entry, Bytes& out);
// Returns views into `payload`, or nullopt if it is malformed. Does not validate the request.
[[nodiscard]] std::optional<CommandEntry> decode_command_entry(BytesView payload);
// Equivalent to CommandEntry::is_purge(), without decoding.
[[nodiscard]] inline bool is_purge_entry(BytesView payload) {
  return payload.size() == sizeof(WallMillis);
}
// Returns true if `payload` is a valid entry that the state machine can apply.
[[nodiscard]] bool is_valid_command_entry(BytesView payload);

}  // namespace kvcluster::kv
