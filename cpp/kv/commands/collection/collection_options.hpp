// Argument parsing and validation shared by the collection commands.
#pragma once

#include <cstdint>

#include "kv/collection/combine.hpp"
#include "kv/commands/parse_command.hpp"

namespace kvcluster::kv {

namespace flag {
inline constexpr std::uint8_t kHasCount = 0x01;      // a count was given, so reply with an array
inline constexpr std::uint8_t kCountChanged = 0x01;  // CH of ZADD and GEOADD
inline constexpr std::uint8_t kAtEnd = 0x08;         // use the list tail or the highest score
}  // namespace flag

// Returns true if numbers[0] is a valid SetOperation.
[[nodiscard]] bool has_set_operation(const Request& request);

// Checks that a request with flag::kSingleItem has a key and exactly one member.
[[nodiscard]] bool is_valid_member_lookup(const Request& request);

// Parses "key [count]" and stores the count in numbers[0].
[[nodiscard]] Status parse_pop(Call& call, Request& request);
[[nodiscard]] bool is_valid_pop(const Request& request);

// Parses a blocking command's timeout in seconds and stores it in call.block_ms.
[[nodiscard]] Status parse_timeout(BytesView text, Call& call);
// Parses "key [key ...] timeout" for BLPOP and similar commands.
[[nodiscard]] Status parse_blocking_pop(Call& call, Request& request);
// Parses the leading timeout of BLMPOP and BZMPOP. `parse` handles the remaining arguments.
template <Parser parse>
[[nodiscard]] Status parse_after_timeout(Call& call, Request& request) {
  call.args = call.args.subspan(1);
  KV_TRY(parse(call, request));
  return parse_timeout(call.args[0], call);
}
// Validates a request that pops from the first non-empty key.
[[nodiscard]] bool is_valid_pop_any(const Request& request);

// Parses "numkeys key [key ...]", appends the keys to `request` and returns the remaining
// arguments. Fails with `too_few_error` if numkeys is not a positive integer, and with
// `too_many_error` if it exceeds the number of arguments.
[[nodiscard]] Result<Arguments> parse_numkeys(Arguments args, BytesView too_few_error,
                                              BytesView too_many_error, Request& request);

// Parses SINTERCARD and ZINTERCARD. Stores LIMIT in numbers[0], where 0 means unlimited.
[[nodiscard]] Status parse_intersection_count(Call& call, Request& request);

// Parses LMPOP and ZMPOP. `front_keyword` and `back_keyword` name the two ends of the collection.
// The latter sets flag::kAtEnd.
[[nodiscard]] Status parse_pop_any(Call& call, BytesView front_keyword, BytesView back_keyword,
                                   Request& request);

}  // namespace kvcluster::kv
