// Floating point as Redis on x86 computes it: 64 bits of mantissa, rounded to even. `long double`
// is another format on other processors, and all nodes must come to the same value: so this is done
// in integers.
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

// What strtold() takes, in the C locale; nullopt: nothing, not a number, or one out of range.
[[nodiscard]] std::optional<LongDouble> parse_long_double(BytesView text);

// Infinite as soon as one of them is.
[[nodiscard]] LongDouble sum_of(const LongDouble& a, const LongDouble& b);

// With 17 decimals, without the zeros at their end. Requires: a finite one.
[[nodiscard]] Bytes decimal(const LongDouble& number);

}  // namespace kvcluster::kv
