// A request is an encoded data command. The node that receives the command validates and encodes it
// once. Forwarding, the log and the state machine all use the same bytes.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "kv/database.hpp"
#include "kv/limits.hpp"
#include "kv/reply.hpp"

namespace kvcluster::kv {

// Returns the error text for a command or transaction that exceeds Limits::max_request_bytes.
[[nodiscard]] Bytes request_too_large(const Limits& limits);

// The connection that sends a request.
struct Caller {
  BytesView user{};       // empty for an unrestricted user
  Database database = 0;  // set by SELECT
  NodeId node{};  // the client's node, which owns its pending pops; kNoNode disables redelivery
  BytesView logged_user{};    // see Request::user
  bool is_monitored = false;  // the node has a MONITOR client
  bool tracks_reads = false;  // CLIENT TRACKING applies to this command
  BytesView disabled{};       // the node's disabled commands, for is_listed()
};

// The properties needed to route a request without decoding it again.
struct RequestInfo {
  bool is_write = false;       // must go through the log
  bool is_node_local = false;  // reads the receiving node's own state (KV.HASH)
  // The first key, used for the hash slot, or empty if there is none. Points into the arguments
  // passed to encode_request().
  BytesView key;
  // The reply's size does not depend on the stored data. This is set for writes of
  // WritePath::kDirect, whose cost is proportional to their size.
  bool has_short_reply = false;
  // The blocking timeout, where 0 means no timeout. Set only by encode_blocking_request().
  std::optional<std::int64_t> block_ms{};
  // The request may create a pending pop (queue/redelivery.hpp).
  bool is_pop = false;
  bool publishes = false;
  bool is_scripting = false;         // may run or compile Lua
  FeatureLevel level = kFirstLevel;  // older nodes cannot decode the request
};

// Returns the error for a command that needs a higher feature level than the cluster has.
[[nodiscard]] Reply level_error(FeatureLevel needed);

// Encodes a read that resumes a blocked XREAD. `encoded` is the output of
// encode_blocking_request(), and `positions` come from its reply. The new read may run on any state
// at or after the index in that reply, and returns nil until there are newer stream entries.
// Returns false if `positions` does not match the request.
[[nodiscard]] bool encode_resumed_read(BytesView encoded, std::span<const std::uint64_t> positions,
                                       Bytes& out);

// WATCH records a key's revision, which is the log index of its last write. A missing key has no
// revision, so WATCH records the applied index with this bit set.
inline constexpr std::uint64_t kMissingSince = std::uint64_t{1} << 63U;

// A key that a transaction watches, with the revision seen by WATCH.
struct Watched {
  Bytes key;
  std::uint64_t revision = 0;  // 0 only requires that the key is missing at EXEC
  Database database = 0;
  // The cluster time at which the next field of a hash expires, or 0. WATCH needs it because a
  // field expiry changes the hash but not its revision.
  WallMillis field_expiry_ms = 0;
};

// Combines the encoded commands queued between MULTI and EXEC into one request. The request is a
// write if any command is a write or any key is watched.
// Errors: kLimitExceeded.
[[nodiscard]] Result<RequestInfo> encode_transaction(std::span<const Watched> watched,
                                                     std::span<const Bytes> encoded_commands,
                                                     const Limits& limits, Bytes& out);

// Like encode_transaction(), but wraps the transaction in KV.ONCE. A duplicate gets the original
// reply, regardless of the commands that it contains.
// Errors: kLimitExceeded, kInvalidArgument.
[[nodiscard]] Result<RequestInfo> encode_transaction_once(BytesView client, BytesView sequence,
                                                          std::span<const Watched> watched,
                                                          std::span<const Bytes> encoded_commands,
                                                          const Limits& limits, Bytes& out,
                                                          BytesView user = {});

// Encodes the read that WATCH uses. Its reply is an array with two integers for each key: the
// revision and the field expiry time.
void encode_revisions(std::span<const BytesView> keys, Bytes& out, Database database = 0);
// Completes `watched` from the reply to encode_revisions() for the same keys. Returns false for any
// other reply, such as an error.
[[nodiscard]] bool decode_revisions(const Reply& reply, std::span<Watched> watched);

// Validates an encoded request received from a peer. Errors: kCorruption.
[[nodiscard]] Result<RequestInfo> inspect_request(BytesView encoded);

// Returns an upper bound on the bytes that a direct write adds to DataSizes::total(), or 0 if the
// quota never refuses it. Returns nullopt if the leader must evaluate the write before logging it
// (dry_run.hpp). Requires: inspect_request() accepts `encoded`.
[[nodiscard]] std::optional<std::uint64_t> max_direct_growth(BytesView encoded);
[[nodiscard]] inline bool needs_dry_run(BytesView encoded) { return !max_direct_growth(encoded); }

}  // namespace kvcluster::kv
