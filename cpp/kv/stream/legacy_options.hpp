// The stream commands below feature level 4, where every id is n-0. Scripts in old logs run through
// these parsers again, so their requests and their errors must never change.
#pragma once

#include "kv/parse_command.hpp"
#include "kv/stream/write_options.hpp"

namespace kvcluster::kv {

[[nodiscard]] Status parse_legacy_add(Call& call, Request& request);
[[nodiscard]] Status parse_legacy_trim(Call& call, Request& request);
// XRANGE; XREVRANGE when the request has kReverse.
[[nodiscard]] Status parse_legacy_range(Call& call, Request& request);
[[nodiscard]] Status parse_legacy_read(Call& call, Request& request);
[[nodiscard]] Status parse_legacy_info(Call& call, Request& request);

// What a peer may send: exactly what the parsers make. Part of the operations' rows.
[[nodiscard]] bool legacy_add_fits(const Request& request);
[[nodiscard]] bool legacy_trim_fits(const Request& request);
[[nodiscard]] bool legacy_range_fits(const Request& request);
[[nodiscard]] bool legacy_read_fits(const Request& request);

// What these requests ask for, in the terms of the current commands.
[[nodiscard]] StreamAdd legacy_add_options(const Request& request);
[[nodiscard]] StreamTrim legacy_trim_options(const Request& request);
[[nodiscard]] IdRange legacy_range(const Request& request);

// The most messages that an approximate trim with this LIMIT takes from a legacy stream.
[[nodiscard]] std::uint64_t legacy_trim_step(std::uint64_t limit);

}  // namespace kvcluster::kv
