// The binary request format, used for forwarding, the log and the WAL.
//
// A plain request:
//   [u8 0xEF | bytes user]   omitted for the default user
//   [u8 0xF0 + database]     omitted for database 0
//   u8 operation | u8 flags | numbers, each a zigzag varint | varint count | count x bytes
// `bytes` is a varint length followed by the data. The operation determines the count of numbers.
//
// KV.ONCE and transactions wrap other requests:
//   [u8 0xEF | bytes user] | u8 kOnce | bytes client | varint sequence | request
//   u8 kTransaction | varint watched | watched x (bytes key | varint revision | varint expiry)
//                   | varint count | count x bytes request
// A revision is the log index of a key's last write. Bits 59 to 62 of that field hold the database
// of the watched key. The expiry is Watched::field_expiry_ms.
//
// KV.ONCE wraps a plain request or a transaction of plain requests. A top-level transaction may
// contain a KV.ONCE that wraps a plain request. Varints must use their shortest form, so that each
// request has exactly one encoding.
//
// A top-level request may start with a StreamTag (feature level 6), and then with an AclCheck:
//   u8 0xED | 16 bytes proxy | varint epoch | varint stream | varint (2 x position + is_blocking)
//           | bytes user, empty for the default user
//   u8 0xEE | bytes user, empty for the default user | varint (2 x revision + with_credentials)
//
// A read never leaves its node. It may have a PastTag in place of the StreamTag:
//   u8 0xEC | varint write
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/result.hpp"
#include "base/time.hpp"
#include "kv/codec/request.hpp"

namespace kvcluster::kv {

// The code of an operation. Codes are persisted, so do not change or reuse them. Each code is
// written in its operation's definition (commands/command_table.hpp). Only the operations that
// other files build or recognize have a name here.
enum class Operation : std::uint8_t {
  kGet = 1,
  kHash = 12,
  kFullHash = 13,
  kRevisions = 14,
  kAppliedIndex = 26,
  kReadScript = 27,
  kDelete = 33,
  kRunScript = 54,
  kFlushAll = 57,
  kConfigure = 61,
  kEvict = 62,
  kSetWallOffset = 63,
  kOnce = 64,
  kTransaction = 65,
  kListPush = 74,
  kListMove = 80,
  kZsetAdd = 82,
  kRunFunction = 96,
  kStoreScript = 101,
  kStreamAdd = 104,
  kStreamTrim = 105,
  kPublish = 116,
  kSettlePops = 117,
  kImportBegin = 118,
  kImportApply = 119,
  kImportFinish = 125,
  kEffects = 126,
  kHashGetMany = 132,
  kReadFunction = 158,
  kFenceProxy = 183,
  kMax = 0xEB,  // the prefixes of a request use the higher values
};

// The bits of Request::flags that several command families or layers share. Each operation has its
// own 8 bits, and declares the others beside its handler. These values are persisted too.
namespace flag {
inline constexpr std::uint8_t kIfMissing = 0x10;   // NX
inline constexpr std::uint8_t kIfPresent = 0x20;   // XX
inline constexpr std::uint8_t kIfGreater = 0x40;   // GT
inline constexpr std::uint8_t kIfLess = 0x80;      // LT
inline constexpr std::uint8_t kSingleItem = 0x01;  // one item, returned without an enclosing array
inline constexpr std::uint8_t kReverse = 0x02;     // descending order
inline constexpr std::uint8_t kWithValues = 0x04;  // WITHVALUES, WITHSCORES or WITHCODE
inline constexpr std::uint8_t kHasOwner = 0x40;    // pops: Request::owner follows the flags
inline constexpr std::uint8_t kSharded = 0x01;     // SPUBLISH
// XREAD: if there are no new stream entries, reply with the applied index followed by two integers
// per stream position, instead of nil.
inline constexpr std::uint8_t kReadPositions = 0x01;
// XREAD: the client is already blocked, and stays blocked if a key has changed type.
inline constexpr std::uint8_t kResumed = 0x02;
}  // namespace flag

// Entry timestamps are clamped to this value (the year 287396). Relative expiry times are bounded
// so that timestamp plus expiry fits in 63 bits.
inline constexpr WallMillis kMaxTimeMs = WallMillis{1} << 53U;
[[nodiscard]] constexpr bool is_valid_wall_offset(std::int64_t ms) {
  constexpr auto kMax = static_cast<std::int64_t>(kMaxTimeMs);
  return -kMax <= ms && ms <= kMax;
}
inline constexpr std::int64_t kMaxRelativeMs = INT64_MAX - static_cast<std::int64_t>(kMaxTimeMs);
inline constexpr std::size_t kMaxClientBytes = 128;

struct Request {
  Operation operation = Operation::kGet;
  std::uint8_t flags = 0;
  std::array<std::int64_t, 3> numbers{};
  absl::InlinedVector<BytesView, 4> args{};
  Database database = 0;
  BytesView user{};  // the sender, for crash reports; empty for the default user
  NodeId owner{};    // the client's node, for a pop with flag::kHasOwner (queue/redelivery.hpp)

  [[nodiscard]] bool has(std::uint8_t bit) const { return (flags & bit) != 0; }
};

// The node that admits a request checks it against its own copy of the user, which may be out of
// date. The request therefore carries the revision of that copy. The node that executes the request
// refuses it if the user has changed since (Users::is_unchanged()).
struct AclCheck {
  BytesView user;  // empty for the default user
  Index revision;  // User::revision()
  bool with_credentials = false;
};

inline constexpr std::size_t kProxyIdBytes = 16;

// Identifies a write that has come through a proxy (state/proxy_epochs.hpp).
struct StreamTag {
  BytesView proxy;
  std::uint64_t epoch = 0;
  std::uint64_t stream = 0;
  std::uint64_t position = 0;  // of the end of the command in the stream's input
  bool is_blocking = false;    // a nil reply does not end the command
  BytesView user{};            // empty for the default user
};

// Makes a read see the state just before an applied write (machine/past_read.hpp).
struct PastTag {
  Index write;
};

struct OnceRequest {
  BytesView user;  // the owner of the session; empty for the default user
  BytesView client;
  std::uint64_t sequence = 0;
  BytesView request;
};

inline constexpr unsigned kWatchedDatabaseShift = 59;

struct TransactionRequest {
  struct WatchedKey {
    BytesView key;
    std::uint64_t revision = 0;
    Database database = 0;
    WallMillis field_expiry_ms = 0;
  };
  std::vector<WatchedKey> watched;
  std::vector<BytesView> requests;
};

// Which of a request's arguments are keys; the others are values.
enum class KeyPositions : std::uint8_t {
  kNone,
  kFirst,
  kFirstTwo,
  kAllButLast,
  kAll,
  kEveryOther,
};
// Returns true if argument `index` of `count` is a key.
[[nodiscard]] constexpr bool is_key_at(KeyPositions keys, std::size_t index, std::size_t count) {
  switch (keys) {
    case KeyPositions::kNone:
      return false;
    case KeyPositions::kFirst:
      return index == 0;
    case KeyPositions::kFirstTwo:
      return index < 2;
    case KeyPositions::kAllButLast:
      return index + 1 < count;
    case KeyPositions::kAll:
      return true;
    case KeyPositions::kEveryOther:
      return index % 2 == 0;
  }
  return false;
}

[[nodiscard]] RequestInfo info_of(const Request& request);

[[nodiscard]] constexpr bool calls_script(Operation operation) {
  return operation == Operation::kRunScript || operation == Operation::kReadScript ||
         operation == Operation::kRunFunction || operation == Operation::kReadFunction;
}
[[nodiscard]] constexpr bool is_import_write(Operation operation) {
  return operation == Operation::kImportBegin || operation == Operation::kImportApply ||
         operation == Operation::kImportFinish;
}
// Returns the encoded writes of a kImportApply request.
[[nodiscard]] inline std::span<const BytesView> import_writes(const Request& batch) {
  return std::span(batch.args).subspan(2);
}

void encode(const Request& request, Bytes& out);
// The caller must then append the request.
void encode(const AclCheck& check, Bytes& out);
void encode(const StreamTag& tag, Bytes& out);
void encode(const PastTag& tag, Bytes& out);
std::optional<StreamTag> take_stream_tag(BytesView& encoded);
std::optional<PastTag> take_past_tag(BytesView& encoded);
// Removes the StreamTag and the AclCheck from a top-level request, if it has them. peek_operation()
// and the decoders reject a request that still has one.
std::optional<AclCheck> take_acl_check(BytesView& encoded);
// The caller must then append `count` length-prefixed requests.
void encode_transaction_header(std::span<const Watched> watched, std::size_t count, Bytes& out);
void encode_once_header(BytesView client, std::uint64_t sequence, Bytes& out, BytesView user = {});
// Validates client-supplied arguments and calls encode_once_header(). Errors: kInvalidArgument.
[[nodiscard]] Status parse_once_header(BytesView client, BytesView sequence, Bytes& out,
                                       BytesView user = {});
// Adjusts `info` for a request wrapped in KV.ONCE. Such a request is a write because it saves its
// reply.
[[nodiscard]] RequestInfo in_session(RequestInfo info);

// Returns the first key of a single command without validating the request; empty if it has none.
[[nodiscard]] BytesView peek_key(BytesView encoded);
// Errors: kCorruption.
[[nodiscard]] Result<Operation> peek_operation(BytesView encoded);
// The operation and user of a request. For KV.ONCE, describes the wrapped request.
struct RequestSummary {
  Operation operation;
  BytesView user;
};
// Does not allocate. Requires: inspect_request() accepts `encoded`.
[[nodiscard]] RequestSummary summarize_request(BytesView encoded);
// These decoders return views into `encoded` and accept only the canonical encoding.
// Errors: kCorruption.
[[nodiscard]] Result<Request> decode_request(BytesView encoded);
[[nodiscard]] Result<OnceRequest> decode_once(BytesView encoded);
[[nodiscard]] Result<TransactionRequest> decode_transaction(BytesView encoded);

}  // namespace kvcluster::kv
