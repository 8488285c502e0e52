// Puts the output of a stream into frames (wire/stream_protocol.hpp).
//
// A command changes the connection's state when it is parsed, which may be long before its reply.
// The framer therefore queues the end of each command, with the state at that point, and sends it
// in the frame that has the command's reply.
//
// Invariant: the output of a frame has the whole replies of the commands that the frame answers.
#pragma once

#include <deque>
#include <optional>
#include <utility>

#include "frontend/blocking/blocker.hpp"
#include "frontend/handler/parts.hpp"
#include "wire/stream_protocol.hpp"

namespace kvcluster::frontend {

class Framer {
 public:
  Framer(Parts& parts, const ClientState& client, ReplyQueue& queue, const Blocker& blocker,
         const wire::StreamPlace& place);

  void begin_command();
  // `start` and `end` become those of the wire::StreamPlace once the command is answered.
  void end_command(std::uint64_t start, std::uint64_t end, bool may_have_changed_state);
  void count_error() { ++errors_; }

  // The writes of earlier nodes may lie anywhere in the log until this position is answered.
  void set_undecided_until(std::uint64_t position) { undecided_until_ = position; }
  void set_awaits_fence(bool awaits) { awaits_fence_ = awaits; }
  void set_login_outdated(bool is_outdated) {
    is_frame_due_ |= std::exchange(is_login_outdated_, is_outdated) != is_outdated;
  }
  [[nodiscard]] bool is_login_outdated() const { return is_login_outdated_; }

  // Makes the next flush() send a frame.
  void renew() { is_frame_due_ = true; }
  // Sends a frame if there is anything new.
  void flush();
  // Sends the ready replies, and then a frame of this kind.
  void signal(wire::FrameKind kind);
  // Sends the last frame. The staged output and all later output are dropped.
  // The commands after `acted_until` have had no effect on this node.
  void end(wire::FrameKind kind, BytesView reason = {}, std::uint64_t acted_until = UINT64_MAX);
  [[nodiscard]] std::size_t memory_bytes() const;

 private:
  struct Command {
    std::uint64_t next_reply = 0;  // the command is answered once the earlier replies are sent
    std::uint64_t start = 0;
    std::uint64_t end = 0;
    Index parsed_at;  // the applied index
    bool has_failed_transaction = false;
    std::optional<Bytes> state{};  // after the command, if it has changed
  };

  [[nodiscard]] Index applied() const;
  void capture_state();
  void send(wire::FrameKind kind, std::optional<Bytes> state = {});

  Parts& parts_;
  const ClientState& client_;
  ReplyQueue& queue_;
  const Blocker& blocker_;
  wire::OutputBuffer staged_{parts_.registry.memory()};
  wire::OutputBuffer& socket_ = queue_.stage_in(staged_);
  std::deque<Command> unanswered_;
  std::size_t state_bytes_ = 0;  // in unanswered_
  std::optional<Bytes> state_;   // the last one captured
  wire::StreamPlace place_;
  std::uint64_t undecided_until_ = 0;
  std::uint64_t errors_ = 0;  // since the last frame
  Instant renewed_at_{};
  bool is_frame_due_ = true;  // the first frame shows that the node has accepted the stream
  bool is_state_outdated_ = false;
  bool is_tied_ = false;  // the last state that was captured cannot move
  bool awaits_fence_ = false;
  bool is_login_outdated_ = false;
  bool was_waiting_ = false;
  bool has_ended_ = false;
};

}  // namespace kvcluster::frontend
