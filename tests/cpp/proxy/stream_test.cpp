#include "proxy/stream.hpp"

#include <gmock/gmock.h>

#include "proxy/frames.hpp"

namespace kvcluster::proxy {
namespace {

using ::testing::EndsWith;

class StreamTest : public ::testing::Test {
 protected:
  StreamTest() {
    attach();
    stream.add_input("aaabbbccc", Index(5), now);
  }
  Bytes attach() { return stream.attach({Bytes(16, 'p'), "c", 1, 1}, now); }
  bool receive(BytesView bytes) { return stream.receive(bytes, progress, now).has_value(); }

  Instant now{};
  Stream stream;
  Stream::Progress progress;
};

TEST_F(StreamTest, PassesOnOnlyWholeFramesWhereverTheyAreSplit) {
  const Bytes first = frame_bytes({.place = answered_to(3), .state = "state"}, "one");
  const Bytes both = first + frame_bytes({.place = answered_to(6)}, "two");
  const Stream initial = stream;
  for (std::size_t split = 0; split < both.size(); ++split) {
    for (std::size_t end = split; end <= both.size(); ++end) {
      stream = initial;
      progress = {};
      ASSERT_TRUE(receive(both.substr(0, split)) && receive(both.substr(split, end - split)));
      const bool has_both = end == both.size();
      ASSERT_EQ(progress.output, has_both ? "onetwo" : end < first.size() ? "" : "one");
      ASSERT_THAT(attach(), EndsWith(has_both             ? "\nccc"
                                     : end < first.size() ? "\naaabbbccc"
                                                          : "\nbbbccc"));
      ASSERT_TRUE(receive(frame_bytes({.place = answered_to(9)}, "!")));
      ASSERT_EQ(progress.output.size() % 3, 1U) << "nothing remains of an incomplete frame";
    }
  }
}

TEST_F(StreamTest, LargeReplyIsCollectedInABufferOfItsSize) {
  const Bytes reply(1'500'000, 'r');
  const Bytes frame = frame_bytes({.place = answered_to(3)}, reply);
  constexpr std::size_t kReadBytes = 64U << 10U;
  for (std::size_t offset = 0; offset < frame.size(); offset += kReadBytes)
    ASSERT_TRUE(receive(BytesView(frame).substr(offset, kReadBytes)));
  EXPECT_TRUE(progress.output == reply);
  EXPECT_LT(progress.output.capacity(), reply.size() + kReadBytes);
}

TEST_F(StreamTest, HoldsOnlyTheReceivedPartOfAnAbsurdlyLargeFrame) {
  Bytes bytes;
  wire::encode(wire::StreamFrame{.output_bytes = UINT64_MAX, .place = answered_to(3)}, bytes);
  const Bytes part(1'000'000, 'r');
  ASSERT_TRUE(receive(bytes + part) && receive(part));
  EXPECT_EQ(stream.incomplete_output_bytes(), 2 * part.size());
}

TEST_F(StreamTest, ResumesWithItsLastStateAndItsOpenTransaction) {
  receive(frame_bytes({.place = answered_to(3), .state = "state"}));
  receive(frame_bytes({.place = {3, 6, Index{}}}));
  now += std::chrono::milliseconds(40);
  const Bytes bytes = attach();
  EXPECT_THAT(bytes, EndsWith("\r\nstate*1\r\n$9\r\nKV.STREAM\r\nbbbccc"));
  EXPECT_EQ(hello_in(bytes),
            (wire::StreamHello{Bytes(16, 'p'), "c", 1, 1, true, {3, 6, Index(5)}, 9, 0, 40}));
}

TEST_F(StreamTest, NewInputRenewsTheIndexOnlyIfNoWriteIsInDoubt) {
  stream.add_input("d", Index(7), now);
  EXPECT_EQ(hello_in(attach()).place.since, Index(5));
  receive(frame_bytes({.place = answered_to(10)}));
  stream.add_input("e", Index(8), now);
  EXPECT_EQ(hello_in(attach()).place.since, Index(8));
}

TEST_F(StreamTest, FrameWithAnImpossiblePositionIsAnError) {
  receive(frame_bytes({.place = {3, 6, Index{}}}));
  for (const wire::StreamPlace& place : {answered_to(5), answered_to(10), {2, 6, Index{}}})
    EXPECT_FALSE(receive(frame_bytes({.place = place})));
}

TEST_F(StreamTest, ReleasedStreamCanMoveAgainOnceItIsAnswered) {
  const Bytes frame = frame_bytes({.place = answered_to(6)}, "xyz");
  receive(frame.substr(0, frame.size() - 2));
  EXPECT_EQ(stream.held_bytes(), 10U);
  stream.release(progress.output);
  receive("y");
  EXPECT_EQ(progress.output, "xy");
  EXPECT_EQ(stream.held_bytes(), 0U);
  stream.add_input("ddd", Index{}, now);
  receive("z");
  EXPECT_FALSE(stream.can_move());
  receive(frame_bytes({.place = answered_to(9)}));
  ASSERT_TRUE(stream.can_move());
  EXPECT_THAT(attach(), EndsWith("\nddd"));
}

TEST_F(StreamTest, InputThatNoNodeHasRunIsInDoubtAgainAfterTheNextNode) {
  receive(frame_bytes({.place = answered_to(3)}));
  receive(frame_bytes({wire::FrameKind::kMoveOrEnd, 0, answered_to(3), /*is_waiting=*/true}));
  EXPECT_EQ(hello_in(attach()).sent, 3U);
  EXPECT_EQ(hello_in(attach()).sent, 9U);
}

TEST_F(StreamTest, InputIsFatalOnlyIfTwoNodesWereRunningIt) {
  stream.on_node_lost();
  attach();
  stream.on_node_lost();  // before the fence
  EXPECT_EQ(hello_in(attach()).fatal, 0U);
  receive(frame_bytes({.place = answered_to(0)}));
  stream.add_input("ddd", Index{}, now);
  stream.on_node_lost();
  EXPECT_EQ(hello_in(attach()).fatal, 9U);
}

}  // namespace
}  // namespace kvcluster::proxy
