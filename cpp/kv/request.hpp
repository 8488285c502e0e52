// A client's data command: checked once at the edge, encoded once, then carried as these bytes by
// forwarding, the log and the state machine.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "kv/databases.hpp"

namespace kvcluster::kv {

struct Limits {
  // A command, a transaction, the writes of a script, or its reply.
  std::size_t max_request_bytes = 64U << 20U;
  // What one read or dry run may allocate: Lua heap, overlay and reply.
  std::size_t max_memory_bytes = 512U << 20U;
  // One read or dry run.
  Duration max_execution_time = std::chrono::milliseconds(10000);
};

// The highest value of Limits::max_request_bytes. Peer frames and the WAL are sized for it.
inline constexpr std::size_t kMaxRequestLimit = 128U << 20U;

// The error reply for a command or transaction above Limits::max_request_bytes.
[[nodiscard]] Bytes request_too_large(const Limits& limits);

// The connection that sends a request.
struct Asker {
  BytesView user{};       // empty for an unrestricted user
  Database database = 0;  // SELECT
  bool is_script = false;
  bool returns_pops = false;  // --return-pops
  BytesView logged_user{};    // see Request::user
};

// What the owner must know of a request without decoding it.
struct RequestInfo {
  bool is_write = false;  // must go through the log
  bool of_node = false;   // asks this very node about itself (KV.HASH)
  BytesView key;          // the first key, for the hash slot; empty when it has none. Lives as long
                          // as the arguments given to encode_request.
  // How many values the answer may hold; kWholeReply: as much as fits into any reply.
  std::size_t values = 0;
  static constexpr std::size_t kWholeReply = SIZE_MAX;
  // Of encode_blocking_request only: the client may wait so long; 0: for ever.
  std::optional<std::int64_t> block_ms{};
  bool returns_pop = false;  // unless its delivery is confirmed: queue/popped.hpp
  bool publishes = false;
  bool is_scripting = false;  // it may run or compile Lua
};

// True when `name` (any case) is a data command that encode_request knows.
[[nodiscard]] bool is_data_command(BytesView name);

// Checks arity, options, numbers and limits of one command and appends its encoded form to `out`.
// KV.ONCE nests the command that it carries. Nothing is appended on an error.
// Errors: kNotFound: no such command or subcommand, or not with so many arguments;
// kInvalidArgument; kLimitExceeded. The context is the complete RESP error text ("ERR wrong number
// of arguments for 'get' command"), without the leading '-'.
[[nodiscard]] Result<RequestInfo> encode_request(std::span<const BytesView> args,
                                                 const Limits& limits, Bytes& out,
                                                 const Asker& asker = {});

// The same for a client that may be kept waiting. An XREAD with BLOCK answers, where there is
// nothing new, an Array of integers: the index of the state that was read, and the position in each
// of its streams. Elsewhere BLOCK has no effect, and the answer is nil.
[[nodiscard]] Result<RequestInfo> encode_blocking_request(std::span<const BytesView> args,
                                                          const Limits& limits, Bytes& out,
                                                          const Asker& asker = {});
// How such an XREAD goes on, on any state at that index or later: `encoded` is what
// encode_blocking_request made, `positions` are those of its answer. A read whose reply is nil
// while there is nothing newer. False: they are not the positions of this read.
[[nodiscard]] bool encode_resumed_read(BytesView encoded, std::span<const std::uint64_t> positions,
                                       Bytes& out);

// A key that was missing has this bit in the place of a revision, with the index of that state.
inline constexpr std::uint64_t kMissingSince = std::uint64_t{1} << 63U;

// A key that a transaction watches, with the revision seen by WATCH.
struct Watched {
  Bytes key;
  std::uint64_t revision = 0;
  Database database = 0;
};

// One request out of the queued, already encoded commands of MULTI ... EXEC.
// It is a write if any of the commands is, or if it watches a key.
// Errors: kLimitExceeded.
[[nodiscard]] Result<RequestInfo> encode_transaction(std::span<const Watched> watched,
                                                     std::span<const Bytes> encoded_commands,
                                                     const Limits& limits, Bytes& out);

// The same inside a session, as KV.ONCE has it: a repeat gets the reply of the first one, whatever
// it holds. Errors: also kInvalidArgument.
[[nodiscard]] Result<RequestInfo> encode_transaction_once(BytesView client, BytesView sequence,
                                                          std::span<const Watched> watched,
                                                          std::span<const Bytes> encoded_commands,
                                                          const Limits& limits, Bytes& out);

// The revisions of keys, for WATCH: a read whose reply is an Array of integers.
void encode_revisions(std::span<const BytesView> keys, Bytes& out, Database database = 0);

// Checks bytes that came from a peer. Errors: kCorruption.
[[nodiscard]] Result<RequestInfo> inspect_request(BytesView encoded);

// Whether the leader must evaluate this write before logging it (dry_run.hpp).
// Requires: inspect_request() accepts it.
[[nodiscard]] bool needs_dry_run(BytesView encoded);

// All that it carries is of commands that may not take memory (Command::kDenyOom), such as DEL: it
// is taken while the disk is full, and may make room.
[[nodiscard]] bool needs_no_room(BytesView encoded);
// It is FLUSHALL, alone or in KV.ONCE.
[[nodiscard]] bool flushes_all(BytesView encoded);

}  // namespace kvcluster::kv
