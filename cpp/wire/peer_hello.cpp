#include "wire/peer_hello.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/check.hpp"
#include "base/codec.hpp"
#include "base/crc32c.hpp"
#include "raft/configuration.hpp"
#include "wire/fixed_bytes.hpp"

namespace kvcluster::wire {
namespace {

enum class Kind : std::uint8_t { kHello = 1, kRefusal = 2 };

constexpr std::size_t kGreetingHeaderBytes =
    7 + 1 + 1 + 2;  // magic, version, kind, length of the body
constexpr std::size_t kCrcBytes = 4;
constexpr std::size_t kMaxBodyBytes = kMaxGreetingBytes - kGreetingHeaderBytes - kCrcBytes;
using raft::kMaxAddressBytes;
constexpr std::size_t kMaxRefusalMessageBytes = 1024;
constexpr std::uint8_t kLogLost = 1U << 0U;
constexpr std::uint8_t kBound = 1U << 1U;

static_assert(kPeerMagic.size() == 7);

void append_greeting(Kind kind, BytesView body, Bytes& out) {
  KV_CHECK(body.size() <= kMaxBodyBytes, "handshake message too long");
  const std::size_t start = out.size();
  Encoder encoder(out);
  encoder.raw(kPeerMagic);
  encoder.u8(kPeerVersion);
  encoder.u8(static_cast<std::uint8_t>(kind));
  encoder.u16(static_cast<std::uint16_t>(body.size()));
  encoder.raw(body);
  encoder.u32(crc32c(BytesView(out).substr(start)));
}

Result<replica::Hello> decode_hello(BytesView body) {
  Decoder decoder(body);
  replica::Hello hello;
  hello.from = NodeId(decoder.u64());
  hello.to = NodeId(decoder.u64());
  read_fixed(decoder, hello.cluster_id);
  read_fixed(decoder, hello.incarnation);
  hello.run_id = decoder.u64();
  hello.log_end = Index(decoder.u64());
  hello.term = Term(decoder.u64());
  hello.committed.term = Term(decoder.u64());
  hello.committed.index = Index(decoder.u64());
  hello.priority = decoder.u32();
  const std::uint8_t flags = decoder.u8();
  if ((flags & ~(kLogLost | kBound)) != 0) decoder.mark_bad();
  hello.log_lost = (flags & kLogLost) != 0;
  hello.bound = (flags & kBound) != 0;
  for (std::string* const address : {&hello.client_address, &hello.peer_address}) {
    *address = decoder.bytes();
    if (address->size() > kMaxAddressBytes) decoder.mark_bad();
  }
  hello.replaces = NodeId(decoder.u64());
  const std::size_t count = decoder.u8();
  if (count > raft::kMaxMembers) decoder.mark_bad();
  for (std::size_t i = 0; i < count && decoder.ok(); ++i) {
    const NodeId member(decoder.u64());
    if (member <= (i == 0 ? kNoNode : hello.members.back())) decoder.mark_bad();
    hello.members.push_back(member);
  }
  hello.levels.oldest = decoder.u8();
  hello.levels.newest = decoder.u8();
  if (hello.from == kNoNode || hello.from == hello.to) decoder.mark_bad();
  if (!decoder.finished()) return fail(ErrorCode::kCorruption, "malformed hello");
  return hello;
}

Result<Refusal> decode_refusal(BytesView body) {
  Decoder decoder(body);
  const std::uint8_t code = decoder.u8();
  const BytesView message = decoder.bytes();
  if (!decoder.finished() || code < static_cast<std::uint8_t>(RefusalCode::kWrongIdentity) ||
      code > static_cast<std::uint8_t>(RefusalCode::kSuperseded) ||
      message.size() > kMaxRefusalMessageBytes) {
    return fail(ErrorCode::kCorruption, "malformed refusal");
  }
  return Refusal{static_cast<RefusalCode>(code), std::string(message)};
}

template <typename T>
Result<std::optional<Greeting>> make_greeting(Result<T> content, std::size_t size) {
  if (!content) return std::unexpected(std::move(content).error());
  return Greeting{std::move(*content), size};
}

}  // namespace

Protocol detect_protocol(BytesView first_bytes) {
  if (first_bytes.starts_with(kTlsFirstByte)) return Protocol::kTls;
  const BytesView prefix = first_bytes.substr(0, kPeerMagic.size());
  if (!kPeerMagic.starts_with(prefix)) return Protocol::kClient;
  return prefix.size() == kPeerMagic.size() ? Protocol::kPeer : Protocol::kNeedMore;
}

RefusalCode refusal_code(ErrorCode code) {
  switch (code) {
    case ErrorCode::kWrongIdentity:
      return RefusalCode::kWrongIdentity;
    case ErrorCode::kVersionMismatch:
      return RefusalCode::kVersion;
    case ErrorCode::kCorruption:
    case ErrorCode::kInvalidArgument:
      return RefusalCode::kMalformed;
    case ErrorCode::kNotFound:
      return RefusalCode::kRemoved;
    case ErrorCode::kSuperseded:
      return RefusalCode::kSuperseded;
    default:
      return RefusalCode::kTryAgain;
  }
}

void encode(const replica::Hello& hello, Bytes& out) {
  KV_CHECK(hello.members.size() <= raft::kMaxMembers, "too many members");
  KV_CHECK(std::max(hello.client_address.size(), hello.peer_address.size()) <= kMaxAddressBytes,
           "address too long");
  Bytes body;
  Encoder encoder(body);
  encoder.u64(hello.from.value());
  encoder.u64(hello.to.value());
  encoder.raw(view_of(hello.cluster_id));
  encoder.raw(view_of(hello.incarnation));
  encoder.u64(hello.run_id);
  encoder.u64(hello.log_end.value());
  encoder.u64(hello.term.value());
  encoder.u64(hello.committed.term.value());
  encoder.u64(hello.committed.index.value());
  encoder.u32(hello.priority);
  encoder.u8(
      static_cast<std::uint8_t>((hello.log_lost ? kLogLost : 0U) | (hello.bound ? kBound : 0U)));
  encoder.bytes(hello.client_address);
  encoder.bytes(hello.peer_address);
  encoder.u64(hello.replaces.value());
  encoder.u8(static_cast<std::uint8_t>(hello.members.size()));
  for (const NodeId member : hello.members) encoder.u64(member.value());
  encoder.u8(hello.levels.oldest);
  encoder.u8(hello.levels.newest);
  append_greeting(Kind::kHello, body, out);
}

void encode(const Refusal& refusal, Bytes& out) {
  Bytes body;
  Encoder encoder(body);
  encoder.u8(static_cast<std::uint8_t>(refusal.code));
  encoder.bytes(BytesView(refusal.message).substr(0, kMaxRefusalMessageBytes));
  append_greeting(Kind::kRefusal, body, out);
}

Result<std::optional<Greeting>> decode_greeting(BytesView input) {
  const BytesView magic = input.substr(0, kPeerMagic.size());
  if (!kPeerMagic.starts_with(magic)) {
    return fail(ErrorCode::kCorruption, "the peer is not a kvcluster node");
  }
  // The version has the same offset in all protocol versions. The rest of the layout may differ.
  if (input.size() > kPeerMagic.size()) {
    const auto version = static_cast<std::uint8_t>(input[kPeerMagic.size()]);
    if (version != kPeerVersion) {
      return fail(ErrorCode::kVersionMismatch,
                  fmt::format("the peer uses protocol version {}, but this node uses version {}; "
                              "run the same release on all nodes",
                              version, kPeerVersion));
    }
  }
  if (input.size() < kGreetingHeaderBytes) return std::nullopt;
  Decoder header(input.substr(kPeerMagic.size() + 1));
  const std::uint8_t kind = header.u8();
  const std::size_t body_bytes = header.u16();
  if (body_bytes > kMaxBodyBytes) return fail(ErrorCode::kCorruption, "handshake message too long");
  const std::size_t size = kGreetingHeaderBytes + body_bytes + kCrcBytes;
  if (input.size() < size) return std::nullopt;
  const std::size_t crc_offset = kGreetingHeaderBytes + body_bytes;
  if (Decoder(input.substr(crc_offset)).u32() != crc32c(input.substr(0, crc_offset))) {
    return fail(ErrorCode::kCorruption, "handshake checksum mismatch");
  }
  const BytesView body = input.substr(kGreetingHeaderBytes, body_bytes);
  switch (static_cast<Kind>(kind)) {
    case Kind::kHello:
      return make_greeting(decode_hello(body), size);
    case Kind::kRefusal:
      return make_greeting(decode_refusal(body), size);
  }
  return fail(ErrorCode::kCorruption, "unknown kind of handshake message");
}

}  // namespace kvcluster::wire
