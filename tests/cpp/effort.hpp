// Selects the size of a test: brief in `./dev test`, and full in `./dev test --all`.
#pragma once

#include <cstdint>
#include <cstdlib>

namespace kvcluster {

// Returns `full` if KVCLUSTER_FULL_TESTS is set, and otherwise `brief`. The list of tests must not
// depend on the result, because CTest caches that list.
[[nodiscard]] inline std::uint64_t sized(std::uint64_t brief, std::uint64_t full) {
  return std::getenv("KVCLUSTER_FULL_TESTS") != nullptr ? full : brief;
}

}  // namespace kvcluster
