#include "replica/last_commands.hpp"

#include <gtest/gtest.h>

#include <chrono>

#include "replica/instant_at.hpp"

namespace kvcluster::replica {
namespace {

Origin command_number(std::uint64_t number) {
  return {.node = kNoNode, .connection = 7, .number = number};
}

TEST(LastCommands, AnEarlierCommandThatIsAddedLateDoesNotHideALaterOne) {
  LastCommands last(std::chrono::milliseconds(100));
  last.add(command_number(3));
  last.forget_old(at(0));
  last.add(command_number(1));
  EXPECT_TRUE(last.overtook(command_number(2)));
  EXPECT_FALSE(last.overtook(command_number(3)));
}

TEST(LastCommands, AWriteIsForgottenOnlyWhenItIsCommitted) {
  LastCommands last(std::chrono::milliseconds(100));
  last.add(command_number(1), Term(2), Index(10));
  for (const int ms : {0, 100, 200, 300}) last.forget_old(at(ms), Index(9));
  EXPECT_EQ(last.index(command_number(2), Term(2)), Index(10));
  for (const int ms : {400, 500}) last.forget_old(at(ms), Index(10));
  EXPECT_EQ(last.index(command_number(2), Term(2)), Index{});
}

}  // namespace
}  // namespace kvcluster::replica
