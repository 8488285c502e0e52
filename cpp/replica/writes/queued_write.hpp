// A write that is waiting to be appended, evaluated or forwarded.
#pragma once

#include <cstdint>
#include <optional>

#include "base/bytes.hpp"
#include "base/time.hpp"
#include "replica/origin.hpp"

namespace kvcluster::replica {

struct QueuedWrite {
  Origin origin;
  Slice encoded;
  Instant leader_deadline;  // when it stops waiting for a leader
  // Set for a local write: the entry's payload, and the space for the timestamp at its start.
  // Invariant: the write owns its payload until it is stamped, which happens at most once.
  Slice payload{};
  char* stamp = nullptr;
  bool has_short_reply = false;               // see kv::RequestInfo
  std::optional<std::uint64_t> max_growth{};  // see kv::max_direct_growth()
  bool needs_dry_run = false;
  bool is_tagged = false;  // a forwarded write that this node can recognize in its log
  // Set if this node admitted the write as leader and then stepped down. From this time on, the
  // write is kept only while its client waits for it.
  Instant needs_client_from = Instant::max();

  // A fence is an empty write. Once it is applied, any earlier forwarded write that is still in
  // doubt is known to be lost.
  [[nodiscard]] bool is_fence() const { return encoded.empty(); }
};

}  // namespace kvcluster::replica
