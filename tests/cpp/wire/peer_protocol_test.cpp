// The peer protocol matches the bytes that the last release sends, in both directions.
#include <gtest/gtest.h>

#include <memory>
#include <set>
#include <variant>
#include <vector>

#include "wire/peer_frame.hpp"
#include "wire/recorded_encodings.hpp"
#include "wire/sample_peer_messages.hpp"

namespace kvcluster::wire {
namespace {

TEST(PeerProtocol, MessagesHaveTheirRecordedEncoding) {
  auto encodings = recorded_encodings("peer-protocol.txt");
  for (const auto& [name, message] : sample_messages()) {
    SCOPED_TRACE(name);
    PeerFrameBuilder builder;
    ASSERT_EQ(builder.add(message), PeerFrameBuilder::AddResult::kAdded);
    const Bytes frame = builder.finish();
    EXPECT_EQ(hex(frame), encodings[name]);
    const auto header = decode_frame_header(BytesView(frame).substr(0, kFrameHeaderBytes));
    ASSERT_TRUE(header);
    const auto decoded =
        decode_frame(*header, std::make_shared<const Bytes>(frame.substr(kFrameHeaderBytes)));
    ASSERT_TRUE(decoded) << decoded.error().context;
    EXPECT_TRUE(*decoded == std::vector{message});
  }
}

TEST(PeerProtocol, GreetingsHaveTheirRecordedEncoding) {
  auto encodings = recorded_encodings("peer-protocol.txt");
  for (const auto& [name, greeting] : sample_greetings()) {
    SCOPED_TRACE(name);
    Bytes bytes;
    std::visit([&bytes](const auto& content) { encode(content, bytes); }, greeting);
    EXPECT_EQ(hex(bytes), encodings[name]);
    const auto decoded = decode_greeting(bytes);
    ASSERT_TRUE(decoded && *decoded);
    EXPECT_TRUE((*decoded)->content == greeting);
  }
}

TEST(PeerProtocol, EveryMessageTypeHasASample) {
  std::set<std::size_t> types;
  std::set<std::size_t> raft_types;
  for (const auto& [name, message] : sample_messages()) {
    types.insert(message.index());
    if (const auto* const raft_message = std::get_if<raft::Message>(&message))
      raft_types.insert(raft_message->body.index());
  }
  EXPECT_EQ(types.size(), std::variant_size_v<replica::PeerMessage>);
  EXPECT_EQ(raft_types.size(), std::variant_size_v<raft::Body>);
}

TEST(PeerProtocol, EveryRecordedEncodingHasASample) {
  EXPECT_EQ(recorded_encodings("peer-protocol.txt").size(),
            sample_messages().size() + sample_greetings().size());
}

}  // namespace
}  // namespace kvcluster::wire
