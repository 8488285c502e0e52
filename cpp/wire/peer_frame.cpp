#include "wire/peer_frame.hpp"

#include <fmt/format.h>

#include <array>
#include <cstring>
#include <utility>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "base/crc32c.hpp"
#include "wire/peer_message_codec.hpp"

namespace kvcluster::wire {
namespace {

constexpr std::uint8_t kMessagesKind = 1;
constexpr std::size_t kBodyOffset = kFrameHeaderBytes + 1;
// Fits a few messages without payloads.
constexpr std::size_t kInitialFrameCapacity = 256;

std::uint32_t length_crc(std::uint32_t length) {
  char raw[sizeof(length)];
  std::memcpy(raw, &length, sizeof(length));
  return crc32c({raw, sizeof(raw)});
}

std::uint32_t frame_crc(std::uint32_t length, BytesView content) {
  return crc32c(content, length_crc(length));
}

}  // namespace

PeerFrameBuilder::AddResult PeerFrameBuilder::add(const replica::PeerMessage& message) {
  if (messages_ == kMaxFrameMessages) return AddResult::kFull;
  // Check a lower bound first, to avoid copying a large message that cannot fit.
  const std::size_t min_bytes = payload_bytes(message);
  if (min_bytes > max_frame_bytes_) return AddResult::kTooLarge;
  if (messages_ > 0 && frame_.size() + min_bytes > kFrameHeaderBytes + max_frame_bytes_) {
    return AddResult::kFull;
  }
  if (Bytes& start = frame_.copied(); start.empty()) {
    start.reserve(kInitialFrameCapacity);
    start.resize(kFrameHeaderBytes);
    start.push_back(static_cast<char>(kMessagesKind));
  }
  const std::size_t old_size = frame_.size();
  encode_message(message, frame_);
  if (frame_.size() > kFrameHeaderBytes + max_frame_bytes_) {
    frame_.truncate(old_size);
    return messages_ == 0 ? AddResult::kTooLarge : AddResult::kFull;
  }
  ++messages_;
  last_message_offset_ = old_size;
  return AddResult::kAdded;
}

void PeerFrameBuilder::remove_last() {
  KV_CHECK(!empty() && last_message_offset_ < frame_.size(), "no message to remove");
  frame_.truncate(last_message_offset_);
  --messages_;
}

GatherBuffer PeerFrameBuilder::finish_in_pieces() {
  KV_CHECK(!empty(), "cannot finish an empty frame");
  const auto length = static_cast<std::uint32_t>(frame_.size() - kFrameHeaderBytes);
  std::uint32_t crc = length_crc(length);
  frame_.for_each_piece(kFrameHeaderBytes, [&crc](BytesView piece) { crc = crc32c(piece, crc); });
  const std::array<std::uint32_t, 3> header = {length, length_crc(length), crc};
  static_assert(sizeof(header) == kFrameHeaderBytes);
  std::memcpy(frame_.copied().data(), header.data(), sizeof(header));
  messages_ = 0;
  return std::exchange(frame_, {});
}

Bytes PeerFrameBuilder::finish() {
  Bytes frame;
  finish_in_pieces().for_each_piece(0, [&frame](BytesView piece) { frame += piece; });
  return frame;
}

void PeerFrameBuilder::clear() {
  messages_ = 0;
  frame_ = {};
}

Result<FrameHeader> decode_frame_header(BytesView header, std::size_t max_frame_bytes) {
  KV_CHECK(header.size() == kFrameHeaderBytes, "wrong frame header size");
  Decoder decoder(header);
  FrameHeader decoded;
  decoded.length = decoder.u32();
  if (decoder.u32() != length_crc(decoded.length)) {
    return fail(ErrorCode::kCorruption, "frame length checksum mismatch");
  }
  decoded.crc = decoder.u32();
  if (decoded.length < 2 || decoded.length > max_frame_bytes) {
    return fail(ErrorCode::kCorruption,
                fmt::format("invalid frame length of {} bytes; the limit is {}", decoded.length,
                            max_frame_bytes));
  }
  return decoded;
}

Result<std::vector<replica::PeerMessage>> decode_frame(
    const FrameHeader& header, const std::shared_ptr<const Bytes>& content) {
  KV_CHECK(content->size() == header.length, "content size must match the frame header");
  if (frame_crc(header.length, *content) != header.crc) {
    return fail(ErrorCode::kCorruption, "frame checksum mismatch");
  }
  if (static_cast<std::uint8_t>(content->front()) != kMessagesKind) {
    return fail(ErrorCode::kCorruption, "unknown frame kind");
  }
  Decoder in(BytesView(*content).substr(kBodyOffset - kFrameHeaderBytes));
  std::vector<replica::PeerMessage> messages;
  while (!in.finished()) {
    if (messages.size() == kMaxFrameMessages) {
      return fail(ErrorCode::kCorruption, "too many messages in a frame");
    }
    auto message = decode_message(in, content);
    if (!message) return std::unexpected(std::move(message).error());
    messages.push_back(std::move(*message));
  }
  return messages;
}

}  // namespace kvcluster::wire
