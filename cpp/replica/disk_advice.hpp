// Decides whether a message about a full disk may advise deleting keys.
#pragma once

#include <cstdint>

namespace kvcluster::replica {

// Deleting keys returns at least their own size. It cannot help a disk that other files have
// filled, and it needs some space itself.
[[nodiscard]] constexpr bool deleting_keys_helps(std::uint64_t key_bytes, std::uint64_t free_bytes,
                                                 std::uint64_t needed_bytes) {
  return key_bytes > 0 && free_bytes + key_bytes >= needed_bytes;
}

}  // namespace kvcluster::replica
