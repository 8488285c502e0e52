#include "frontend/clients/client_log.hpp"

#include <gtest/gtest.h>

#include <chrono>
#include <optional>
#include <string>

namespace kvcluster::frontend {
namespace {

using std::chrono::seconds;

TEST(LogRateLimiter, OneLinePerMinutePerKey) {
  LogRateLimiter limiter;
  const Instant start{};
  EXPECT_EQ(limiter.try_acquire(start, "a"), 0U);
  EXPECT_EQ(limiter.try_acquire(start, "b"), 0U);
  EXPECT_EQ(limiter.try_acquire(start + seconds(1), "a"), std::nullopt);
  EXPECT_EQ(limiter.try_acquire(start + seconds(59), "a"), std::nullopt);
  EXPECT_EQ(limiter.try_acquire(start + seconds(60), "a"), 2U) << "two lines were suppressed";
  EXPECT_EQ(limiter.try_acquire(start + seconds(120), "a"), 0U);
}

TEST(LogRateLimiter, ExcessKeysShareOneLimit) {
  LogRateLimiter limiter;
  const Instant start{};
  for (int i = 0; i < 1000; ++i) EXPECT_EQ(limiter.try_acquire(start, std::to_string(i)), 0U);
  EXPECT_EQ(limiter.try_acquire(start, "one more"), 0U);
  EXPECT_EQ(limiter.try_acquire(start, "and another"), std::nullopt);
  EXPECT_EQ(limiter.try_acquire(start + seconds(60), "later"), 0U)
      << "the old keys should have expired";
}

}  // namespace
}  // namespace kvcluster::frontend
