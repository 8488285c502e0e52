// A write inside the replica. It is in one state at a time, and each state has one owner.
//
//   state     owner           the write waits for              next state
//   held      Sequencer       its connection's window          unrouted
//   unrouted  UnroutedWrites  this iteration, or a cold read   waiting, sent, queued or appended
//   waiting   WaitingWrites   a leader, or an earlier write    sent, queued or appended
//   sent      SentWrites      the leader's reply or the log    in doubt, or waiting if declined
//   in doubt  SentWrites      the log                          waiting, if the log lacks it
//   queued    DryRunQueue     its dry run, or space            appended, or unrouted if deposed
//   appended  PendingWrites   the commit of its entry          waiting, if the entry is replaced
//
// A local write starts as held or unrouted, and a peer's write as unrouted. Router moves a write
// out of unrouted and waiting, ForwardOutcomes out of sent and in doubt, Proposer out of queued,
// and Responder out of appended. Retries admits it to waiting.
//
// A write can complete in any state, through the Outbox. It can have been applied only if it is
// sent, in doubt or appended, so a timeout in these states is an unknown outcome. It can be dropped
// as abandoned only while it is held, unrouted or waiting (abandoned_writes.hpp).
#pragma once

#include <cstdint>
#include <optional>
#include <set>

#include "base/bytes.hpp"
#include "base/time.hpp"
#include "kv/codec/request_format.hpp"
#include "replica/cold_wait.hpp"
#include "replica/context/origin.hpp"
#include "replica/options.hpp"

namespace kvcluster::replica {

using Connections = std::set<std::uint64_t>;  // of this node

struct QueuedWrite {
  Origin origin;
  Slice encoded;
  Instant leader_deadline;  // the end of Options::election_wait
  // Set for a local write: the entry's payload, and the space for the timestamp at its start.
  // Invariant: the write owns its payload until it is stamped, which happens at most once.
  Slice payload{};
  char* stamp = nullptr;
  bool has_short_reply = false;               // see kv::RequestInfo
  Instant throttled_since = Instant::max();   // see RequestBatch::Item
  std::optional<std::uint64_t> max_growth{};  // see kv::max_direct_growth()
  bool needs_dry_run = false;
  bool is_tagged = false;  // a forwarded write that this node can recognize in its log
  bool is_late = false;    // see abandoned_writes.hpp
  ColdWait cold_wait{};

  // A fence is an empty write. Once it is applied, any earlier forwarded write that is still in
  // doubt is known to be lost.
  [[nodiscard]] bool is_fence() const { return encoded.empty(); }

  // A follower that does not proxy still forwards its own writes, such as the settlements of pops.
  [[nodiscard]] bool may_be_forwarded(const Options& options) const {
    if (options.forward_to_leader || origin.connection == 0) return true;
    const auto operation = kv::peek_operation(encoded.view());
    return operation == kv::Operation::kSettlePops || operation == kv::Operation::kFenceProxy;
  }

  // Returns true if this write must stay behind earlier writes of these connections. A fence
  // follows all writes of its node. SentWrites depends on this order.
  [[nodiscard]] bool must_follow(const std::set<Origin::ConnectionKey>& connections) const {
    const std::uint64_t node = origin.node.value();
    const auto first_of_node = connections.lower_bound({node, 0});
    if (first_of_node == connections.end() || first_of_node->first != node) return false;
    // A plain Forward may belong to any connection of its node. Version 0.7.0 sends one until it
    // has applied feature level 2.
    return first_of_node->second == 0 || is_fence() ||
           connections.contains(origin.connection_key());
  }
};

}  // namespace kvcluster::replica
