// The hash by which a long dictionary orders its names: the first 6 bytes of BLAKE2b-256. A name is
// looked for more than once for a command, so the hashes of the last short ones are remembered.
//
// Thread-safety: none; one owner.
#pragma once

#include <array>
#include <cstddef>

#include "base/bytes.hpp"

namespace kvcluster::kv {

class NameHashes {
 public:
  static constexpr std::size_t kHashBytes = 6;  // some clients hold cursors as doubles
  static constexpr std::size_t kLongestRemembered = 1024;

  // hash | name. Valid until the next call. `room`: for that of a name that is not remembered.
  [[nodiscard]] BytesView key_of(BytesView name, Bytes& room);

 private:
  std::array<Bytes, 256> keys_;  // by the checksum of the name; empty: none yet
};

}  // namespace kvcluster::kv
