#include "wire/stream_protocol.hpp"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "base/codec.hpp"
#include "base/integer.hpp"
#include "kv/codec/request_format.hpp"

namespace kvcluster::wire {
namespace {

constexpr unsigned kFailedTransaction = 1;
constexpr unsigned kEndsAtMove = 2;
constexpr unsigned kWaiting = 4;          // frames only
constexpr unsigned kHasState = 8;         // frames only
constexpr unsigned kResumed = 16;         // hellos only
constexpr unsigned kLoginOutdated = 32;   // frames only
constexpr unsigned kHasJournal = 64;      // frames only
constexpr unsigned kMovesListeners = 64;  // hellos only
constexpr unsigned kListening = 128;
// Leaves room for a flag in the position of a kv::StreamTag, and for the sums of positions.
constexpr std::uint64_t kMaxStreamNumber = std::uint64_t{1} << 62U;
constexpr std::size_t kMaxStreamFrameBytes =
    kMaxStreamStateBytes + kMaxStreamWaitBytes + kMaxStreamWatchesBytes + 128;

// u8 flags | varint answered | varint (answered - start) | varint since | bytes wait
//          | [varint cursor | u8 invalidation | bytes watches]
void put_place(const StreamPlace& place, unsigned other_flags, Encoder& out) {
  out.u8(static_cast<std::uint8_t>(
      other_flags | (place.has_failed_transaction ? kFailedTransaction : 0U) |
      (place.ends_at_move ? kEndsAtMove : 0U) | (place.listening ? kListening : 0U)));
  out.varint(place.answered);
  out.varint(place.answered - place.start);
  out.varint(place.since.value());
  out.bytes(place.wait);
  if (!place.listening) return;
  out.varint(place.listening->cursor.value());
  out.u8(std::to_underlying(place.listening->invalidation));
  out.bytes(place.listening->watches);
}

// Returns the flags.
std::uint8_t take_place(Decoder& in, StreamPlace& place) {
  const std::uint8_t flags = in.u8();
  place.answered = in.varint();
  place.start = place.answered - in.varint();
  place.since = Index(in.varint());
  place.wait = in.bytes();
  place.has_failed_transaction = (flags & kFailedTransaction) != 0;
  place.ends_at_move = (flags & kEndsAtMove) != 0;
  place.listening.reset();
  if ((flags & kListening) != 0)
    place.listening = Listening{Index(in.varint()), Invalidation{in.u8()}, Bytes(in.bytes())};
  return flags;
}

}  // namespace

BytesView to_output(Invalidation invalidation) {
  if (invalidation == Invalidation::kPush) return ">2\r\n$10\r\ninvalidate\r\n_\r\n";
  if (invalidation != Invalidation::kMessage) return {};
  return "*3\r\n$7\r\nmessage\r\n$20\r\n__redis__:invalidate\r\n$-1\r\n";
}

std::string to_text(const StreamOffer& offer) {
  return fmt::format("{} {} {} {}", kStreamVersion, offer.cluster,
                     static_cast<std::int64_t>(offer.run_id), offer.applied.value());
}

std::optional<StreamOffer> parse_stream_offer(BytesView text) {
  std::array<BytesView, 4> words;  // A later version may add words.
  for (BytesView& word : words) {
    word = text.substr(0, text.find(' '));
    text.remove_prefix(std::min(text.size(), word.size() + 1));
  }
  const auto run_id = parse_integer(words[2]);
  const auto applied = parse_integer(words[3]);
  if (parse_integer(words[0]) != kStreamVersion || !run_id || applied < 0) return std::nullopt;
  return StreamOffer{Bytes(words[1]), static_cast<std::uint64_t>(*run_id),
                     Index(static_cast<std::uint64_t>(*applied))};
}

// u8 version | 16 bytes proxy | bytes cluster | varint epoch | varint stream | place
//            | varint sent | varint fatal | varint waited_ms
Bytes encode(const StreamHello& hello) {
  Bytes encoded;
  Encoder out(encoded);
  out.u8(kStreamVersion);
  out.raw(hello.proxy);
  out.bytes(hello.cluster);
  out.varint(hello.epoch);
  out.varint(hello.stream);
  put_place(hello.place,
            (hello.is_resumed ? kResumed : 0U) | (hello.moves_listeners ? kMovesListeners : 0U),
            out);
  for (const std::uint64_t number : {hello.sent, hello.fatal, hello.waited_ms}) out.varint(number);
  return encoded;
}

std::optional<StreamHello> decode_stream_hello(BytesView encoded) {
  Decoder in(encoded);
  if (in.u8() != kStreamVersion) return std::nullopt;
  StreamHello hello{Bytes(in.raw(kv::kProxyIdBytes)), Bytes(in.bytes()), in.varint(), in.varint()};
  const std::uint8_t flags = take_place(in, hello.place);
  hello.is_resumed = (flags & kResumed) != 0;
  hello.moves_listeners = (flags & kMovesListeners) != 0;
  for (std::uint64_t* number : {&hello.sent, &hello.fatal, &hello.waited_ms}) *number = in.varint();
  const bool is_ordered = hello.place.start <= hello.place.answered &&
                          hello.place.answered <= hello.sent && hello.fatal <= hello.sent;
  if (!in.finished() || !is_ordered || hello.epoch == 0 || (!hello.is_resumed && hello.sent > 0) ||
      std::max({hello.epoch, hello.sent, hello.waited_ms}) >= kMaxStreamNumber)
    return std::nullopt;
  return hello;
}

// u8 kind | varint output_bytes | place | varint errors | [bytes state]
//         | [u8 replaces_journal | bytes journal]
void encode(const StreamFrame& header, Bytes& out) {
  const bool has_journal = header.replaces_journal || !header.journal.empty();
  Encoder encoder(out);
  encoder.u8(std::to_underlying(header.kind));
  encoder.varint(header.output_bytes);
  put_place(header.place,
            (header.is_waiting ? kWaiting : 0U) | (header.state ? kHasState : 0U) |
                (header.is_login_outdated ? kLoginOutdated : 0U) | (has_journal ? kHasJournal : 0U),
            encoder);
  encoder.varint(header.errors);
  if (header.state) encoder.bytes(*header.state);
  if (!has_journal) return;
  encoder.u8(header.replaces_journal ? 1 : 0);
  encoder.bytes(header.journal);
}

Result<std::size_t> decode_stream_frame(BytesView input, StreamFrame& header) {
  if (input.empty()) return 0;
  Decoder in(input);
  header.kind = FrameKind{in.u8()};
  header.output_bytes = in.varint();
  const std::uint8_t flags = take_place(in, header.place);
  header.is_waiting = (flags & kWaiting) != 0;
  header.is_login_outdated = (flags & kLoginOutdated) != 0;
  header.errors = in.varint();
  header.state = (flags & kHasState) != 0 ? std::optional<Bytes>(in.bytes()) : std::nullopt;
  const bool has_journal = (flags & kHasJournal) != 0;
  header.replaces_journal = has_journal && in.u8() != 0;
  header.journal = has_journal ? in.bytes() : BytesView();
  const std::size_t limit = kMaxStreamFrameBytes + (has_journal ? kMaxStreamJournalBytes : 0);
  const std::size_t size = input.size() - in.remaining();
  if (header.kind < FrameKind::kOutput || header.kind > FrameKind::kEnd || size > limit ||
      (in.ok() && header.place.start > header.place.answered))
    return fail(ErrorCode::kCorruption, "malformed frame");
  return in.ok() ? size : 0;
}

}  // namespace kvcluster::wire
