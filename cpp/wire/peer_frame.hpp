// Framing of the peer protocol. A frame carries the messages of one event loop iteration. See "Peer
// frames" in docs/internals/format.md.
//
//   u32 length    of kind and body
//   u32 crc32c    of length
//   u32 crc32c    of length, kind and body
//   u8  kind      1: messages
//   ... body      concatenated messages
//
// The length has its own checksum, because a corrupt length could make the receiver wait forever.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "base/bytes.hpp"
#include "base/result.hpp"
#include "replica/peer_message.hpp"
#include "wire/gather_buffer.hpp"

namespace kvcluster::wire {

inline constexpr std::size_t kFrameHeaderBytes = 4 + 4 + 4;
// Maximum size of the kind and body. It fits a message with one entry of the maximum size.
inline constexpr std::size_t kMaxFrameBytes = replica::kMaxRequestBytes + (64U << 10U);
// Bounds memory use, because a small message is much larger in memory than on the wire.
inline constexpr std::size_t kMaxFrameMessages = 16'384;

// Packs messages into a frame. The builder can be reused after finish().
class PeerFrameBuilder {
 public:
  explicit PeerFrameBuilder(std::size_t max_frame_bytes = kMaxFrameBytes)
      : max_frame_bytes_(max_frame_bytes) {}

  enum class AddResult : std::uint8_t {
    kAdded,
    kFull,      // finish this frame and add the message to the next one
    kTooLarge,  // the message exceeds the maximum frame size
  };
  // The frame is unchanged unless the result is kAdded.
  [[nodiscard]] AddResult add(const replica::PeerMessage& message);
  // Undoes the last add(). Requires: the previous operation was a successful add().
  void remove_last();

  [[nodiscard]] bool empty() const { return messages_ == 0; }
  [[nodiscard]] std::size_t messages() const { return messages_; }
  [[nodiscard]] std::size_t bytes() const { return frame_.size(); }
  // Returns the encoded frame and resets the builder. Requires: !empty().
  [[nodiscard]] GatherBuffer finish_in_pieces();
  // Like finish_in_pieces(), but copies the pieces into one string.
  [[nodiscard]] Bytes finish();
  void clear();

 private:
  std::size_t max_frame_bytes_;
  std::size_t messages_ = 0;
  std::size_t last_message_offset_ = 0;
  GatherBuffer frame_;
};

struct FrameHeader {
  std::uint32_t length = 0;
  std::uint32_t crc = 0;
};

// Validates the length, so that the caller can safely allocate a buffer for the content.
// Requires: `header` has kFrameHeaderBytes bytes.
// Errors: kCorruption if the length fails its checksum or is out of range.
[[nodiscard]] Result<FrameHeader> decode_frame_header(BytesView header,
                                                      std::size_t max_frame_bytes = kMaxFrameBytes);

// Decodes `content`, the `length` bytes after the header. Slices in the messages share `content`.
// Errors: kCorruption.
[[nodiscard]] Result<std::vector<replica::PeerMessage>> decode_frame(
    const FrameHeader& header, const std::shared_ptr<const Bytes>& content);

}  // namespace kvcluster::wire
