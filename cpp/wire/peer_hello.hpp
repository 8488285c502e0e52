// The peer handshake. The dialing side sends a Hello, and the accepting side replies with a Hello
// or a Refusal. See "Peer frames" in docs/internals/format.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "replica/peer_message.hpp"

namespace kvcluster::wire {

// The first byte is ESC, which cannot start a RESP, HTTP or inline request. This lets clients and
// peers share one port.
inline constexpr BytesView kPeerMagic = "\x1BKVPEER";
inline constexpr char kTlsFirstByte = '\x16';  // TLS handshake record
inline constexpr std::uint8_t kPeerVersion = 10;

enum class Protocol : std::uint8_t { kNeedMore, kPeer, kClient, kTls };
// Detects the protocol from the first bytes of a connection.
[[nodiscard]] Protocol detect_protocol(BytesView first_bytes);

// These values are part of the wire format. Never change or reuse them.
enum class RefusalCode : std::uint8_t {
  kWrongIdentity = 1,  // wrong cluster, wrong node, or a member that lost its disk
  kVersion = 2,        // unsupported version
  kTryAgain = 3,       // temporary condition
  kMalformed = 4,
  kRemoved = 5,     // the leader reports that the node is no longer a member
  kSuperseded = 6,  // a recovery has replaced the cluster; only for peers that support level 7
};

struct Refusal {
  RefusalCode code = RefusalCode::kTryAgain;
  std::string message;  // one line that describes the problem and how to fix it
  friend bool operator==(const Refusal&, const Refusal&) = default;
};

[[nodiscard]] RefusalCode refusal_code(ErrorCode code);

void encode(const replica::Hello& hello, Bytes& out);
// Truncates a message that is too long.
void encode(const Refusal& refusal, Bytes& out);

struct Greeting {
  std::variant<replica::Hello, Refusal> content;
  std::size_t size = 0;  // number of input bytes consumed
};

// Returns nullopt if more input is needed. A greeting never exceeds kMaxGreetingBytes.
// Errors: kCorruption, or kVersionMismatch if the peer uses another protocol version.
[[nodiscard]] Result<std::optional<Greeting>> decode_greeting(BytesView input);

inline constexpr std::size_t kMaxGreetingBytes = 4096;

}  // namespace kvcluster::wire
