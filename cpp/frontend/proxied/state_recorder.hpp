// Tells the proxy how far a stream has been answered, and what its state was at that point.
//
// A command changes the connection's state when it is parsed, which may be long before its reply.
// The recorder therefore queues the end of each command with that state, until the reply is sent.
//
// Invariant: the output of a frame has the whole replies of the commands that the frame answers.
#pragma once

#include <deque>
#include <optional>

#include "frontend/proxied/command_kind.hpp"
#include "frontend/proxied/input_span.hpp"
#include "frontend/proxied/stream_context.hpp"

namespace kvcluster::frontend {

class StateRecorder {
 public:
  // `header` is that of the next frame. The arguments must outlive this object.
  StateRecorder(const StreamContext& context, const InputSpan& span, wire::StreamFrame& header)
      : context_(context), span_(span), header_(header) {}

  // These two take only the client's commands. A command that waits begins again.
  void begin_command();
  void end_command(CommandKind kind, bool has_failed);

  // Advances the header past the commands whose replies are in the output.
  void update_header();
  // Returns true if the only unanswered command waits for a key.
  [[nodiscard]] bool is_blocked() const {
    return unanswered_.size() == 1 && context_.blocker.is_parked();
  }
  // Returns an index that precedes the entries of all unanswered writes.
  [[nodiscard]] Index since() const {
    return unanswered_.empty() || is_blocked() ? applied() : unanswered_.front().parsed_at;
  }
  [[nodiscard]] std::size_t memory_bytes() const;

 private:
  struct Command {
    std::uint64_t next_reply = 0;  // the command is answered once the earlier replies are sent
    std::uint64_t start = 0;       // see wire::StreamPlace
    std::uint64_t end = 0;
    Index parsed_at;  // the applied index
    bool has_failed_transaction = false;
    std::optional<Bytes> state{};  // after the command, if it has changed
  };

  [[nodiscard]] Index applied() const;
  void capture_state();
  void check_login();

  const StreamContext& context_;
  const ClientState& client_ = context_.client;
  const InputSpan& span_;
  wire::StreamFrame& header_;
  std::deque<Command> unanswered_;
  std::size_t state_bytes_ = 0;  // in unanswered_
  std::optional<Bytes> state_;   // the last one captured
  std::uint64_t transaction_begin_ = span_.begin();
  // AccessControl::login_rules() at the last check_login(), or 0 if another check is due.
  std::uint64_t login_rules_ = context_.parts.access.login_rules();
  bool ends_a_mode_ = false;           // the current command may end MULTI or CLIENT REPLY SKIP
  bool understood_kv_errors_ = false;  // before the current command
  bool is_state_outdated_ = false;
  bool is_tied_ = header_.place.ends_at_move;  // the last state that was captured cannot move
};

}  // namespace kvcluster::frontend
