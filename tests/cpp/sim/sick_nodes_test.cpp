#include "testing/sim/sick_nodes.hpp"

#include <gtest/gtest.h>

#include <chrono>

#include "effort.hpp"
#include "testing/sim/scheduler.hpp"

namespace kvcluster::sim {
namespace {

// The other runs have a split vote, or several retransmissions in a row.
TEST(SimulatedSickNodes, NineteenOfTwentyFaultsCostAtMostOneAndAHalfSeconds) {
  const std::uint64_t runs = sized(22, 66);
  std::uint64_t long_waits = 0;
  for (std::uint64_t seed = 1; seed <= runs; ++seed) {
    Trace trace(false);
    const SickNodeResult result =
        simulate_sick_node(static_cast<Sickness>(seed % kSickNodeFaults), seed, kOrigin, trace);
    EXPECT_FALSE(result.violation) << "seed " << seed << ": " << result.violation->text;
    if (result.longest_wait > std::chrono::milliseconds(1500)) ++long_waits;
  }
  EXPECT_LE(20 * long_waits, runs);
}

}  // namespace
}  // namespace kvcluster::sim
