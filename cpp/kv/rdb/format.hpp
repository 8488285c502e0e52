// Version numbers and tags of the RDB format, shared by the readers and the writers.
#pragma once

#include <cstdint>

namespace kvcluster::kv::rdb {

// Output gets the version of Redis 7.0 unless its encoding is newer, so that more servers accept
// it.
inline constexpr std::uint16_t kDefaultVersion = 10;
inline constexpr std::uint16_t kFieldExpiryVersion = 12;  // Redis 7.4

// Redis and Valkey diverged after version 11. They assign different meanings to the type numbers
// and opcodes from 22 to 243.
inline constexpr std::uint16_t kMaxRedisVersion = 15;
inline constexpr std::uint16_t kMinValkeyVersion = 80;
inline constexpr std::uint16_t kMaxValkeyVersion = 81;

[[nodiscard]] constexpr bool is_valkey(std::uint16_t version) {
  return version >= kMinValkeyVersion;
}
[[nodiscard]] constexpr bool is_supported(std::uint16_t version) {
  return version <= (is_valkey(version) ? kMaxValkeyVersion : kMaxRedisVersion);
}

// The first byte of a record in a file. Any other byte is the type number of a key.
enum class Opcode : std::uint8_t {
  kKeyMetadata = 243,  // Redis only
  kSlotInfo = 244,
  kFunction = 245,
  kModuleAux = 247,
  kIdleTime = 248,
  kFrequency = 249,
  kAux = 250,
  kResizeDb = 251,
  kExpireMs = 252,
  kExpireSeconds = 253,
  kSelectDb = 254,
  kEof = 255,
};

// Tags in the first byte of a length or string. A byte below kLength14 is the length itself.
inline constexpr std::uint8_t kLength14 = 0x40;
inline constexpr std::uint8_t kLength32 = 0x80;
inline constexpr std::uint8_t kLength64 = 0x81;
inline constexpr std::uint8_t kInteger8 = 0xC0;  // 0xC1 is a 16-bit integer
inline constexpr std::uint8_t kInteger32 = 0xC2;
inline constexpr std::uint8_t kCompressed = 0xC3;

inline constexpr std::uint8_t kListOfListpacks = 18;
inline constexpr std::uint8_t kPackedNode = 2;  // marks a listpack in such a list
inline constexpr std::uint8_t kHashWithExpiries = 24;
inline constexpr std::int64_t kMaxDumpedExpiryMs = (std::int64_t{1} << 48U) - 1;

}  // namespace kvcluster::kv::rdb
