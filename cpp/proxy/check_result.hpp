// What a proxy has last found out about a node.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/bytes.hpp"
#include "base/time.hpp"
#include "wire/stream_protocol.hpp"

namespace kvcluster::proxy {

enum class Outcome : std::uint8_t {
  kPassed,       // the node is ready, or has accepted a connection
  kNotReady,     // the node has answered so
  kRejected,     // the node accepts connections, but not probes
  kUnanswered,   // the node has accepted a connection but is silent, as when frozen
  kRefused,      // the host is alive, but nothing listens on the port
  kUnreachable,  // the connection attempt timed out or failed in another way
  kUnresolved,   // the node's name has never had an address
};

struct CheckResult {
  [[nodiscard]] bool has_answer() const { return outcome <= Outcome::kNotReady; }

  Outcome outcome = Outcome::kPassed;
  std::string detail;  // printable
  Instant started_at{};
  std::optional<wire::StreamOffer> offer{};
  std::string client_check{};  // how the node verifies TLS clients, and empty if it has no TLS
  bool are_writes_stalled = false;
  bool is_stopping = false;
  std::optional<Duration> round_trip{};  // of a probe
};

// Returns the start of the first line, with '?' for each byte that is not printable ASCII.
[[nodiscard]] std::string printable_line(BytesView text);

}  // namespace kvcluster::proxy
