// A short simulation of an application behind a proxy, with the timeouts of the Helm chart. It has
// either one partial fault, or a healthy cluster that could be mistaken for a sick one.
//
// No command fails. After a fault, none waits for over five seconds, and the speed then is back at
// 80 %. A healthy cluster keeps its leader, and the proxy moves at most once. A proxy uses the
// nearest node, and returns to it a minute after its restart.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "base/time.hpp"
#include "testing/sim/checks/invariants.hpp"
#include "testing/sim/trace.hpp"

namespace kvcluster::sim {

enum class Sickness : std::uint8_t {
  // These hit the leader or the proxy's node.
  kKilled,
  kFrozen,
  kIsolated,
  kHungDisk,
  kLossy,
  kThrottled,
  // These hit the proxy's node.
  kLostFlow,  // a firewall forgets the proxy's connections to that node, or to all nodes
  kCutPath,   // only the proxy cannot reach the node
  // These hit the leader.
  kPreferredThrottled,  // it has the highest priority
  kCutLink,             // to one follower
  kLossyLink,           // to one follower
  // No node is sicker than the others. A load stays with the leader, the proxy or both.
  kBusy,          // long work delays the loaded nodes
  kDistant,       // one member is at another site
  kAllSlow,       // all links and disks become slow
  kTightLimit,    // a processor quota throttles the loaded nodes
  kRandomPauses,  // may cause the moves and transfers that the backoffs allow
  kSlowSyncs,     // each takes over half the longest election timeout, and a leader must be elected
  // The proxy's node fails for three seconds.
  kNearestRestarts,
  kNearestStalls,  // the proxy must not return
  kEquallyNear,    // the node restarts, and several proxies must spread
};
inline constexpr std::uint64_t kSicknesses = 20;
inline constexpr auto kSickNodeFaults = static_cast<std::uint64_t>(Sickness::kBusy);

[[nodiscard]] std::string_view to_string(Sickness sickness);

struct SickNodeResult {
  std::optional<Violation> violation;
  Duration longest_wait{};
};

// Runs on its own hosts and network. Its clock starts at `start`.
[[nodiscard]] SickNodeResult simulate_sick_node(Sickness sickness, std::uint64_t seed,
                                                Instant start, Trace& trace);

}  // namespace kvcluster::sim
