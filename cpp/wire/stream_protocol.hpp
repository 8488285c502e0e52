// The protocol with which a proxy continues a client's connection, a *stream*, on another node.
// docs/internals/proxy.md explains it. A *position* counts the bytes of the client's input.
//
// The proxy sends KV.STREAM with a StreamHello. For a resumed stream, the stream's state, its
// journal and a KV.STREAM without an argument follow. The rest is the client's input, from `start`.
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
// A stream cannot move if its state, StreamPlace::wait, Listening::watches or journal is longer.
inline constexpr std::size_t kMaxStreamStateBytes = std::size_t{256} << 10U;
inline constexpr std::size_t kMaxStreamWaitBytes = std::size_t{8} << 10U;
inline constexpr std::size_t kMaxStreamWatchesBytes = std::size_t{16} << 10U;
inline constexpr std::size_t kMaxStreamJournalBytes = std::size_t{64} << 20U;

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

// The form in which a client learns that all of its cached keys are invalid.
enum class Invalidation : std::uint8_t { kNone, kPush, kMessage };
[[nodiscard]] BytesView to_output(Invalidation invalidation);

// How far a client has received what its node sends without being asked.
struct Listening {
  Index cursor;  // the client has its messages through this log entry, and no later ones
  Invalidation invalidation = Invalidation::kNone;
  Bytes watches{};  // each prefix of KV.WATCH, with its next revision

  friend bool operator==(const Listening&, const Listening&) = default;
};

// How far a stream has been answered. The proxy keeps the last one, and returns it after a move.
struct StreamPlace {
  std::uint64_t start = 0;     // the start of the open transaction, or else `answered`
  std::uint64_t answered = 0;  // the client has all replies to the input before this position
  // Precedes the log entries of all writes after `answered`. In a frame, 0 renews nothing.
  Index since;
  bool has_failed_transaction = false;
  bool ends_at_move = false;  // only the replies to its applied writes survive a move
  Bytes wait{};  // what the blocking command after `answered` has resolved, such as `$`
  // Only from feature level 7, and only for a proxy that has sent StreamHello::moves_listeners.
  std::optional<Listening> listening{};

  friend bool operator==(const StreamPlace&, const StreamPlace&) = default;
};
// The reason for the end of a stream that has StreamPlace::ends_at_move.
inline constexpr BytesView kTiedToNode =
    "it relies on its node, as MONITOR, a backup or a large WATCH does";

struct StreamHello {
  Bytes proxy;
  std::string cluster;
  std::uint64_t epoch = 0;
  std::uint64_t stream = 0;
  bool is_resumed = false;
  StreamPlace place{};
  std::uint64_t sent = 0;        // earlier nodes may have run the input before this position
  std::uint64_t fatal = 0;       // two nodes have failed while they ran the input before this one
  std::uint64_t waited_ms = 0;   // by the command after `place.answered`, at least
  bool moves_listeners = false;  // the proxy keeps StreamPlace::listening and the journal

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
  kUndecided,  // this node lacks the stream's saved replies or messages, which another may have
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
  // The *journal* is the commands that restore the subscriptions at `place.start`. A frame extends
  // it, or replaces it.
  Bytes journal{};
  bool replaces_journal = false;

  friend bool operator==(const StreamFrame&, const StreamFrame&) = default;
};
void encode(const StreamFrame& header, Bytes& out);
// Returns the size of the header, or 0 if `input` is only its beginning. Errors: kCorruption.
[[nodiscard]] Result<std::size_t> decode_stream_frame(BytesView input, StreamFrame& header);

}  // namespace kvcluster::wire
