#include "base/lasting_bytes.hpp"

#include <gtest/gtest.h>

#include <vector>

namespace kvcluster {
namespace {

// The system is asked for whole pages, which neighbours share.
TEST(LastingBytes, ACopyIsNoLongerThanItMustBeAndLeavesItsNeighboursAlone) {
  std::vector<Bytes> copies(30);
  const auto wanted = [](std::size_t at) { return Bytes(at * 1001, static_cast<char>('a' + at)); };
  for (std::size_t at = 0; at < copies.size(); ++at) copies[at] = lasting_copy(wanted(at));
  for (std::size_t at = 0; at < copies.size(); ++at) {
    EXPECT_EQ(copies[at], wanted(at));
    EXPECT_LE(copies[at].capacity(), copies[at].size() + 32);
  }
}

}  // namespace
}  // namespace kvcluster
