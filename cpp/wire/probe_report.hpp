// A node's answer to a probe on a link (link.hpp).
#pragma once

#include <optional>
#include <string>

#include "base/bytes.hpp"
#include "base/time.hpp"
#include "wire/stream_protocol.hpp"

namespace kvcluster::wire {

struct ProbeReport {
  // The time for which a linearizable read waits, less the shortest one under the same leader.
  Duration read_wait{};
  bool is_loaded = false;    // the event loop uses half a core
  bool is_stopping = false;  // it accepts no more clients
  // The other fields are the contents of /readyz.
  bool are_writes_stalled = false;
  std::string problem{};  // why the node is not ready, or ""
  std::optional<StreamOffer> offer{};
  std::string client_check{};  // how the node verifies TLS clients, or "" if it has no TLS

  friend bool operator==(const ProbeReport&, const ProbeReport&) = default;
};

// Shortens a long problem, so that the result fits into Link::kMaxReportBytes.
[[nodiscard]] Bytes encode(const ProbeReport& report);
// Returns nullopt if the report is malformed. A later version may add fields.
[[nodiscard]] std::optional<ProbeReport> decode_probe_report(BytesView encoded);

}  // namespace kvcluster::wire
