// The leader's queue of requests that wait for a dry run.
//
// A dry run needs the state that its entries will be applied to, so it starts only when the whole
// log is applied. Until then all writes wait here; otherwise the log would never drain. A read
// waits only behind a request of its own connection.
//
// Invariant: writes leave in the order of arrival. Forwarder depends on this.
#pragma once

#include <absl/container/flat_hash_map.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <utility>
#include <vector>

#include "base/bytes.hpp"
#include "base/time.hpp"
#include "replica/origin.hpp"

namespace kvcluster::replica {

// A request that has not been proposed, read or forwarded yet.
struct Incoming {
  Origin origin;
  bool is_write = false;
  Slice request;
  Instant leader_deadline;
  // Set for a local write: the entry's payload, with space for the stamp in front of the request.
  Slice payload{};
  char* stamp_room = nullptr;
  bool needs_dry_run = false;

  // See Forwarder::fence().
  [[nodiscard]] bool is_fence() const { return is_write && request.empty(); }
};

class Barrier {
 public:
  // Queues the requests that must wait, and returns the others.
  [[nodiscard]] std::vector<Incoming> admit(std::vector<Incoming> requests);
  // Requires: !empty().
  [[nodiscard]] Incoming pop();

  // When the first request times out; Instant::max() if there is none.
  [[nodiscard]] Instant next_deadline() const {
    return empty() ? Instant::max() : queue_.front().origin.ask_until;
  }
  [[nodiscard]] bool has_connection(const Origin& origin) const {
    return queued_by_connection_.contains(origin.connection_key());
  }
  [[nodiscard]] bool needs_dry_run() const { return dry_runs_ > 0; }
  [[nodiscard]] bool empty() const { return queue_.empty(); }
  [[nodiscard]] std::size_t size() const { return queue_.size(); }

 private:
  std::deque<Incoming> queue_;
  absl::flat_hash_map<Origin::ConnectionKey, std::size_t> queued_by_connection_;
  std::size_t dry_runs_ = 0;  // queued requests that need one
};

}  // namespace kvcluster::replica
