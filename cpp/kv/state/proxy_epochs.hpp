// The epochs of the proxies. A proxy numbers its attempts to use a node, and each of its writes
// names that epoch (StreamTag). A write is applied only while its epoch is the stored one. Storing
// a later epoch is therefore a *fence*: every earlier write has been applied, or never will be.
//
// Space::kSetting:
//   "proxy:" | ID          -> varint epoch
//   "proxy-slot:" | number -> ID
//   "proxy-count"          -> varint number of IDs that were ever stored
// The slots form a ring, so a new ID replaces the oldest one. That proxy then stores its ID again.
#pragma once

#include <cstdint>

#include "base/bytes.hpp"
#include "kv/state/named_records.hpp"

namespace kvcluster::kv {

inline constexpr std::uint64_t kMaxProxies = 4096;

// Returns 0 for an unknown ID.
[[nodiscard]] std::uint64_t proxy_epoch(const NamedRecords& records, BytesView proxy);
// Changes nothing unless `epoch` is above the stored one.
void raise_proxy_epoch(NamedRecords& records, BytesView proxy, std::uint64_t epoch);

// Encodes the write that calls raise_proxy_epoch(). Requires: 0 < epoch <= INT64_MAX.
void encode_proxy_fence(BytesView proxy, std::uint64_t epoch, Bytes& out);

}  // namespace kvcluster::kv
