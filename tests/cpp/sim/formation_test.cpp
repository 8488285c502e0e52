#include "testing/sim/formation.hpp"

#include <gtest/gtest.h>

#include "testing/sim/host.hpp"

namespace kvcluster::sim {
namespace {

TEST(SimulatedFormation, EmptyNodesNeverFormSecondCluster) {
  for (std::uint64_t seed = 1; seed <= 300; ++seed) {
    Trace trace(false);
    const auto violation = simulate_formation(seed, kOrigin, trace);
    EXPECT_FALSE(violation) << "seed " << seed << ": " << violation->text;
  }
}

}  // namespace
}  // namespace kvcluster::sim
