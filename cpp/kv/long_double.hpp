// Software emulation of the x86 `long double` that Redis uses (64-bit mantissa, round half to
// even). The native type differs between architectures, and all replicas must compute the same
// result, so only integer arithmetic is used.
#pragma once

#include <cstdint>
#include <optional>

#include "base/bytes.hpp"

namespace kvcluster::kv {

struct LongDouble {
  bool negative = false;
  bool infinite = false;
  std::uint64_t mantissa = 0;  // the value is mantissa * 2^exponent
  int exponent = 0;
};

// A valid number is shorter than this, as in Redis.
inline constexpr std::size_t kMaxLongDoubleBytes = std::size_t{5} * 1024;

// Accepts the syntax of strtold() in the C locale. Returns nullopt if `text` is empty, not a number
// or out of range.
[[nodiscard]] std::optional<LongDouble> parse_long_double(BytesView text);

// The result is infinite if either operand is infinite.
[[nodiscard]] LongDouble add_long_doubles(const LongDouble& a, const LongDouble& b);

// Formats with 17 decimal places and strips trailing zeros. Requires: `number` is finite.
[[nodiscard]] Bytes format_long_double(const LongDouble& number);

}  // namespace kvcluster::kv
