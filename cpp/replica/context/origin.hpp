// Identifies the source of a request: a local client, or a client of the peer that forwarded it.
#pragma once

#include <cstdint>
#include <utility>

#include "base/ids.hpp"
#include "base/time.hpp"

namespace kvcluster::replica {

struct Origin {
  NodeId node;  // kNoNode for a local client
  std::uint64_t id = 0;
  std::uint64_t connection = 0;             // on the client's node; 0 if unknown or none
  std::uint64_t sequence = 0;               // order of arrival at this node
  Instant retry_deadline = Instant::max();  // the request is not retried after this time
  bool is_sequenced = false;                // a write whose completion the Sequencer needs
  bool awaits_commit = false;               // the write came as an AwaitedForward
  Duration execution_time{};                // so far
  Instant arrived_at{};                     // at this node's replica
  Instant sent_at{};                        // when the write was last forwarded or appended

  [[nodiscard]] bool is_local() const { return node == kNoNode; }
  // For a rehearsed request. The time makes it differ from those of other processes.
  [[nodiscard]] std::uint64_t random_seed() const {
    return (sequence << 32U) +
           static_cast<std::uint64_t>(retry_deadline.time_since_epoch().count());
  }
  // Identifies a connection within the cluster.
  using ConnectionKey = std::pair<std::uint64_t, std::uint64_t>;
  [[nodiscard]] ConnectionKey connection_key() const { return {node.value(), connection}; }
};

}  // namespace kvcluster::replica
