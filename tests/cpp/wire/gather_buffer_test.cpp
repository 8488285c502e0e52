#include "wire/gather_buffer.hpp"

#include <gtest/gtest.h>

#include <memory>
#include <utility>
#include <vector>

#include "base/random.hpp"

namespace kvcluster::wire {
namespace {

std::vector<BytesView> pieces_of(const GatherBuffer& buffer, std::size_t offset = 0) {
  std::vector<BytesView> pieces;
  buffer.for_each_piece(offset, [&](BytesView piece) { pieces.push_back(piece); });
  return pieces;
}

TEST(GatherBuffer, KeepsLargePayloadAliveWithoutCopyingIt) {
  GatherBuffer buffer;
  Slice payload = Slice::of(Bytes(GatherBuffer::kMinSharedBytes, 'v'));
  const char* const address = payload.view().data();
  const std::weak_ptr<const Bytes> owner = payload.owner();
  buffer.append(std::exchange(payload, {}));
  ASSERT_EQ(pieces_of(buffer).size(), 1U);
  EXPECT_TRUE(pieces_of(buffer)[0].data() == address);
  EXPECT_FALSE(owner.expired());
  buffer.truncate(0);
  EXPECT_TRUE(owner.expired());
}

TEST(GatherBuffer, CopiesPayloadThatIsSmallOrHasNoOwner) {
  const Bytes large(GatherBuffer::kMinSharedBytes, 'v');
  GatherBuffer buffer;
  buffer.append(Slice::copy_of(BytesView(large).substr(1)));
  buffer.append(Slice(nullptr, large));
  EXPECT_EQ(buffer.copied().size(), 2 * large.size() - 1);
}

TEST(GatherBuffer, RandomOperationsMatchAString) {
  constexpr std::uint64_t kSeed = 1;
  SCOPED_TRACE(kSeed);
  Random random(kSeed);
  GatherBuffer buffer;
  Bytes expected;
  std::vector<std::size_t> sizes = {0};
  for (int step = 0; step < 500; ++step) {
    if (random.below(5) == 0) {
      sizes.resize(1 + random.below(sizes.size()));
      buffer.truncate(sizes.back());
      expected.resize(sizes.back());
    } else {
      const std::size_t size = random.below(2) * GatherBuffer::kMinSharedBytes + random.below(3);
      const Slice payload = Slice::of(Bytes(size, static_cast<char>(step)));
      buffer.append(payload);
      sizes.push_back(expected.append(payload.view()).size());
    }
    ASSERT_EQ(buffer.size(), expected.size());
    for (const std::size_t offset :
         {sizes[random.below(sizes.size())], random.below(expected.size() + 1)}) {
      Bytes joined;
      for (const BytesView piece : pieces_of(buffer, offset)) {
        ASSERT_FALSE(piece.empty());
        joined += piece;
      }
      ASSERT_TRUE(joined == BytesView(expected).substr(offset)) << "step " << step;
    }
  }
}

}  // namespace
}  // namespace kvcluster::wire
