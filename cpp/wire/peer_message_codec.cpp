#include "wire/peer_message_codec.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "wire/fixed_bytes.hpp"
#include "wire/peer_message_layout.hpp"

namespace kvcluster::wire {
namespace {

constexpr std::size_t kEntryHeaderBytes = 1 + 8 + 8 + 4;  // kind, term, index, payload size
constexpr std::size_t kSpareBytes =
    128;  // so that a short message after entries does not move them
constexpr std::uint64_t kMaxDurationUs = std::uint64_t{1} << 40U;  // about twelve days
constexpr WallMillis kMaxMillis = WallMillis{1} << 53U;            // the year 287396

class MessageWriter {
 public:
  explicit MessageWriter(GatherBuffer& out) : buffer_(out), out_(out.copied()) {}

  void operator()(const raft::Message& message) {
    std::visit(
        [&](const auto& body) { write_message(body, message.from, message.to, message.term); },
        message.body);
  }
  void operator()(const auto& message) { write_message(message); }

 private:
  void write_message(const auto& message, const auto&... header) {
    const auto [type, fields] = layout(message);
    out_.u8(type);
    (write(header), ...);
    std::apply([&](const auto&... field) { (write(field), ...); }, fields);
  }

  void write(bool value) { out_.boolean(value); }
  void write(std::uint32_t value) { out_.u32(value); }
  void write(std::uint64_t value) { out_.varint(value); }
  template <typename Tag>
  void write(StrongId<Tag> id) {
    out_.varint(id.value());
  }
  void write(Duration duration) { out_.varint(static_cast<std::uint64_t>(duration.count())); }
  void write(replica::ForwardOutcome outcome) { out_.u8(std::to_underlying(outcome)); }
  void write(replica::PresenceRequest::Kind kind) { out_.u8(std::to_underlying(kind)); }
  void write(const Slice& bytes) {
    out_.varint(bytes.size());
    buffer_.append(bytes);
  }
  void write(const Digest& digest) { out_.raw(digest.view()); }
  void write(const raft::Configuration& value) { write_nested(value); }
  void write(const replica::Genesis& value) { write_nested(value); }
  void write(raft::EntryId id) {
    write(id.term);
    write(id.index);
  }
  void write(const raft::AddMember& member) {
    out_.u64(member.id.value());
    out_.raw(view_of(member.incarnation));
    out_.bytes(member.address);
    out_.u64(member.replaces.value());
  }
  void write(const std::vector<Index>& indices) {
    out_.varint(indices.size());
    for (const Index index : indices) write(index);
  }
  void write(const std::vector<raft::Entry>& entries) {
    out_.varint(entries.size());
    std::size_t copied_bytes = out_.size() + kSpareBytes;
    for (const auto& entry : entries) {
      copied_bytes += kEntryHeaderBytes;
      if (!GatherBuffer::shares(entry.payload)) copied_bytes += entry.payload.size();
    }
    buffer_.copied().reserve(copied_bytes);
    for (const raft::Entry& entry : entries) {
      append_at_most(buffer_.copied(), kEntryHeaderBytes, [&](auto header) {
        header.u8(std::to_underlying(entry.kind));
        header.u64(entry.term.value());
        header.u64(entry.index.value());
        header.u32(static_cast<std::uint32_t>(entry.payload.size()));
      });
      buffer_.append(entry.payload);
    }
  }
  void write_nested(const auto& value) {
    Bytes encoded;
    encode(value, encoded);
    out_.bytes(encoded);
  }

  GatherBuffer& buffer_;
  Encoder out_;
};

// After the first error, all further fields are read as zero or empty.
class MessageReader {
 public:
  MessageReader(Decoder& in, const std::shared_ptr<const Bytes>& owner)
      : in_(in), owner_(owner), type_(in.u8()) {}

  Result<replica::PeerMessage> read_message() {
    replica::PeerMessage message;
    if (!try_read_any(message)) reject(fmt::format("unknown type {}", type_));
    if (in_.ok()) return message;
    if (error_.empty()) error_ = fmt::format("type {} is malformed", type_);
    return fail(ErrorCode::kCorruption, "invalid peer message: " + error_);
  }

 private:
  // These return false, and consume nothing, if the message has another type.
  template <typename... Messages>
  bool try_read_any(std::variant<Messages...>& any, auto&... header) {
    return (try_read(any.template emplace<Messages>(), header...) || ...);
  }
  bool try_read(raft::Message& message) {
    return try_read_any(message.body, message.from, message.to, message.term);
  }
  bool try_read(auto& message, auto&... header) {
    const auto [type, fields] = layout(message);
    if (type != type_) return false;
    (read(header), ...);
    std::apply([&](auto&... field) { (read(field), ...); }, fields);
    validate(message);
    return true;
  }

  void read(bool& value) { value = in_.boolean(); }
  void read(std::uint32_t& value) { value = in_.u32(); }
  void read(std::uint64_t& value) { value = in_.varint(); }
  template <typename Tag>
  void read(StrongId<Tag>& id) {
    id = StrongId<Tag>(in_.varint());
  }
  void read(Duration& duration) {
    const std::uint64_t count = in_.varint();
    if (count > kMaxDurationUs) return reject("duration too long");
    duration = Duration(static_cast<Duration::rep>(count));
  }
  void read(replica::ForwardOutcome& outcome) {
    read_enum(outcome, replica::ForwardOutcome::kRefused, "unknown outcome");
  }
  void read(replica::PresenceRequest::Kind& kind) {
    read_enum(kind, replica::PresenceRequest::Kind::kQuery, "unknown presence request");
  }
  void read(Slice& bytes) { bytes = {owner_, in_.bytes()}; }
  void read(Digest& digest) { read_fixed(in_, digest.bytes); }
  void read(raft::Configuration& value) { read_nested(value, raft::decode_configuration); }
  void read(replica::Genesis& value) { read_nested(value, replica::decode_genesis); }
  void read(raft::EntryId& id) {
    read(id.term);
    read(id.index);
  }
  void read(raft::AddMember& member) {
    member.id = NodeId(in_.u64());
    read_fixed(in_, member.incarnation);
    member.address = in_.bytes();
    member.replaces = NodeId(in_.u64());
    if (member.address.size() > raft::kMaxAddressBytes) reject("address too long");
  }
  void read(std::vector<Index>& indices) {
    const std::uint64_t count = in_.varint();
    if (count > raft::kMaxMembers) return reject("more indices than members");
    indices.resize(count);
    for (Index& index : indices) read(index);
  }
  void read(std::vector<raft::Entry>& entries) {
    const std::uint64_t count = in_.varint();
    if (count > in_.remaining() / kEntryHeaderBytes)
      return reject("entry count exceeds the message size");
    entries.reserve(count);
    while (entries.size() < count && in_.ok()) {
      raft::Entry& entry = entries.emplace_back();
      read_enum(entry.kind, raft::EntryKind::kGenesis, "unknown entry kind");
      entry.term = Term(in_.u64());
      entry.index = Index(in_.u64());
      entry.payload = {owner_, in_.raw(in_.u32())};
    }
  }
  template <typename Enum>
  void read_enum(Enum& value, Enum last, BytesView error) {
    value = static_cast<Enum>(in_.u8());
    if (value > last) reject(fmt::format("{} {}", error, std::to_underlying(value)));
  }
  void read_nested(auto& value, const auto& decode) {
    auto decoded = decode(in_.bytes());
    if (!decoded) return reject(decoded.error().context);
    value = *std::move(decoded);
  }

  void validate(const auto& /*message*/) {}
  void validate(const replica::ClockReport& report) {
    if (std::max({report.time, report.synchronized, report.wall}) > kMaxMillis) {
      reject("clock value out of range");
    }
  }
  void validate(const replica::ReadIndexReply& reply) {
    if (reply.time > kMaxMillis) reject("clock value out of range");
  }
  void validate(const replica::ContactReport& report) {
    if (std::max(report.served_until, report.served_before_term) > kMaxMillis)
      reject("clock value out of range");
  }
  void validate(const replica::ContactAck& ack) {
    if (ack.served_until > kMaxMillis) reject("clock value out of range");
  }
  // Indices are consecutive and terms never decrease (dissertation, 3.5).
  void validate(const raft::AppendEntries& append) {
    for (raft::EntryId previous = append.prev; const raft::Entry& entry : append.entries) {
      if (entry.index <= previous.index || entry.index != previous.index.next() ||
          entry.term < previous.term) {
        return reject("entries out of order");
      }
      previous = entry.id();
    }
  }

  void reject(std::string error) {
    if (in_.ok()) error_ = std::move(error);
    in_.mark_bad();
  }

  Decoder& in_;
  const std::shared_ptr<const Bytes>& owner_;
  std::uint8_t type_;
  std::string error_;
};

}  // namespace

Result<replica::PeerMessage> decode_message(Decoder& in,
                                            const std::shared_ptr<const Bytes>& owner) {
  return MessageReader(in, owner).read_message();
}

void encode_message(const replica::PeerMessage& message, GatherBuffer& out) {
  std::visit(MessageWriter(out), message);
}

std::size_t payload_bytes(const replica::PeerMessage& message) {
  if (const auto* forward = replica::as_forward(message)) {
    return forward->request.size();
  }
  if (const auto* reply = std::get_if<replica::ForwardReply>(&message)) return reply->reply.size();
  if (const auto* request = std::get_if<replica::PresenceRequest>(&message))
    return request->body.size();
  if (const auto* reply = std::get_if<replica::PresenceReply>(&message))
    return reply->answer.size();
  if (const auto* report = std::get_if<replica::UsageReport>(&message))
    return report->hashes.size();
  const auto* raft_message = std::get_if<raft::Message>(&message);
  if (raft_message == nullptr) return 0;
  if (const auto* chunk = std::get_if<raft::InstallSnapshot>(&raft_message->body)) {
    return chunk->data.size();
  }
  const auto* append = std::get_if<raft::AppendEntries>(&raft_message->body);
  if (append == nullptr) return 0;
  std::size_t bytes = 0;
  for (const raft::Entry& entry : append->entries)
    bytes += kEntryHeaderBytes + entry.payload.size();
  return bytes;
}

}  // namespace kvcluster::wire
