// A write that is waiting to be appended, evaluated or forwarded.
#pragma once

#include <cstdint>
#include <optional>
#include <set>

#include "base/bytes.hpp"
#include "base/time.hpp"
#include "kv/codec/request_format.hpp"
#include "replica/cold_wait.hpp"
#include "replica/context/origin.hpp"
#include "replica/replica.hpp"

namespace kvcluster::replica {

struct QueuedWrite {
  Origin origin;
  Slice encoded;
  Instant leader_deadline;  // the end of Options::election_wait
  // Set for a local write: the entry's payload, and the space for the timestamp at its start.
  // Invariant: the write owns its payload until it is stamped, which happens at most once.
  Slice payload{};
  char* stamp = nullptr;
  bool has_short_reply = false;               // see kv::RequestInfo
  std::optional<std::uint64_t> max_growth{};  // see kv::max_direct_growth()
  bool needs_dry_run = false;
  bool is_tagged = false;  // a forwarded write that this node can recognize in its log
  // Set once the write is late (abandoned_writes.hpp), or if its log entry was replaced.
  bool is_late = false;
  ColdWait cold_wait{};

  // A fence is an empty write. Once it is applied, any earlier forwarded write that is still in
  // doubt is known to be lost.
  [[nodiscard]] bool is_fence() const { return encoded.empty(); }

  // A follower that does not proxy still forwards the settlements of its own pops.
  [[nodiscard]] bool may_be_forwarded(const Options& options) const {
    return options.forward_to_leader ||
           kv::peek_operation(encoded.view()) == kv::Operation::kSettlePops;
  }

  // Returns true if this write must stay behind earlier writes of these connections. A fence
  // follows all writes of its node. Forwarder depends on this order.
  [[nodiscard]] bool must_follow(const std::set<Origin::ConnectionKey>& connections) const {
    const std::uint64_t node = origin.node.value();
    const auto first_of_node = connections.lower_bound({node, 0});
    if (first_of_node == connections.end() || first_of_node->first != node) return false;
    // A write that was forwarded at feature level 1 may belong to any connection of its node.
    return first_of_node->second == 0 || is_fence() ||
           connections.contains(origin.connection_key());
  }
};

}  // namespace kvcluster::replica
