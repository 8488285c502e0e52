// The lifecycle of a node.
//
//   kBootstrapping -> kServing <-> kRepairing
//                     kServing  -> kFenced
//                     kServing  -> kTransferring -> kDraining -> kStopping -> kStopped
//
// Stopping a node that is not serving goes directly to kStopping. A fatal error goes directly to
// kStopped.
#pragma once

#include <cstdint>
#include <string_view>

namespace kvcluster::node {

enum class Phase : std::uint8_t {
  kBootstrapping,  // empty and waiting to form or join a cluster
  kServing,
  kRepairing,     // refetching a corrupt or diverged log and state from the peers
  kFenced,        // another cluster has taken the place of this one; needs an operator
  kTransferring,  // shutdown: serving until leadership is transferred
  kDraining,      // shutdown: disconnecting clients in groups
  kStopping,      // shutdown: finishing the requests in flight
  kStopped,
};

[[nodiscard]] std::string_view to_string(Phase phase);

// Returns true if the node accepts client commands.
[[nodiscard]] constexpr bool accepts_commands(Phase phase) {
  return phase == Phase::kServing || phase == Phase::kTransferring || phase == Phase::kDraining;
}

// Returns true if the node is shutting down or has stopped.
[[nodiscard]] constexpr bool is_stopping(Phase phase) { return phase >= Phase::kTransferring; }

}  // namespace kvcluster::node
