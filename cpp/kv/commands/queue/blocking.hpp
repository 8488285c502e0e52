// Support for blocking commands: BLPOP and its variants, and XREAD and XREADGROUP with BLOCK.
//
// The state machine never blocks. It returns nil if no data is available, and the client's node
// retries when a key changes (frontend/blocking/blocker.hpp).
#pragma once

#include <vector>

#include "base/bytes.hpp"
#include "kv/record/record.hpp"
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
// Encodes a read that checks whether the blocking write `encoded` would return data, so that idle
// clients do not add log entries. The reply is [applied index, 1 or 0] or a WRONGTYPE error. It is
// [applied index, cluster time, 0] if the write will return data from that time. Has the same
// precondition as awaited_keys().
void encode_probe(BytesView encoded, Bytes& out);

}  // namespace kvcluster::kv
