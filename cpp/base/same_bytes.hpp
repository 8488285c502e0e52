// A comparison of byte strings for where every command passes.
#pragma once

#include <cstddef>
#include <cstring>

#include "base/bytes.hpp"

namespace kvcluster {

// a == b, without a call for keys of the usual sizes.
[[nodiscard]] inline bool same_bytes(BytesView a, BytesView b) {
  const std::size_t size = a.size();
  if (size != b.size()) return false;
  const auto ends_match = [&](std::size_t each) {
    return std::memcmp(a.data() + size - each, b.data() + size - each, each) == 0 &&
           std::memcmp(a.data(), b.data(), each) == 0;
  };
  if (size < 4 || size > 16) return a == b;
  return size >= 8 ? ends_match(8) : ends_match(4);
}

}  // namespace kvcluster
