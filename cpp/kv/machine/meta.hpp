// State machine metadata that is not stored in the table. It is saved with each checkpoint.
//
//   u8 version (12) | u8 feature level | u64 index | u64 term | u64 time_ms | u64 wall_offset
//   | bytes history | hash key (32)
//   | sums of the state checksum (144) | 16 x varint keys
//   | 16 x (varint keys with a TTL | sum of their expiry times: varint high, varint low
//           | varint hashes with field TTLs)
//   | u64 sessions
//   | u8 has genesis | bytes genesis | u8 has configuration | bytes configuration
//   | current block of recent deletions (recent_deletions.hpp)
//   | bytes users | 4 x varint DataSizes
// At level 1, and before the genesis, the version is 10 and the level is omitted.
// `bytes` is a varint length followed by the data. history_checksum.hpp describes the history
// field. The genesis is the payload of the log entry that created the cluster.
#pragma once

#include <cstdint>
#include <optional>

#include "base/bytes.hpp"
#include "base/digest.hpp"
#include "base/ids.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "kv/codec/request_format.hpp"
#include "kv/machine/history_checksum.hpp"
#include "kv/state/keyspace.hpp"
#include "kv/state/state_checksum.hpp"

namespace kvcluster::kv {

struct Meta {
  Index index;
  Term term;
  WallMillis time = 0;  // cluster time: the maximum entry timestamp, so it never decreases
  // The members' wall clock time minus cluster time, in milliseconds. Cluster time starts at the
  // wall clock time when the cluster is created and is never stepped, so the two can diverge.
  std::int64_t wall_offset = 0;
  HistoryChecksum history;
  std::optional<Bytes> genesis;
  std::optional<Bytes> configuration;
  Bytes users;  // serialized ACL users (users.hpp)
};

// Returns the fields that are included in the state checksum. Valid while `meta` is unchanged.
[[nodiscard]] StateParts parts_of(const Meta& meta);

struct RestoredMeta {
  Meta meta;
  Counts counts;
  StateChecksum hash;
};

void encode(const Meta& meta, const Counts& counts, const StateChecksum& hash, Bytes& out);
// Errors: kCorruption, kVersionMismatch.
[[nodiscard]] Result<RestoredMeta> decode_meta(BytesView in);

}  // namespace kvcluster::kv
