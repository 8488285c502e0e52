// What the table holds under a key: the stored bytes of kData and kSession.
#pragma once

#include <cstdint>

#include "base/bytes.hpp"
#include "base/time.hpp"

namespace kvcluster::kv {

// Written to disk: values are never reused.
enum class RecordType : std::uint8_t {
  kString = 0,
  kStream = 1,
  kHash = 2,
  kList = 3,
  kSet = 4,
  kSortedSet = 5,
  kChunkedString = 6,  // see string_value.hpp
};
inline constexpr RecordType kLastRecordType = RecordType::kChunkedString;
[[nodiscard]] constexpr bool is_string(RecordType type) {
  return type == RecordType::kString || type == RecordType::kChunkedString;
}
[[nodiscard]] constexpr bool is_collection(RecordType type) { return !is_string(type); }
[[nodiscard]] constexpr bool may_have_pages(RecordType type) { return type != RecordType::kString; }
[[nodiscard]] constexpr bool is_stream(RecordType type) { return type == RecordType::kStream; }
// As TYPE says it.
[[nodiscard]] BytesView type_name(RecordType type);

// kData: u8 type | varint revision | varint expire_at_ms | value to the end.
// Varints keep the usual record, with its key, within one block of BLAKE2b.
struct Record {
  RecordType type = RecordType::kString;
  std::uint64_t revision = 0;   // the log index of the last write
  WallMillis expire_at_ms = 0;  // 0: never
  BytesView value;              // borrowed

  [[nodiscard]] bool due(WallMillis now) const { return expire_at_ms != 0 && expire_at_ms <= now; }
};

void encode(const Record& record, Bytes& out);
// Requires: bytes that encode() made; anything else in the table is damage and ends the process.
[[nodiscard]] Record decode_record(BytesView stored);

// kSession, the key being the client's id:
// varint sequence | varint revision | varint expire_at_ms | encoded reply to the end.
struct Session {
  std::uint64_t sequence = 0;   // of the last command applied
  std::uint64_t revision = 0;   // the log index of that command
  WallMillis expire_at_ms = 0;  // in cluster time
  BytesView reply;              // borrowed; empty if it is long (keyspace_sessions.cpp)
};

void encode(const Session& session, Bytes& out);
// Requires: bytes that encode() made.
[[nodiscard]] Session decode_session(BytesView stored);

// The default of the cluster setting session-timeout: one day, far beyond any client's deadline.
inline constexpr WallMillis kSessionIdleMs = 86'400'000;

}  // namespace kvcluster::kv
