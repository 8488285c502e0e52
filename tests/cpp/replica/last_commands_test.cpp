#include "replica/routing/last_commands.hpp"

#include <gtest/gtest.h>

#include <chrono>

#include "replica/instant_at.hpp"

namespace kvcluster::replica {
namespace {

Origin origin_with_sequence(std::uint64_t sequence) {
  return {.node = kNoNode, .connection = 7, .sequence = sequence};
}

TEST(LastCommands, OutOfOrderAddKeepsLatestCommand) {
  LastCommands last(std::chrono::milliseconds(100));
  last.add(origin_with_sequence(3));
  last.prune(at(0));
  last.add(origin_with_sequence(1));
  EXPECT_TRUE(last.has_later_command(origin_with_sequence(2)));
  EXPECT_FALSE(last.has_later_command(origin_with_sequence(3)));
}

}  // namespace
}  // namespace kvcluster::replica
