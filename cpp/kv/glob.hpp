// The patterns of KEYS and SCAN: * ? [a-z] [^a] and \ before a byte that stands for itself.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/bytes.hpp"

namespace kvcluster::kv {

class Meter;

// A longer pattern is refused, so that one match costs at most this times the key's length.
inline constexpr std::size_t kMaxPatternBytes = 1024;

// Takes O(pattern * text) in the worst case, so the meter's time limit may abort it.
[[nodiscard]] bool glob_matches(BytesView pattern, BytesView text, Meter& meter);

// `steps` grows by what it took: a nanosecond or two each. Once it is beyond `most_steps`, the
// match is given up: the result is false, and means nothing.
[[nodiscard]] bool glob_matches(BytesView pattern, BytesView text, std::size_t& steps,
                                std::size_t most_steps = SIZE_MAX);
[[nodiscard]] inline bool glob_matches(BytesView pattern, BytesView text) {
  std::size_t steps = 0;
  return glob_matches(pattern, text, steps);
}

// The bytes with which every match begins: a scan may start there and end after them.
[[nodiscard]] Bytes glob_prefix(BytesView pattern);

}  // namespace kvcluster::kv
