// The arguments of XREAD and XREADGROUP.
#pragma once

#include <optional>
#include <vector>

#include "kv/commands/parse_command.hpp"
#include "kv/record/stream_id.hpp"

namespace kvcluster::kv {

inline constexpr Operation kGroupReadCode{112};

namespace flag {
inline constexpr std::uint8_t kClaim = 0x01;  // XREADGROUP
inline constexpr std::uint8_t kNoAck = 0x02;  // XREADGROUP
}  // namespace flag

// Stores the maximum number of entries per stream in numbers[0]. The request's arguments alternate
// keys and positions. A position is an ID, "$" (new entries) or "+" (the last entry).
[[nodiscard]] Status parse_xread(Call& call, Request& request);
[[nodiscard]] bool is_valid_xread(const Request& request);
[[nodiscard]] inline bool is_relative_position(BytesView text) {
  return text == "$" || text == "+";
}

// Sets numbers[0] like parse_xread(). The request's arguments are the keys, followed by one
// argument that packs the group, the consumer and each position as length-prefixed (varint)
// strings. A position is an ID or ">". With flag::kClaim, the minimum idle time follows as text.
[[nodiscard]] Status parse_xreadgroup(Call& call, Request& request);
struct GroupRead {
  BytesView group{};
  BytesView consumer{};
  // For each key, the ID after which to redeliver pending entries, or nullopt to read new ones.
  std::vector<std::optional<StreamId>> after{};
  std::optional<std::int64_t> min_idle_ms{};  // CLAIM
};
[[nodiscard]] Result<GroupRead> decode_group_read(const Request& request);

// Locates the keys of XREAD or XREADGROUP. args[0] is the command name. Returns an empty range if
// the command is malformed.
[[nodiscard]] KeyArgRange stream_read_keys(Arguments args);

}  // namespace kvcluster::kv
