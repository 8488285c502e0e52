#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "wire/fixed_bytes.hpp"
#include "wire/message_type.hpp"
#include "wire/peer_message_codec.hpp"

namespace kvcluster::wire {
namespace {

constexpr std::uint64_t kMaxPromise = std::uint64_t{1} << 40U;  // some twelve days
constexpr WallMillis kMaxMillis = WallMillis{1} << 53U;         // the year 287396

std::unexpected<Error> malformed(std::string what) {
  return fail(ErrorCode::kCorruption, "a message from a peer: " + std::move(what));
}

}  // namespace

Result<replica::PeerMessage> MessageReader::next() {
  const std::uint8_t type = decoder_.u8();
  auto message = body(type);
  // Checked last: what was read past the end is zero or empty, and is dropped here.
  if (message && !decoder_.ok()) return malformed(fmt::format("type {} is malformed", type));
  return message;
}

// The only place that tells the types apart: one that is missing here does not compile.
Result<replica::PeerMessage> MessageReader::body(std::uint8_t type) {
  switch (static_cast<MessageType>(type)) {
    case MessageType::kRequestVote:
      return raft_message(&MessageReader::request_vote);
    case MessageType::kVoteReply:
      return raft_message(&MessageReader::vote_reply);
    case MessageType::kAppendEntries:
      return raft_message(&MessageReader::append_entries);
    case MessageType::kAppendReply:
      return raft_message(&MessageReader::append_reply);
    case MessageType::kInstallSnapshot:
      return raft_message(&MessageReader::install_snapshot);
    case MessageType::kSnapshotReply:
      return raft_message(&MessageReader::snapshot_reply);
    case MessageType::kTimeoutNow:
      return raft_message(&MessageReader::timeout_now);
    case MessageType::kForward:
      return forward();
    case MessageType::kForwardReply:
      return forward_reply();
    case MessageType::kRootReport: {
      const Index index(decoder_.varint());
      const Digest history = digest();
      return replica::RootReport{index, history, digest()};
    }
    case MessageType::kRootVerdict: {
      const Index index(decoder_.varint());
      const Digest history = digest();
      return replica::RootVerdict{index, history, digest()};
    }
    case MessageType::kGenesisOffer:
      return genesis_offer();
    case MessageType::kClockReport:
      return clock_report();
    case MessageType::kJoinRequest:
      return join_request();
    case MessageType::kBusy:
      return replica::Busy{decoder_.u32()};
  }
  return malformed(fmt::format("unknown type {}", type));
}

Result<replica::PeerMessage> MessageReader::raft_message(
    Result<raft::Body> (MessageReader::*read)()) {
  raft::Message message;
  message.from = NodeId(decoder_.varint());
  message.to = NodeId(decoder_.varint());
  message.term = Term(decoder_.varint());
  auto body = (this->*read)();
  if (!body) return std::unexpected(std::move(body).error());
  message.body = std::move(*body);
  return message;
}

Result<raft::Body> MessageReader::timeout_now() { return raft::TimeoutNow{}; }

raft::EntryId MessageReader::entry_id() {
  const Term term(decoder_.varint());
  return {term, Index(decoder_.varint())};
}

Result<raft::Body> MessageReader::request_vote() {
  raft::RequestVote body;
  body.last_log = entry_id();
  body.pre_vote = decoder_.boolean();
  body.transfer = decoder_.boolean();
  return body;
}

Result<raft::Body> MessageReader::vote_reply() {
  raft::VoteReply body;
  body.pre_vote = decoder_.boolean();
  body.granted = decoder_.boolean();
  body.for_term = Term(decoder_.varint());
  return body;
}

Result<raft::Body> MessageReader::append_entries() {
  raft::AppendEntries body;
  body.prev = entry_id();
  body.commit_index = Index(decoder_.varint());
  body.read_round = decoder_.varint();
  const std::uint64_t count = decoder_.varint();
  if (count > decoder_.remaining() / kEntryHeadBytes) return malformed("more entries than bytes");
  body.entries.reserve(static_cast<std::size_t>(count));
  raft::EntryId previous = body.prev;
  for (std::uint64_t i = 0; i < count && decoder_.ok(); ++i) {
    const std::uint8_t kind = decoder_.u8();
    if (kind > static_cast<std::uint8_t>(raft::EntryKind::kGenesis)) {
      return malformed(fmt::format("an entry of unknown kind {}", kind));
    }
    raft::Entry entry;
    entry.kind = static_cast<raft::EntryKind>(kind);
    entry.term = Term(decoder_.u64());
    entry.index = Index(decoder_.u64());
    entry.payload = slice(decoder_.raw(decoder_.u32()));
    if (!decoder_.ok()) break;
    // Log Matching: indices without a gap, terms that never go down (dissertation, 3.5).
    if (entry.index <= previous.index || entry.index != previous.index.next() ||
        entry.term < previous.term) {
      return malformed("entries out of order");
    }
    previous = entry.id();
    body.entries.push_back(std::move(entry));
  }
  return body;
}

Result<raft::Body> MessageReader::append_reply() {
  raft::AppendReply body;
  body.success = decoder_.boolean();
  body.index = Index(decoder_.varint());
  body.hint = entry_id();
  body.read_round = decoder_.varint();
  const std::uint64_t promise = decoder_.varint();
  if (promise > kMaxPromise) return malformed("a promise without end");
  body.promise = Duration(static_cast<Duration::rep>(promise));
  const std::uint8_t fullness = decoder_.u8();
  if (fullness > 2) return malformed("a disk that is more than full");
  body.storage_full = fullness > 0;
  body.last_reserve = fullness == 2;
  return body;
}

Result<raft::Body> MessageReader::install_snapshot() {
  raft::InstallSnapshot body;
  body.last = entry_id();
  const BytesView members = decoder_.bytes();
  if (!decoder_.ok()) return malformed("a snapshot's chunk is cut short");
  auto configuration = raft::decode_configuration(members);
  if (!configuration) return std::unexpected(std::move(configuration).error());
  body.configuration = std::move(*configuration);
  body.offset = decoder_.varint();
  body.done = decoder_.boolean();
  body.read_round = decoder_.varint();
  body.data = slice(decoder_.bytes());
  return body;
}

Result<raft::Body> MessageReader::snapshot_reply() {
  raft::SnapshotReply body;
  body.last = entry_id();
  body.next_offset = decoder_.varint();
  body.installed = decoder_.boolean();
  body.refused = decoder_.boolean();
  body.read_round = decoder_.varint();
  return body;
}

replica::Forward MessageReader::forward() {
  replica::Forward message;
  message.id = decoder_.varint();
  message.connection = decoder_.varint();
  message.term = Term(decoder_.varint());
  message.is_write = decoder_.boolean();
  message.request = slice(decoder_.bytes());
  return message;
}

Result<replica::PeerMessage> MessageReader::forward_reply() {
  replica::ForwardReply message;
  message.id = decoder_.varint();
  const std::uint8_t outcome = decoder_.u8();
  if (outcome > static_cast<std::uint8_t>(replica::ForwardOutcome::kRefused)) {
    return malformed(fmt::format("unknown outcome {}", outcome));
  }
  message.outcome = static_cast<replica::ForwardOutcome>(outcome);
  message.index = Index(decoder_.varint());
  message.reply = slice(decoder_.bytes());
  return message;
}

Digest MessageReader::digest() {
  Digest value;
  read_fixed(decoder_, value.bytes);
  return value;
}

Result<replica::PeerMessage> MessageReader::clock_report() {
  replica::ClockReport message;
  message.runs = decoder_.boolean();
  message.time = decoder_.varint();
  message.wall = decoder_.varint();
  message.is_receiving = decoder_.boolean();
  if (std::max(message.time, message.wall) > kMaxMillis) return malformed("a clock without end");
  return message;
}

Result<replica::PeerMessage> MessageReader::join_request() {
  raft::AddMember newcomer;
  newcomer.id = NodeId(decoder_.u64());
  read_fixed(decoder_, newcomer.incarnation);
  newcomer.address = decoder_.bytes();
  newcomer.replaces = NodeId(decoder_.u64());
  if (newcomer.address.size() > raft::kMaxAddressBytes) return malformed("an address is too long");
  return replica::JoinRequest{std::move(newcomer)};
}

Result<replica::PeerMessage> MessageReader::genesis_offer() {
  const BytesView raw = decoder_.bytes();
  if (!decoder_.ok()) return malformed("a genesis is cut short");
  auto genesis = replica::decode_genesis(raw);
  if (!genesis) return std::unexpected(std::move(genesis).error());
  const raft::EntryId floor = entry_id();
  const BytesView members = decoder_.bytes();
  if (!decoder_.ok()) return malformed("a genesis is cut short");
  auto configuration = raft::decode_configuration(members);
  if (!configuration) return std::unexpected(std::move(configuration).error());
  return replica::GenesisOffer{std::move(*genesis), floor, std::move(*configuration)};
}

}  // namespace kvcluster::wire
