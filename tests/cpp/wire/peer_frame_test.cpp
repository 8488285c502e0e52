#include "wire/peer_frame.hpp"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/codec.hpp"
#include "base/crc32c.hpp"
#include "wire/random_peer_message.hpp"

namespace kvcluster::wire {
namespace {

using Added = PeerFrameBuilder::AddResult;
using replica::PeerMessage;

Bytes build_frame(const std::vector<PeerMessage>& messages) {
  PeerFrameBuilder builder;
  for (const PeerMessage& message : messages) EXPECT_EQ(builder.add(message), Added::kAdded);
  return builder.finish();
}

Result<std::vector<PeerMessage>> decode(BytesView frame) {
  const auto header = decode_frame_header(frame.substr(0, kFrameHeaderBytes));
  if (!header) return std::unexpected(header.error());
  const BytesView content = frame.substr(kFrameHeaderBytes);
  if (content.size() != header->length) return fail(ErrorCode::kClosed, "truncated frame");
  return decode_frame(*header, std::make_shared<const Bytes>(content));
}

// Wraps `body` in a frame with valid checksums.
Bytes wrap_in_frame(BytesView body, char kind = 1) {
  const Bytes content = kind + Bytes(body);
  Bytes frame;
  Encoder(frame).u32(static_cast<std::uint32_t>(content.size()));
  const std::uint32_t length_crc = crc32c(frame);
  Encoder(frame).u32(length_crc);
  Encoder(frame).u32(crc32c(content, length_crc));
  return frame + content;
}

raft::Message append(std::vector<raft::Entry> entries, raft::EntryId prev) {
  raft::AppendEntries body;
  body.prev = prev;
  body.entries = std::move(entries);
  return {NodeId(1), NodeId(2), Term(5), std::move(body)};
}

raft::Entry entry(std::uint64_t term, std::uint64_t index, const std::string& payload = "x") {
  return {Term(term), Index(index), raft::EntryKind::kCommand, Slice::copy_of(payload)};
}

TEST(PeerFrame, RoundTripAllMessageTypes) {
  for (std::uint64_t kind = 0; kind < kMessageKinds; ++kind) {
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
      const PeerMessage message = RandomPeerMessage(seed).of_kind(kind);
      const auto decoded = decode(build_frame({message}));
      ASSERT_TRUE(decoded) << "kind " << kind << ", seed " << seed << ": "
                           << decoded.error().context;
      ASSERT_EQ(decoded->size(), 1U) << "kind " << kind << ", seed " << seed;
      ASSERT_TRUE(decoded->front() == message) << "kind " << kind << ", seed " << seed;
    }
  }
}

TEST(PeerFrame, RejectsContactReportWithTimeOutOfRange) {
  using replica::ContactReport;
  for (const ContactReport& report :
       {ContactReport{.absence = Duration::max()}, ContactReport{.served_until = UINT64_MAX},
        ContactReport{.served_before_term = UINT64_MAX}}) {
    EXPECT_FALSE(decode(build_frame({report})));
  }
  EXPECT_FALSE(decode(build_frame({replica::ContactAck{.served_until = UINT64_MAX}})));
}

TEST(PeerFrame, BatchRoundTrip) {
  for (std::uint64_t seed = 1; seed <= 50; ++seed) {
    RandomPeerMessage random(seed);
    std::vector<PeerMessage> messages;
    messages.reserve(30);
    for (int i = 0; i < 30; ++i) messages.push_back(random.next());
    const auto decoded = decode(build_frame(messages));
    ASSERT_TRUE(decoded) << "seed " << seed;
    ASSERT_TRUE(*decoded == messages) << "seed " << seed;
  }
}

TEST(PeerFrame, LargePayloadsAreNotCopiedIntoFrame) {
  const Bytes large(GatherBuffer::kMinSharedBytes, 'v');
  const std::vector<PeerMessage> messages = {
      append({entry(5, 8, large), entry(5, 9), entry(5, 10, large + "w")}, {Term(5), Index(7)}),
      replica::Forward{1, Slice::copy_of(large)}};
  PeerFrameBuilder builder;
  for (const PeerMessage& message : messages) {
    ASSERT_EQ(builder.add(message), Added::kAdded);
    ASSERT_EQ(builder.add(message), Added::kAdded);
    builder.remove_last();
  }
  GatherBuffer frame = builder.finish_in_pieces();
  EXPECT_EQ(frame.size() - frame.copied().size(), 3 * large.size() + 1);
  EXPECT_LT(frame.copied().capacity(), large.size());
  Bytes sent;
  frame.for_each_piece(0, [&sent](BytesView piece) { sent += piece; });
  const auto decoded = decode(sent);
  ASSERT_TRUE(decoded);
  EXPECT_TRUE(*decoded == messages);
}

TEST(PeerFrame, PayloadsShareReceiveBuffer) {
  const Bytes frame = build_frame({append({entry(5, 8, "payload")}, {Term(5), Index(7)})});
  const auto content = std::make_shared<const Bytes>(frame.substr(kFrameHeaderBytes));
  const auto decoded =
      decode_frame(*decode_frame_header(frame.substr(0, kFrameHeaderBytes)), content);
  ASSERT_TRUE(decoded);
  const auto& message = std::get<raft::Message>(decoded->front());
  const BytesView payload = std::get<raft::AppendEntries>(message.body).entries[0].payload.view();
  EXPECT_EQ(payload, "payload");
  EXPECT_GE(payload.data(), content->data());
  EXPECT_LE(payload.data() + payload.size(), content->data() + content->size());
}

TEST(PeerFrame, PayloadsOutliveFrame) {
  Slice payload;
  {
    const auto decoded =
        decode(build_frame({append({entry(5, 8, "payload")}, {Term(5), Index(7)})}));
    ASSERT_TRUE(decoded);
    const auto& message = std::get<raft::Message>(decoded->front());
    payload = std::get<raft::AppendEntries>(message.body).entries[0].payload;
  }
  EXPECT_EQ(payload.view(), "payload");
}

TEST(PeerFrame, DetectsBitFlips) {
  RandomPeerMessage random(7);
  const Bytes frame = build_frame({random.of_kind(2), random.of_kind(7)});
  for (std::size_t bit = 0; bit < 8 * frame.size(); ++bit) {
    Bytes flipped = frame;
    flipped[bit / 8] = static_cast<char>(flipped[bit / 8] ^ (1 << (bit % 8)));
    EXPECT_FALSE(decode(flipped)) << "bit " << bit;
  }
}

TEST(PeerFrame, RejectsTruncatedBody) {
  for (std::uint64_t kind = 0; kind < kMessageKinds; ++kind) {
    for (std::uint64_t seed = 1; seed <= 10; ++seed) {
      const Bytes frame = build_frame({RandomPeerMessage(seed).of_kind(kind)});
      const BytesView body = BytesView(frame).substr(kFrameHeaderBytes + 1);
      for (std::size_t size = 1; size < body.size(); ++size) {
        const auto decoded = decode(wrap_in_frame(body.substr(0, size)));
        ASSERT_FALSE(decoded) << "kind " << kind << ", seed " << seed << ", " << size << " bytes";
      }
    }
  }
}

TEST(PeerFrame, RandomMutationsWithValidChecksum) {
  for (std::uint64_t seed = 1; seed <= 2000; ++seed) {
    Random random(seed);
    const Bytes frame =
        build_frame({RandomPeerMessage(seed).next(), RandomPeerMessage(~seed).next()});
    Bytes body = frame.substr(kFrameHeaderBytes + 1);
    for (std::uint64_t n = random.between(1, 4); n > 0; --n) {
      body[random.below(body.size())] = static_cast<char>(random.below(256));
    }
    // Any message that decodes must round-trip, which shows that its fields are in range.
    if (const auto decoded = decode(wrap_in_frame(body))) {
      const auto round_tripped = decode(build_frame(*decoded));
      ASSERT_TRUE(round_tripped) << "seed " << seed;
      ASSERT_TRUE(*round_tripped == *decoded) << "seed " << seed;
    }
  }
}

TEST(PeerFrame, RejectsTrailingBytes) {
  Bytes body = build_frame({RandomPeerMessage(1).of_kind(6)}).substr(kFrameHeaderBytes + 1);
  body += '\0';
  EXPECT_FALSE(decode(wrap_in_frame(body)));
}

TEST(PeerFrame, RejectsUnknownFrameKind) {
  const auto decoded = decode(wrap_in_frame("x", 2));
  ASSERT_FALSE(decoded);
  EXPECT_EQ(decoded.error().code, ErrorCode::kCorruption);
}

TEST(PeerFrame, RejectsUnknownMessageType) {
  const auto decoded = decode(wrap_in_frame("\xC8"));
  ASSERT_FALSE(decoded);
  EXPECT_EQ(decoded.error().context, "invalid peer message: unknown type 200");
}

TEST(PeerFrame, HeaderRejectsOversizedLength) {
  Bytes header;
  Encoder(header).u32(static_cast<std::uint32_t>(kMaxFrameBytes + 1));
  const std::uint32_t crc = crc32c(header);
  Encoder(header).u32(crc);
  Encoder(header).u32(0);
  const auto decoded = decode_frame_header(header);
  ASSERT_FALSE(decoded);
  EXPECT_EQ(decoded.error().code, ErrorCode::kCorruption);
}

// An undetected corrupt length would make the receiver wait for more bytes and consume later frames
// as the body of this one.
TEST(PeerFrame, HeaderDetectsCorruptLength) {
  const Bytes frame = build_frame({RandomPeerMessage(1).of_kind(6)});
  for (std::size_t bit = 0; bit < 32; ++bit) {
    Bytes header = frame.substr(0, kFrameHeaderBytes);
    header[bit / 8] = static_cast<char>(header[bit / 8] ^ (1 << (bit % 8)));
    EXPECT_FALSE(decode_frame_header(header)) << "bit " << bit;
  }
}

TEST(PeerFrame, RejectsEmptyFrame) {
  EXPECT_FALSE(decode_frame_header(Bytes(kFrameHeaderBytes, '\0')));
}

TEST(PeerFrame, RejectsIndexGap) {
  EXPECT_FALSE(decode(build_frame({append({entry(5, 8), entry(5, 10)}, {Term(5), Index(7)})})));
}

TEST(PeerFrame, RejectsGapAfterPrevIndex) {
  EXPECT_FALSE(decode(build_frame({append({entry(5, 9)}, {Term(5), Index(7)})})));
}

TEST(PeerFrame, RejectsDecreasingTerms) {
  EXPECT_FALSE(decode(build_frame({append({entry(5, 8), entry(4, 9)}, {Term(4), Index(7)})})));
}

TEST(PeerFrame, RejectsIndexOverflow) {
  EXPECT_FALSE(decode(build_frame({append({entry(5, 0)}, {Term(5), Index(UINT64_MAX)})})));
}

TEST(PeerFrame, RejectsOversizedEntryCount) {
  Bytes body;
  Encoder encoder(body);
  encoder.u8(3);
  // from, to, term, prev (2), commit, read round.
  for (int i = 0; i < 3 + 4; ++i) encoder.varint(1);
  encoder.varint(1'000'000'000'000);
  const auto decoded = decode(wrap_in_frame(body));
  ASSERT_FALSE(decoded);
  EXPECT_EQ(decoded.error().context, "invalid peer message: entry count exceeds the message size");
}

TEST(PeerFrame, RejectsUnknownEntryKind) {
  Bytes body =
      build_frame({append({entry(5, 8, "")}, {Term(5), Index(7)})}).substr(kFrameHeaderBytes + 1);
  body[body.size() - 21] = 4;
  const auto decoded = decode(wrap_in_frame(body));
  ASSERT_FALSE(decoded);
  EXPECT_EQ(decoded.error().context, "invalid peer message: unknown entry kind 4");
}

TEST(PeerFrame, RejectsTooManyMessages) {
  const Bytes message =
      build_frame({RandomPeerMessage(1).of_kind(6)}).substr(kFrameHeaderBytes + 1);
  Bytes body;
  for (std::size_t i = 0; i < kMaxFrameMessages; ++i) body += message;
  EXPECT_TRUE(decode(wrap_in_frame(body)));
  const auto decoded = decode(wrap_in_frame(body + message));
  ASSERT_FALSE(decoded);
  EXPECT_EQ(decoded.error().context, "too many messages in a frame");
}

TEST(PeerFrameBuilder, MessageLimit) {
  PeerFrameBuilder builder;
  const PeerMessage message = RandomPeerMessage(1).of_kind(6);
  for (std::size_t i = 0; i < kMaxFrameMessages; ++i)
    ASSERT_EQ(builder.add(message), Added::kAdded);
  EXPECT_EQ(builder.add(message), Added::kFull);
  EXPECT_TRUE(decode(builder.finish()));
}

TEST(PeerFrameBuilder, ByteLimit) {
  PeerFrameBuilder builder(100);
  const PeerMessage message = replica::Forward{1, Slice::copy_of(std::string(60, 'x'))};
  ASSERT_EQ(builder.add(message), Added::kAdded);
  EXPECT_EQ(builder.add(message), Added::kFull);
  const auto decoded = decode(builder.finish());
  ASSERT_TRUE(decoded);
  EXPECT_TRUE(*decoded == std::vector{message});
}

TEST(PeerFrameBuilder, RemovesLastMessage) {
  PeerFrameBuilder builder;
  const PeerMessage kept = replica::Forward{1, Slice::copy_of("kept")};
  const PeerMessage last = replica::Forward{2, Slice::copy_of("removed")};
  ASSERT_EQ(builder.add(last), Added::kAdded);
  builder.remove_last();
  EXPECT_TRUE(builder.empty());
  ASSERT_EQ(builder.add(kept), Added::kAdded);
  ASSERT_EQ(builder.add(last), Added::kAdded);
  builder.remove_last();
  const auto decoded = decode(builder.finish());
  ASSERT_TRUE(decoded);
  EXPECT_TRUE(*decoded == std::vector{kept});
}

TEST(PeerFrameBuilder, RejectsOversizedMessage) {
  PeerFrameBuilder builder(100);
  for (const std::size_t size : {std::size_t{96}, std::size_t{200}}) {
    EXPECT_EQ(builder.add(replica::Forward{1, Slice::copy_of(std::string(size, 'x'))}),
              Added::kTooLarge);
  }
  EXPECT_TRUE(builder.empty());
}

TEST(PeerFrameBuilder, ReusableAfterFinish) {
  PeerFrameBuilder builder;
  const PeerMessage first = RandomPeerMessage(1).next();
  const PeerMessage second = RandomPeerMessage(2).next();
  ASSERT_EQ(builder.add(first), Added::kAdded);
  ASSERT_TRUE(decode(builder.finish()));
  EXPECT_TRUE(builder.empty());
  ASSERT_EQ(builder.add(second), Added::kAdded);
  const auto decoded = decode(builder.finish());
  ASSERT_TRUE(decoded);
  EXPECT_TRUE(*decoded == std::vector{second});
}

}  // namespace
}  // namespace kvcluster::wire
