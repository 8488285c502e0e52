#include "wire/peer_hello.hpp"

#include <gtest/gtest.h>

#include <string>
#include <variant>

#include "base/crc32c.hpp"
#include "wire/random_peer_message.hpp"

namespace kvcluster::wire {
namespace {

replica::Hello sample_hello() {
  replica::Hello hello;
  hello.from = NodeId(1);
  hello.to = NodeId(2);
  hello.client_address = "127.0.0.1:9001";
  hello.members = {NodeId(1), NodeId(2), NodeId(3)};
  return hello;
}

template <typename T>
Bytes encoded(const T& value) {
  Bytes out;
  encode(value, out);
  return out;
}

// Recomputes the checksum of a modified handshake message.
Bytes with_valid_crc(Bytes handshake) {
  handshake.resize(handshake.size() - 4);
  const std::uint32_t crc = crc32c(handshake);
  handshake.append(reinterpret_cast<const char*>(&crc), sizeof(crc));
  return handshake;
}

TEST(PeerHello, ClassifiesMagicAsPeer) {
  EXPECT_EQ(detect_protocol(kPeerMagic), Protocol::kPeer);
  EXPECT_EQ(detect_protocol(encoded(sample_hello())), Protocol::kPeer);
}

TEST(PeerHello, PartialMagicNeedsMore) {
  for (std::size_t size = 0; size < kPeerMagic.size(); ++size) {
    EXPECT_EQ(detect_protocol(kPeerMagic.substr(0, size)), Protocol::kNeedMore) << size << " bytes";
  }
}

TEST(PeerHello, ClassifiesOtherBytesAsClient) {
  for (int byte = 0; byte < 256; ++byte) {
    if (static_cast<char>(byte) == kPeerMagic.front()) continue;
    if (static_cast<char>(byte) == kTlsFirstByte) continue;
    EXPECT_EQ(detect_protocol(std::string(1, static_cast<char>(byte))), Protocol::kClient) << byte;
  }
}

TEST(PeerHello, ClassifiesBadMagicAsClient) {
  EXPECT_EQ(detect_protocol("\x1BKVPEEX"), Protocol::kClient);
  EXPECT_EQ(detect_protocol("\x1B["), Protocol::kClient);
}

TEST(PeerHello, HelloRoundTrip) {
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    const replica::Hello hello = RandomPeerMessage(seed).hello();
    const Bytes bytes = encoded(hello);
    const auto handshake = decode_greeting(bytes + "frames follow");
    ASSERT_TRUE(handshake && *handshake) << "seed " << seed;
    EXPECT_EQ((*handshake)->size, bytes.size()) << "seed " << seed;
    EXPECT_EQ(std::get<replica::Hello>((*handshake)->content), hello) << "seed " << seed;
  }
}

TEST(PeerHello, RefusalRoundTrip) {
  const Refusal refusal{RefusalCode::kWrongIdentity, "node 2 has lost its disk"};
  const auto handshake = decode_greeting(encoded(refusal));
  ASSERT_TRUE(handshake && *handshake);
  EXPECT_EQ(std::get<Refusal>((*handshake)->content), refusal);
}

TEST(PeerHello, TruncatesLongRefusal) {
  const auto handshake =
      decode_greeting(encoded(Refusal{RefusalCode::kTryAgain, std::string(100'000, 'x')}));
  ASSERT_TRUE(handshake && *handshake);
  EXPECT_EQ(std::get<Refusal>((*handshake)->content).message.size(), 1024U);
}

TEST(PeerHello, PartialInputNeedsMore) {
  const Bytes bytes = encoded(sample_hello());
  for (std::size_t size = 0; size < bytes.size(); ++size) {
    const auto handshake = decode_greeting(BytesView(bytes).substr(0, size));
    ASSERT_TRUE(handshake) << size << " bytes";
    EXPECT_FALSE(handshake->has_value()) << size << " bytes";
  }
}

TEST(PeerHello, DetectsBitFlips) {
  const Bytes bytes = encoded(sample_hello());
  for (std::size_t bit = 0; bit < 8 * bytes.size(); ++bit) {
    Bytes flipped = bytes;
    flipped[bit / 8] = static_cast<char>(flipped[bit / 8] ^ (1 << (bit % 8)));
    const auto handshake = decode_greeting(flipped);
    // A flip that increases the length makes the decoder wait for more bytes. Any other flip is
    // rejected immediately.
    EXPECT_TRUE(!handshake || !*handshake) << "bit " << bit;
  }
}

TEST(PeerHello, VersionMismatchReportsBothVersions) {
  Bytes bytes = encoded(sample_hello());
  bytes[kPeerMagic.size()] = 77;
  const auto handshake = decode_greeting(with_valid_crc(bytes));
  ASSERT_FALSE(handshake);
  EXPECT_EQ(handshake.error().code, ErrorCode::kVersionMismatch);
  EXPECT_NE(handshake.error().context.find("version 77"), std::string::npos);
  EXPECT_NE(handshake.error().context.find("version " + std::to_string(kPeerVersion)),
            std::string::npos);
}

TEST(PeerHello, RejectsRespReply) {
  const auto handshake = decode_greeting("-ERR unknown command");
  ASSERT_FALSE(handshake);
  EXPECT_EQ(handshake.error().code, ErrorCode::kCorruption);
}

TEST(PeerHello, RejectsHelloToSelf) {
  replica::Hello hello = sample_hello();
  hello.to = hello.from;
  EXPECT_FALSE(decode_greeting(encoded(hello)));
}

TEST(PeerHello, RejectsMissingSender) {
  replica::Hello hello = sample_hello();
  hello.from = kNoNode;
  EXPECT_FALSE(decode_greeting(encoded(hello)));
}

TEST(PeerHello, RejectsUnsortedMembers) {
  replica::Hello hello = sample_hello();
  hello.members = {NodeId(2), NodeId(1)};
  EXPECT_FALSE(decode_greeting(encoded(hello)));
}

TEST(PeerHello, RejectsUnknownFlags) {
  Bytes bytes = encoded(sample_hello());
  bytes[11 + 8 + 8 + 16 + 16 + 5 * 8 + 4] = 4;
  const auto handshake = decode_greeting(with_valid_crc(bytes));
  ASSERT_FALSE(handshake);
  EXPECT_EQ(handshake.error().code, ErrorCode::kCorruption);
}

TEST(PeerHello, RejectsOversizedLengthEarly) {
  Bytes bytes = encoded(sample_hello());
  bytes[kPeerMagic.size() + 2] = '\xFF';
  bytes[kPeerMagic.size() + 3] = '\xFF';
  EXPECT_FALSE(decode_greeting(bytes));
}

}  // namespace
}  // namespace kvcluster::wire
