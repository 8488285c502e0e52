// Support for blocking commands: BLPOP and its variants, and XREAD and XREADGROUP with BLOCK.
//
// The state machine never blocks. It returns nil if no data is available, and the client's node
// retries when a key changes (frontend/blocking/blocked_write.hpp).
#pragma once

#include <optional>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/time.hpp"
#include "kv/record/record.hpp"
#include "kv/reply.hpp"
#include "kv/state/databases.hpp"

namespace kvcluster::kv {

struct AwaitedKey {
  Database database = 0;
  Bytes key;
  RecordType type = RecordType::kStream;  // stream, list or sorted set

  friend auto operator<=>(const AwaitedKey&, const AwaitedKey&) = default;
};

// Returns the keys that a request blocks on.
// Requires: encode_blocking_request() produced `encoded` and set block_ms.
[[nodiscard]] std::vector<AwaitedKey> awaited_keys(BytesView encoded);
// Encodes a probe: a read that checks whether the blocking write `encoded` would return data, so
// that idle clients add no log entries. Has the same precondition as awaited_keys().
void encode_probe(BytesView encoded, Bytes& out);

struct ProbeResult {
  static constexpr WallMillis kNow = 0;

  // A probe runs on the client's node, so this encoding never reaches a peer.
  [[nodiscard]] Reply to_reply() const;
  // Returns nullopt if the probe has failed, for example with WRONGTYPE.
  [[nodiscard]] static std::optional<ProbeResult> from_reply(const Reply& reply);
  [[nodiscard]] bool is_ready() const { return ready_at == kNow; }

  Index index;  // of the state that was read
  // The cluster time from which the write returns data, or nullopt if a key must change first.
  std::optional<WallMillis> ready_at{};
};

}  // namespace kvcluster::kv
