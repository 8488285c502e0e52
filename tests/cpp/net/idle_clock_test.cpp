#include "net/idle_clock.hpp"

#include <gtest/gtest.h>

namespace kvcluster::net {
namespace {

TEST(IdleClock, AlmostStopsWhileThreadIsBusy) {
  const IdleClock idle_clock;
  const auto real_begin = std::chrono::system_clock::now();
  const auto real_time = [&] { return std::chrono::system_clock::now() - real_begin; };
  const auto begin = std::chrono::steady_clock::now();
  while (real_time() < 20 * IdleClock::kStep) {
  }
  const auto elapsed = std::chrono::steady_clock::now() - begin;
  EXPECT_LT(elapsed, real_time() / 2);
}

}  // namespace
}  // namespace kvcluster::net
