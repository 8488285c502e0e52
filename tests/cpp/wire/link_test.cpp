#include <gtest/gtest.h>

#include <array>

#include "base/random.hpp"
#include "wire/link_ends.hpp"

namespace kvcluster::wire {
namespace {

class LinkTest : public ::testing::Test {
 protected:
  void settle() {
    for (bool is_busy = true; is_busy;) {
      const Bytes up = proxy.take_all();
      ASSERT_TRUE(node.receive(up));
      const Bytes down = node.take_all();
      ASSERT_TRUE(proxy.receive(down));
      is_busy = !up.empty() || !down.empty();
    }
  }
  RecordingChannel& far_end(const RecordingChannel& channel) {
    return *node.channels.at(channel.id());
  }
  static Bytes message(LinkMessage kind, std::uint64_t channel, std::size_t size = 0) {
    Bytes bytes;
    encode(kind, channel, size, bytes);
    return bytes;
  }

  RecordingLink proxy;
  RecordingLink node{/*is_node=*/true};
};

TEST_F(LinkTest, MessagesHaveAFixedEncoding) {
  RecordingChannel& channel = proxy.open();
  channel.send("ab");
  channel.end_output();
  proxy.request_echo();
  proxy.close(channel);
  using namespace std::string_literals;
  EXPECT_EQ(proxy.take_all(),
            "\x90\1\0\0\0\0\0\0\0\0\0\0\0"s
            "\x91\1\0\0\0\0\0\0\0\2\0\0\0ab"
            "\x93\1\0\0\0\0\0\0\0\0\0\0\0"
            "\x95\0\0\0\0\0\0\0\0\0\0\0\0"
            "\x94\1\0\0\0\0\0\0\0\0\0\0\0");
}

TEST_F(LinkTest, EachChannelKeepsItsBytesHoweverTheLinkIsSplit) {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    Random random(seed);
    const std::array channels{&proxy.open(), &proxy.open(), &proxy.open()};
    std::array<Bytes, 3> sent;
    for (int step = 0; step < 50; ++step) {
      const std::size_t index = random.below(channels.size());
      const Bytes bytes(random.below(random.chance(1, 10) ? 600'000 : 30), static_cast<char>(step));
      sent.at(index) += bytes;
      channels.at(index)->send(bytes);
      const Bytes batch = proxy.take_batch();
      for (BytesView rest = batch; !rest.empty();) {
        const BytesView part = rest.substr(0, random.below(random.chance(1, 2) ? 20 : 50'000));
        ASSERT_TRUE(node.receive(part));
        rest.remove_prefix(part.size());
      }
    }
    for (RecordingChannel* channel : channels) channel->end_output();
    settle();
    for (std::size_t i = 0; i < sent.size(); ++i) {
      EXPECT_TRUE(far_end(*channels.at(i)).received == sent.at(i)) << "seed " << seed;
      EXPECT_TRUE(far_end(*channels.at(i)).has_ended);
    }
  }
}

TEST_F(LinkTest, ChannelThatIsNotReadHoldsBackOnlyItself) {
  RecordingChannel& slow = proxy.open();
  RecordingChannel& other = proxy.open();
  settle();
  far_end(slow).reads = false;
  slow.send(Bytes(3 * Link::kWindowBytes, 's'));
  slow.end_output();
  other.send(Bytes(3 * Link::kWindowBytes, 'o'));
  settle();
  EXPECT_EQ(far_end(slow).received.size(), Link::kWindowBytes);
  EXPECT_FALSE(far_end(slow).has_ended);
  EXPECT_EQ(far_end(other).received.size(), 3 * Link::kWindowBytes);
  far_end(slow).reads = true;
  far_end(slow).acknowledge();
  settle();
  EXPECT_EQ(far_end(slow).received.size(), 3 * Link::kWindowBytes);
  EXPECT_TRUE(far_end(slow).has_ended);
}

TEST_F(LinkTest, SmallRequestOvertakesALargeValue) {
  proxy.open().send(Bytes(std::size_t{64} << 20U, 'v'));
  ASSERT_TRUE(node.receive(proxy.take_batch()));
  RecordingChannel& small = proxy.open();
  small.send("PING");
  ASSERT_TRUE(node.receive(proxy.take_batch()));
  EXPECT_EQ(far_end(small).received, "PING");
  EXPECT_LT(node.channels.at(1)->received.size(), Link::kWindowBytes);
}

TEST_F(LinkTest, ResetOvertakesTheOutputAndIgnoresCrossingMessages) {
  RecordingChannel& channel = proxy.open();
  settle();
  RecordingChannel& accepted = far_end(channel);
  channel.send(Bytes(2 * Link::kWindowBytes, 'v'));
  proxy.close(channel);
  accepted.send("reply");
  ASSERT_TRUE(proxy.receive(node.take_all()));
  settle();
  EXPECT_EQ(accepted.received, "");
  EXPECT_TRUE(accepted.has_ended && accepted.output().is_closed());
}

TEST_F(LinkTest, OutputCanGoAheadOfAReset) {
  RecordingChannel& channel = proxy.open();
  settle();
  const RecordingChannel& accepted = far_end(channel);
  channel.send(Bytes(4 * Link::kWindowBytes, 'v'));
  channel.send_ahead();
  proxy.close(channel);
  settle();
  EXPECT_EQ(accepted.received.size(), 4 * Link::kWindowBytes);
}

TEST_F(LinkTest, NodeBorrowsWindowsUpToASharedLimit) {
  const auto flood = [this]() -> RecordingChannel& {
    RecordingChannel& channel = proxy.open();
    channel.reads = false;
    settle();
    far_end(channel).send(Bytes(Link::kMaxWindowBytes + 1, 'v'));
    settle();
    return channel;
  };
  const RecordingChannel& first = flood();
  EXPECT_EQ(first.received.size(), Link::kMaxWindowBytes);
  for (std::size_t i = 0; i < Link::kSharedBytes / Link::kMaxWindowBytes; ++i) flood();
  EXPECT_EQ(flood().received.size(), Link::kWindowBytes);
  node.close(far_end(first));
  EXPECT_EQ(flood().received.size(), Link::kMaxWindowBytes);
}

TEST_F(LinkTest, ChannelLearnsThatAnEchoOvertakesItsOutput) {
  RecordingChannel& small = proxy.open();
  RecordingChannel& large = proxy.open();
  small.send("PING");
  large.send(Bytes(2 * Link::kWindowBytes, 'v'));
  node.request_echo();
  ASSERT_TRUE(proxy.receive(node.take_all()));
  EXPECT_FALSE(small.was_overtaken);
  EXPECT_TRUE(large.was_overtaken);
}

TEST_F(LinkTest, BadMessagesAreErrors) {
  const Bytes open = message(LinkMessage::kOpen, 1);
  const std::size_t excess = Link::kMaxWindowBytes + 1;
  for (const Bytes& bad : {open, message(LinkMessage::kEcho, 0), Bytes(Link::kHeaderBytes, '*'),
                           message(LinkMessage::kData, 1, excess) + Bytes(excess, 'v')}) {
    RecordingLink link;
    ASSERT_TRUE(link.receive(open));
    EXPECT_FALSE(link.receive(bad));
  }
}

}  // namespace
}  // namespace kvcluster::wire
