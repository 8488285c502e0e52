// A short simulation without clients, in which every node lists all others as its peers. Empty
// nodes start in any order beside a cluster that is up, down or restored, while processes crash and
// links fail.
//
// The disks never belong to two clusters, and existing data is never replaced. Once the faults have
// ended, all nodes become voters, unless the situation needs an operator.
#pragma once

#include <cstdint>
#include <optional>

#include "base/time.hpp"
#include "testing/sim/checks/invariants.hpp"
#include "testing/sim/trace.hpp"

namespace kvcluster::sim {

// Runs on its own hosts and network. Its clock starts at `start`.
[[nodiscard]] std::optional<Violation> simulate_formation(std::uint64_t seed, Instant start,
                                                          Trace& trace);

}  // namespace kvcluster::sim
