// SipHash-1-3 (Aumasson and Bernstein, 2012): a keyed hash of 64 bits that is quick for short
// inputs. Who does not know the key cannot choose inputs that collide.
//
// OpenSSL has it only behind EVP_MAC, which takes longer to start than this takes to finish.
#pragma once

#include <array>
#include <cstdint>

#include "base/bytes.hpp"

namespace kvcluster {

using SipKey = std::array<std::uint64_t, 2>;  // its 16 bytes, little-endian

[[nodiscard]] std::uint64_t siphash13(const SipKey& key, BytesView bytes);

}  // namespace kvcluster
