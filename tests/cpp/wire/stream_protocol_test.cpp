#include "wire/stream_protocol.hpp"

#include <gtest/gtest.h>

namespace kvcluster::wire {
namespace {

using namespace std::string_literals;

const StreamPlace kSamplePlace{3, 5, Index(6), /*has_failed_transaction=*/true, false, "w"};
const StreamHello kSampleStreamHello{Bytes(16, 'p'), "c", 1, 2, true, kSamplePlace, 8, 7, 300};
const StreamFrame kSampleStreamFrame{FrameKind::kOutput, 4, kSamplePlace, true, 9, "st"};

Bytes header_of(const StreamFrame& frame) {
  Bytes encoded;
  encode(frame, encoded);
  return encoded;
}

TEST(StreamProtocol, OfferHasAFixedText) {
  const StreamOffer offer{"ab", UINT64_MAX, Index(9)};
  EXPECT_EQ(to_text(offer), "1 ab -1 9");
  EXPECT_EQ(parse_stream_offer("1 ab -1 9"), offer);
  EXPECT_EQ(parse_stream_offer("1 ab -1 9 later words"), offer);
  for (const BytesView text : {"", "1", "1 ab 7", "2 ab 7 9", "1 ab x 9", "1 ab 7 -9", "1 ab 7 x"})
    EXPECT_FALSE(parse_stream_offer(text)) << text;
}

TEST(StreamProtocol, HelloHasAFixedEncoding) {
  const Bytes encoded = "\1pppppppppppppppp\1c\1\2\x11\5\2\6\1w\x08\7\xAC\2";
  EXPECT_EQ(encode(kSampleStreamHello), encoded);
  EXPECT_EQ(decode_stream_hello(encoded), kSampleStreamHello);
  for (std::size_t size = 0; size < encoded.size(); ++size)
    EXPECT_FALSE(decode_stream_hello(encoded.substr(0, size))) << size;
  EXPECT_FALSE(decode_stream_hello(encoded + "\0"s));
  EXPECT_FALSE(decode_stream_hello("\2" + encoded.substr(1)));
}

TEST(StreamProtocol, HelloWithImpossibleNumbersIsRefused) {
  const auto is_refused = [](auto change) {
    StreamHello hello = kSampleStreamHello;
    change(hello);
    return !decode_stream_hello(encode(hello));
  };
  EXPECT_TRUE(is_refused([](StreamHello& hello) { hello.epoch = 0; }));
  EXPECT_TRUE(is_refused([](StreamHello& hello) { hello.is_resumed = false; }));
  EXPECT_TRUE(is_refused([](StreamHello& hello) { hello.place.start = 6; }));
  EXPECT_TRUE(is_refused([](StreamHello& hello) { hello.place.answered = 9; }));
  EXPECT_TRUE(is_refused([](StreamHello& hello) { hello.fatal = 9; }));
  for (const auto number : {&StreamHello::epoch, &StreamHello::sent, &StreamHello::waited_ms})
    EXPECT_TRUE(is_refused([&](StreamHello& hello) { hello.*number = std::uint64_t{1} << 62U; }));
}

TEST(StreamProtocol, FrameHasAFixedEncoding) {
  const Bytes encoded = "\x80\4\x0D\5\2\6\1w\x09\002st";
  EXPECT_EQ(header_of(kSampleStreamFrame), encoded);
  EXPECT_EQ(header_of({.kind = FrameKind::kEnd, .place = {.since = {}, .ends_at_move = true}}),
            "\x84\0\2\0\0\0\0\0"s);
  StreamFrame frame;
  for (std::size_t size = 0; size < encoded.size(); ++size)
    EXPECT_EQ(decode_stream_frame(encoded.substr(0, size), frame).value(), 0U) << size;
  EXPECT_EQ(decode_stream_frame(encoded + "+OK\r\n", frame).value(), encoded.size());
  EXPECT_EQ(frame, kSampleStreamFrame);
}

TEST(StreamProtocol, ListenerHasAFixedEncoding) {
  StreamFrame frame{.journal = "jo", .replaces_journal = true};
  frame.place.listening = Listening{Index(7), Invalidation::kPush, "wa"};
  const Bytes encoded = "\x80\0\xC0\0\0\0\0\7\1\002wa\0\1\002jo"s;
  EXPECT_EQ(header_of(frame), encoded);
  StreamFrame decoded;
  for (std::size_t size = 0; size < encoded.size(); ++size)
    EXPECT_EQ(decode_stream_frame(encoded.substr(0, size), decoded).value(), 0U) << size;
  EXPECT_EQ(decode_stream_frame(encoded, decoded).value(), encoded.size());
  EXPECT_EQ(decoded, frame);

  StreamHello hello = kSampleStreamHello;
  hello.moves_listeners = true;
  EXPECT_EQ(encode(hello).size(), encode(kSampleStreamHello).size()) << "0.8.0 must accept it";
  hello.place.listening = frame.place.listening;
  EXPECT_EQ(decode_stream_hello(encode(hello)), hello);
}

TEST(StreamProtocol, MalformedFrameIsAnError) {
  const Bytes too_long = header_of({.state = Bytes(2 * kMaxStreamStateBytes, 's')});
  // The last two are incomplete, but a proxy must not collect them without a bound.
  for (const Bytes& input :
       {"+"s, "\x7F"s, "\x85"s, header_of({.place = {.start = 1, .since = {}}}), too_long,
        too_long.substr(0, too_long.size() - 1), Bytes(too_long.size(), '\x80')}) {
    StreamFrame frame;
    EXPECT_FALSE(decode_stream_frame(input, frame)) << input.size();
  }
}

}  // namespace
}  // namespace kvcluster::wire
