#include "frontend/clients/connections_by_address.hpp"

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace kvcluster::frontend {
namespace {

TEST(ConnectionsByAddress, EvictsFromAddressWithMostConnections) {
  ConnectionsByAddress connections;
  for (const std::uint64_t id : {1U, 2U, 3U}) connections.add(id, "busy");
  connections.add(4, "other");
  const auto candidates = connections.eviction_candidates("new");
  EXPECT_EQ(std::vector<std::uint64_t>(candidates.begin(), candidates.end()),
            (std::vector<std::uint64_t>{1, 2, 3}));
  EXPECT_FALSE(connections.eviction_candidates("other").empty());
  EXPECT_TRUE(connections.eviction_candidates("busy").empty());
}

TEST(ConnectionsByAddress, EvictsOnlyToImproveBalance) {
  ConnectionsByAddress connections;
  for (const std::uint64_t id : {1U, 2U}) connections.add(id, "busy");
  connections.add(3, "other");
  EXPECT_TRUE(connections.eviction_candidates("other").empty());
  EXPECT_FALSE(connections.eviction_candidates("new").empty());
  connections.remove(1, "busy");
  EXPECT_TRUE(connections.eviction_candidates("new").empty()) << "every address has one connection";
}

}  // namespace
}  // namespace kvcluster::frontend
