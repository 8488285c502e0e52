#include "server/spare_memory.hpp"

#include <gtest/gtest.h>

#include <chrono>

#include "server/clock.hpp"

namespace {

std::size_t free_in_allocator = 0;

}  // namespace

// NOLINTBEGIN(readability-identifier-naming)
extern "C" int MallocExtension_GetNumericProperty(const char* /*property*/, std::size_t* value) {
  *value = free_in_allocator;
  return 1;
}
extern "C" void MallocExtension_ReleaseToSystem(std::size_t bytes) { free_in_allocator -= bytes; }
// NOLINTEND(readability-identifier-naming)

namespace kvcluster::server {
namespace {

using namespace std::chrono_literals;

constexpr std::size_t kMiB = 1U << 20U;

class SpareMemoryTest : public testing::Test {
 protected:
  SpareMemoryTest() { free_in_allocator = 100 * kMiB; }
  // With a call in each millisecond.
  void pass(Duration time) {
    for (const Instant end = now + time; now < end; now += 1ms) memory.review(now);
  }

  SpareMemory memory;
  // Ahead of the real clock: to give memory back takes no time.
  Instant now = monotonic_now() + 1h;
};

TEST_F(SpareMemoryTest, GivesBackAllButALittleAfterTwoSeconds) {
  pass(1500ms);
  EXPECT_EQ(free_in_allocator, 100 * kMiB);
  pass(500ms);
  EXPECT_EQ(free_in_allocator, 16 * kMiB);
}

TEST_F(SpareMemoryTest, SaysWhenItHasSomethingToDo) {
  int calls = 0;
  for (const Instant end = now + 2s; now < end; ++calls) now = memory.review(now);
  EXPECT_EQ(free_in_allocator, 16 * kMiB);
  EXPECT_EQ(calls, 9) << "eight look, one gives back";
}

TEST_F(SpareMemoryTest, KeepsWhatWasNeededMeanwhile) {
  pass(500ms);
  free_in_allocator = 30 * kMiB;
  pass(500ms);
  free_in_allocator = 100 * kMiB;
  pass(1000ms);
  EXPECT_EQ(free_in_allocator, (100 - 30 + 16) * kMiB);
}

TEST_F(SpareMemoryTest, RestsWhenItsMillisecondIsOver) {
  now = monotonic_now() - 3s;  // each part ends too late
  pass(1751ms);
  ASSERT_EQ(free_in_allocator, 100 * kMiB);
  pass(44ms);
  EXPECT_EQ(free_in_allocator, 99 * kMiB) << "a quarter of a mebibyte every 11 ms";
}

}  // namespace
}  // namespace kvcluster::server
