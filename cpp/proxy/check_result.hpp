// The result of checking a node's client port or its /readyz.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "base/bytes.hpp"
#include "base/time.hpp"
#include "wire/stream_protocol.hpp"

namespace kvcluster::proxy {

enum class Outcome : std::uint8_t {
  kPassed,       // the client port accepted a connection, or /readyz returned 200
  kNotReady,     // /readyz returned another status
  kUnanswered,   // the HTTP port accepted a connection but sent no response, as when frozen
  kRefused,      // the host is alive, but nothing listens on the port
  kUnreachable,  // the connection attempt timed out or failed in another way
  kUnresolved,   // the node's name has never had an address
};

struct CheckResult {
  Outcome outcome = Outcome::kPassed;
  std::string detail;  // printable
  Instant started_at{};
  std::optional<wire::StreamOffer> offer{};
  std::string client_check{};  // how the node verifies TLS clients, and empty if it has no TLS
  bool are_writes_stalled = false;
};

inline constexpr std::size_t kMaxReadinessBytes = 4096;

// Interprets the bytes that /readyz has sent so far. Returns nullopt if they are only the beginning
// of a response and `is_final` is false. The caller sets `started_at`.
[[nodiscard]] std::optional<CheckResult> parse_readiness(BytesView response, bool is_final);

// Returns the start of the first line, with '?' for each byte that is not printable ASCII.
[[nodiscard]] std::string printable_line(BytesView text);

}  // namespace kvcluster::proxy
