#include "base/xxh3.hpp"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <bit>

namespace kvcluster {

static_assert(XXH_VERSION_NUMBER >= 800, "the results of XXH3 are stable from xxHash 0.8.0");
static_assert(std::endian::native == std::endian::little);

std::uint64_t xxh3(BytesView bytes) { return XXH3_64bits(bytes.data(), bytes.size()); }

std::uint64_t xxh3_of_words(std::initializer_list<std::uint64_t> words) {
  return XXH3_64bits(words.begin(), words.size() * sizeof(std::uint64_t));
}

}  // namespace kvcluster
