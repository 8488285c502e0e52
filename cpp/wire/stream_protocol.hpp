// The protocol with which a proxy continues a client's connection, a *stream*, on another node.
// docs/internals/proxy.md explains it. A *position* counts the bytes of the client's input.
//
// The proxy sends KV.STREAM with a StreamHello. For a resumed stream, the stream's state and a
// KV.STREAM without an argument follow. The rest is the client's input, from `start` on.
//
// The node sends only frames, each of which is a StreamFrame header followed by output for the
// client.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "base/bytes.hpp"
#include "base/ids.hpp"
#include "base/result.hpp"

namespace kvcluster::wire {

inline constexpr std::uint8_t kStreamVersion = 1;
inline constexpr BytesView kStreamCommand = "KV.STREAM";
// A stream whose state or StreamPlace::wait is longer cannot move.
inline constexpr std::size_t kMaxStreamStateBytes = std::size_t{256} << 10U;
inline constexpr std::size_t kMaxStreamWaitBytes = std::size_t{8} << 10U;

// A node that accepts streams says so in this header of /readyz.
inline constexpr BytesView kStreamOfferHeader = "Kvcluster-Streams";
struct StreamOffer {
  std::string cluster;       // the ID, in hexadecimal
  std::uint64_t run_id = 0;  // changes with every start of the node
  Index applied;

  friend bool operator==(const StreamOffer&, const StreamOffer&) = default;
};
[[nodiscard]] std::string to_text(const StreamOffer& offer);
// Returns nullopt if the text is malformed or has another version.
[[nodiscard]] std::optional<StreamOffer> parse_stream_offer(BytesView text);

// How far a stream has been answered. The proxy keeps the last one, and returns it after a move.
struct StreamPlace {
  std::uint64_t start = 0;     // the start of the open transaction, or else `answered`
  std::uint64_t answered = 0;  // the client has all replies to the input before this position
  // Precedes the log entries of all writes after `answered`. In a frame, 0 renews nothing.
  Index since;
  bool has_failed_transaction = false;
  bool ends_at_move = false;  // only the replies to its applied writes survive a move
  Bytes wait{};  // what the blocking command after `answered` has resolved, such as `$`

  friend bool operator==(const StreamPlace&, const StreamPlace&) = default;
};
// The reason for the end of a stream that has StreamPlace::ends_at_move.
inline constexpr BytesView kTiedToNode =
    "its subscription, cache, backup or large WATCH cannot move";

struct StreamHello {
  Bytes proxy;
  std::string cluster;
  std::uint64_t epoch = 0;
  std::uint64_t stream = 0;
  bool is_resumed = false;
  StreamPlace place{};
  std::uint64_t sent = 0;       // earlier nodes may have run the input before this position
  std::uint64_t fatal = 0;      // two nodes have failed while they ran the input before this one
  std::uint64_t waited_ms = 0;  // by the command after `place.answered`, at least

  friend bool operator==(const StreamHello&, const StreamHello&) = default;
};
[[nodiscard]] Bytes encode(const StreamHello& hello);
[[nodiscard]] std::optional<StreamHello> decode_stream_hello(BytesView encoded);

// No RESP reply starts with one of these bytes.
enum class FrameKind : std::uint8_t {
  kOutput = 0x80,
  // An outage follows. A proxy that stays gets what a direct connection would get.
  kMove,
  // The following kinds end the connection.
  kMoveOrEnd,  // because of an outage
  kUndecided,  // this node cannot tell whether a write was applied
  kEnd,        // for good, as after QUIT
};

struct StreamFrame {
  FrameKind kind = FrameKind::kOutput;
  std::uint64_t output_bytes = 0;
  StreamPlace place{};
  // The node runs no command of the stream. In a last frame: no node has run an unanswered one.
  bool is_waiting = false;
  std::uint64_t errors = 0;  // the replies that a move has replaced with an error
  // Commands that restore the state at `place.start`, if it has changed. In kEnd: the reason for
  // the proxy's log, unless the client has asked for the end.
  std::optional<Bytes> state{};
  bool is_login_outdated = false;  // the node would no longer accept the login in the state

  friend bool operator==(const StreamFrame&, const StreamFrame&) = default;
};
void encode(const StreamFrame& header, Bytes& out);
// Returns the size of the header, or 0 if `input` is only its beginning. Errors: kCorruption.
[[nodiscard]] Result<std::size_t> decode_stream_frame(BytesView input, StreamFrame& header);

}  // namespace kvcluster::wire
