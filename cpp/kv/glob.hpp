// The patterns of KEYS and SCAN: * ? [a-z] [^a] and \ before a byte that stands for itself.
#pragma once

#include "base/bytes.hpp"

namespace kvcluster::kv {

class Meter;

// Takes O(pattern * text) in the worst case, so the meter's time limit may abort it.
[[nodiscard]] bool glob_matches(BytesView pattern, BytesView text, Meter& meter);

// The bytes with which every match begins: a scan may start there and end after them.
[[nodiscard]] Bytes glob_prefix(BytesView pattern);

}  // namespace kvcluster::kv
