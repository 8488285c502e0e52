// Parsers for the hash commands that take "FIELDS numfields field [field ...]". The request holds
// the key, followed by the fields.
#pragma once

#include <cstdint>

#include "kv/commands/generic/expiry_options.hpp"

namespace kvcluster::kv {

inline constexpr Operation kHashSetExCode{122};

namespace flag {
inline constexpr std::uint8_t kInSeconds = 0x04;  // HEXPIRE: the unit that the client used
}  // namespace flag

// Redis's limit for the expiry of a field, as a Unix time (the year 4199).
inline constexpr std::int64_t kMaxFieldExpiryMs = (std::int64_t{1} << 46U) - 1;

// Parses a command without options, such as HTTL.
[[nodiscard]] Status parse_key_and_fields(Call& call, Request& request);
// Parses HEXPIRE and its variants. The preset flags determine the unit.
[[nodiscard]] Status parse_hexpire(Call& call, Request& request);
[[nodiscard]] Status parse_hgetex(Call& call, Request& request);
[[nodiscard]] Status parse_hsetex(Call& call, Request& request);

}  // namespace kvcluster::kv
