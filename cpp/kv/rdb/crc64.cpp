#include "kv/rdb/crc64.hpp"

#include <array>

#include "base/codec.hpp"

namespace kvcluster::kv::rdb {
namespace {

// Slicing-by-8 tables for CRC-64/REDIS. Table n handles a byte that is followed by n more.
constexpr auto kCrcTables = [] {
  constexpr std::uint64_t kReflectedPolynomial = 0x95AC9329AC4BC9B5;
  std::array<std::array<std::uint64_t, 256>, 8> tables{};
  for (std::size_t byte = 0; byte < 256; ++byte) {
    std::uint64_t crc = byte;
    for (auto& table : tables) {
      for (int bit = 0; bit < 8; ++bit) crc = (crc >> 1U) ^ ((crc & 1U) * kReflectedPolynomial);
      table[byte] = crc;
    }
  }
  return tables;
}();

}  // namespace

std::uint64_t crc64(std::uint64_t crc, BytesView bytes) {
  Decoder in(bytes);
  while (in.remaining() >= sizeof(crc)) {
    const std::uint64_t word = crc ^ in.u64();
    crc = 0;
    for (std::size_t i = 0; i < 8; ++i) crc ^= kCrcTables[7 - i][(word >> (8 * i)) & 0xFFU];
  }
  while (in.remaining() > 0) crc = kCrcTables[0][(crc ^ in.u8()) & 0xFFU] ^ (crc >> 8U);
  return crc;
}

}  // namespace kvcluster::kv::rdb
