// One message between peers <-> bytes. A message ends by itself; the frame gives no lengths.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>

#include "base/bytes.hpp"
#include "base/codec.hpp"
#include "base/result.hpp"
#include "replica/peer_message.hpp"

namespace kvcluster::wire {

void encode_message(const replica::PeerMessage& message, Bytes& out);

// The opaque bytes that it carries: less than its encoded size.
[[nodiscard]] std::size_t payload_bytes(const replica::PeerMessage& message);

// Reads messages that stand one after the other.
class MessageReader {
 public:
  // `body` lies inside *owner; slices of it share `owner`.
  MessageReader(std::shared_ptr<const Bytes> owner, BytesView body)
      : owner_(std::move(owner)), decoder_(body) {}

  [[nodiscard]] bool at_end() const { return decoder_.finished(); }
  // Requires: !at_end(). Errors: kCorruption; the reader is then useless.
  [[nodiscard]] Result<replica::PeerMessage> next();

 private:
  Slice slice(BytesView view) const { return {owner_, view}; }

  Result<replica::PeerMessage> body(std::uint8_t type);
  Result<replica::PeerMessage> raft_message(Result<raft::Body> (MessageReader::*read)());
  raft::EntryId entry_id();
  Result<raft::Body> request_vote();
  Result<raft::Body> vote_reply();
  Result<raft::Body> append_entries();
  Result<raft::Body> append_reply();
  Result<raft::Body> install_snapshot();
  Result<raft::Body> snapshot_reply();
  Result<raft::Body> timeout_now();

  replica::Forward forward();
  Result<replica::PeerMessage> forward_reply();
  Digest digest();
  Result<replica::PeerMessage> genesis_offer();
  Result<replica::PeerMessage> clock_report();
  Result<replica::PeerMessage> join_request();

  std::shared_ptr<const Bytes> owner_;
  Decoder decoder_;
};

}  // namespace kvcluster::wire
