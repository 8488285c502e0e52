// Parses the arguments of the GEO commands. All searches share one request layout:
//   numbers[0]: COUNT, or 0 for no limit
//   numbers[1]: when storing, 1 for GEORADIUS (determines the keyspace event name)
//   args:       [destination], key, center member (or empty), area
//   area:       longitude | latitude | half width | half height | unit
//
// Each area field is encoded with score_key(). Lengths are in meters.
#pragma once

#include <cstdint>

#include "kv/commands/geo/area.hpp"
#include "kv/commands/parse_command.hpp"

namespace kvcluster::kv::geo {

inline constexpr Operation kGeoSearchStoreCode{92};
inline constexpr Operation kGeoSearchCode{152};

// Request flags for searches.
inline constexpr std::uint8_t kWithDistance = 0x01;  // when storing, use the distance as the score
inline constexpr std::uint8_t kWithHash = 0x02;
inline constexpr std::uint8_t kWithPoint = 0x04;
inline constexpr std::uint8_t kWithOptionsMask = kWithDistance | kWithHash | kWithPoint;
inline constexpr std::uint8_t kNearestFirst = 0x08;
inline constexpr std::uint8_t kFarthestFirst = 0x10;
inline constexpr std::uint8_t kStopAtCount = 0x20;  // ANY
inline constexpr std::uint8_t kFromMember = 0x40;
inline constexpr std::uint8_t kInBox = 0x80;
inline constexpr std::uint8_t kSearchFlags = 0xFF;

struct Search {
  BytesView key{};
  BytesView member{};  // with kFromMember, the member at the center
  Area area{};
  double unit_m = 1;  // meters per unit of returned or stored distances
};
// Validates a decoded request, which may come from a peer.
[[nodiscard]] bool is_valid_search(const Request& request);
// Requires: is_valid_search(request).
[[nodiscard]] Search decode_search(const Request& request);

// Returns the length of the named unit in meters.
[[nodiscard]] Result<double> parse_unit(BytesView word);

// Translates GEOADD into a ZADD request.
[[nodiscard]] Status parse_add(Call& call, Request& request);
[[nodiscard]] Status parse_distance(Call& call, Request& request);
// Parses GEOSEARCH and GEOSEARCHSTORE.
[[nodiscard]] Status parse_search(Call& call, Request& request);
// Parses GEORADIUS, GEORADIUSBYMEMBER (with kFromMember) and their _RO variants. Without STORE, the
// request is a read.
[[nodiscard]] Status parse_radius(Call& call, Request& request);

}  // namespace kvcluster::kv::geo
