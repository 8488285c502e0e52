// CRC-64/REDIS, the checksum of RDB files and payloads.
#pragma once

#include <cstdint>

#include "base/bytes.hpp"

namespace kvcluster::kv::rdb {

// Extends `crc`, which is 0 for empty input, by `bytes`.
[[nodiscard]] std::uint64_t crc64(std::uint64_t crc, BytesView bytes);

}  // namespace kvcluster::kv::rdb
