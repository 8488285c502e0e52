// Puts the output of a stream into frames (wire/stream_protocol.hpp). The other classes of the
// stream keep header() up to date. The framer sends it if there is output, or if it has changed.
#pragma once

#include <optional>
#include <utility>

#include "frontend/proxied/stream_context.hpp"
#include "wire/stream_protocol.hpp"

namespace kvcluster::frontend {

class Framer {
 public:
  Framer(const StreamContext& context, const wire::StreamPlace& place);

  // The header of the next frame. Sending it resets `errors`, `state` and the journal.
  [[nodiscard]] wire::StreamFrame& header() { return header_; }
  [[nodiscard]] const wire::StreamFrame& header() const { return header_; }

  // Sends a frame if there is anything new. A later log index alone is new only if the stream
  // `follows_log`, and some time has passed.
  void flush(bool follows_log);
  // Makes the next flush() send a frame.
  void renew() { sent_.reset(); }
  // Tells the proxy that an outage is about to fail the current command.
  void announce_outage();
  void begin_command() { has_announced_outage_ = false; }
  // Sends the last frame. The staged output and all later output are dropped.
  void end(wire::FrameKind kind, BytesView reason = {}, bool is_in_doubt = true);
  // Like end(), and closes the connection.
  void give_up(wire::FrameKind kind, BytesView reason = {});

  [[nodiscard]] bool has_ended() const { return has_ended_; }
  [[nodiscard]] std::size_t memory_bytes() const { return staged_.private_bytes(); }

 private:
  // What the proxy knows from the last frame.
  struct Sent {
    std::uint64_t answered = 0;
    bool is_waiting = false;
    bool is_login_outdated = false;
    bool ends_at_move = false;
    bool is_listening = false;
    wire::Invalidation invalidation = wire::Invalidation::kNone;

    friend bool operator==(const Sent&, const Sent&) = default;
  };

  void send(wire::FrameKind kind);

  const StreamContext& context_;
  wire::OutputBuffer staged_{context_.parts.registry.memory()};
  wire::OutputBuffer& socket_ = context_.queue.stage_in(staged_);
  wire::StreamFrame header_;
  std::optional<Sent> sent_;  // the first frame shows that the node has accepted the stream
  std::pair<Index, Index> sent_indexes_;  // `since` and the cursor
  Instant renewed_at_{};
  bool has_announced_outage_ = false;
  bool has_ended_ = false;
};

}  // namespace kvcluster::frontend
