#include "frontend/clients/connection_slots.hpp"

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace kvcluster::frontend {
namespace {

TEST(ConnectionSlots, EvictsFromAddressWithMostConnections) {
  ConnectionSlots slots;
  for (const std::uint64_t id : {1U, 2U, 3U}) slots.add(id, "busy");
  slots.add(4, "other");
  const auto candidates = slots.eviction_candidates("new");
  EXPECT_EQ(std::vector<std::uint64_t>(candidates.begin(), candidates.end()),
            (std::vector<std::uint64_t>{1, 2, 3}));
  EXPECT_FALSE(slots.eviction_candidates("other").empty());
  EXPECT_TRUE(slots.eviction_candidates("busy").empty());
}

TEST(ConnectionSlots, EvictsOnlyToImproveBalance) {
  ConnectionSlots slots;
  for (const std::uint64_t id : {1U, 2U}) slots.add(id, "busy");
  slots.add(3, "other");
  EXPECT_TRUE(slots.eviction_candidates("other").empty());
  EXPECT_FALSE(slots.eviction_candidates("new").empty());
  slots.remove(1, "busy");
  EXPECT_TRUE(slots.eviction_candidates("new").empty()) << "every address has one connection";
}

}  // namespace
}  // namespace kvcluster::frontend
