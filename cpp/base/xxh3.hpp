// XXH3, a fast non-cryptographic hash, using xxHash. Its results are the same on all platforms.
#pragma once

#include <cstdint>
#include <initializer_list>

#include "base/bytes.hpp"

namespace kvcluster {

// Returns the 64-bit XXH3 of `bytes`, without a seed.
[[nodiscard]] std::uint64_t xxh3(BytesView bytes);
// Returns the xxh3() of `words` in little-endian byte order.
[[nodiscard]] std::uint64_t xxh3_of_words(std::initializer_list<std::uint64_t> words);

}  // namespace kvcluster
