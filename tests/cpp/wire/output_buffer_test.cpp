#include "wire/output_buffer.hpp"

#include <gtest/gtest.h>

#include "base/random.hpp"

namespace kvcluster::wire {
namespace {

TEST(OutputBuffer, BlockIsChargedOnceUntilLastReaderHasSentIt) {
  const auto total = std::make_shared<std::size_t>(0);
  OutputBuffer fast(total);
  OutputBuffer slow(total);
  {
    const SharedOutput message(Bytes(100'000, 'm'), total);
    fast.append(message);
    slow.append(message);
  }
  EXPECT_LT(*total + fast.private_bytes() + slow.private_bytes(), 101'000U);
  fast.consume(100'000);
  slow.consume(99'999);
  EXPECT_GE(*total, 100'000U);
  EXPECT_EQ(slow.referenced_bytes(), 100'000U);
  slow.consume(1);
  EXPECT_EQ(*total, 0U);
}

TEST(OutputBuffer, ConsecutiveMessagesShareOneReference) {
  OutputBuffer buffer;
  SharedOutput last;
  for (int i = 0; i < 1000; ++i) {
    last = last.store_next("message", nullptr);
    buffer.append(last);
  }
  EXPECT_EQ(buffer.size(), 7000U);
  EXPECT_EQ(buffer.private_bytes(), OutputBuffer().private_bytes() + sizeof(SharedOutput));
}

TEST(OutputBuffer, RandomOperationsPreserveOrderAndRetriedWrites) {
  constexpr std::uint64_t kSeed = 1;
  SCOPED_TRACE(kSeed);
  Random random(kSeed);
  OutputBuffer buffer;
  OutputBuffer::Scratch scratch;
  SharedOutput last;
  Bytes expected;
  std::size_t offered = 0;
  for (int step = 0; step < 20'000; ++step) {
    const Bytes bytes(random.below(random.below(8) == 0 ? 40'000 : 50), static_cast<char>(step));
    const auto action = random.below(6);
    if (action == 0) {
      buffer.tail() += bytes;
      expected += bytes;
    } else if (action <= 2) {
      last = last.store_next(bytes, nullptr);
      if (random.below(4) == 0) continue;  // for another connection
      buffer.append(last);
      expected += bytes;
    } else {
      const std::size_t sent = action == 3 ? offered : random.below(offered + 1);
      buffer.consume(sent);
      expected.erase(0, sent);
      if (sent > 0) offered = 0;
    }
    const BytesView front = buffer.front(scratch);
    ASSERT_EQ(buffer.size(), expected.size());
    ASSERT_EQ(front.empty(), expected.empty());
    ASSERT_TRUE(expected.starts_with(front));
    ASSERT_GE(front.size(), offered);
    offered = front.size();
  }
}

}  // namespace
}  // namespace kvcluster::wire
