// Encodes and decodes one peer message. Messages are self-delimiting, so they need no length prefix
// within a frame.
#pragma once

#include <cstddef>
#include <memory>

#include "base/bytes.hpp"
#include "base/codec.hpp"
#include "base/result.hpp"
#include "replica/peer_message.hpp"
#include "wire/gather_buffer.hpp"

namespace kvcluster::wire {

void encode_message(const replica::PeerMessage& message, GatherBuffer& out);
// Reads the next message from `in`, which must point into *owner. Payloads share `owner`.
// Errors: kCorruption.
[[nodiscard]] Result<replica::PeerMessage> decode_message(
    Decoder& in, const std::shared_ptr<const Bytes>& owner);
// The size of the message's payloads: a lower bound of its encoded size.
[[nodiscard]] std::size_t payload_bytes(const replica::PeerMessage& message);

}  // namespace kvcluster::wire
