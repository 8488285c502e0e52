// The RDB encoding of a stream and its consumer groups. Numbers are RDB lengths, and an ID is two
// numbers. A key is a StreamId::key(), and a time is a u64 wall clock timestamp. Brackets denote a
// count followed by that many elements.
//
//   body:  u8 19 | [string base ID key | string listpack] | length | last ID
//          | first ID* | max deleted ID* | added* | [group]
//   group: name | last delivered ID | read* | [key | time | deliveries] | [consumer | time | [key]]
//   listpack: live | deleted | [common field] | 0 | entries
//   entry:  flags | ID minus base ID | [field | value], or the common fields' values | size
//
// Redis 5 and 6 write type 15, which omits the fields marked with *. Redis 7.2 writes type 21,
// which adds the time of the last successful read or claim to each consumer. Type 26 of Redis
// 8.6 appends the state of XADD IDMP:
//   retention | capacity | [producer | [idempotency key | ID]] | added | duplicates
// Type 27 of Redis 8.8 also appends [key] to each group, for the entries released by XNACK.
#pragma once

#include <cstdint>

#include "kv/rdb/reader.hpp"
#include "kv/rdb/visitor.hpp"

namespace kvcluster::kv::rdb {

inline constexpr std::uint8_t kOldStreamType = 15;
inline constexpr std::uint8_t kStreamType = 19;
inline constexpr std::uint8_t kActiveTimeStreamType = 21;
inline constexpr std::uint8_t kIdempotentStreamType = 26;
inline constexpr std::uint8_t kNackStreamType = 27;

// Reads what follows the type number. Errors are set on `in`.
void read_stream(Reader& in, std::uint8_t type, ValueVisitor& visitor);

}  // namespace kvcluster::kv::rdb
