// Tells the proxy how far a stream has been answered, and what its state was at that point.
//
// A command changes the connection's state when it is parsed, which may be long before its reply.
// The recorder therefore queues the end of each command with that state, until the reply is sent.
//
// Invariant: the output of a frame has the whole replies of the commands that the frame answers.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <tuple>

#include "frontend/proxied/command_kind.hpp"
#include "frontend/proxied/input_span.hpp"
#include "frontend/proxied/journal.hpp"
#include "frontend/proxied/stream_context.hpp"

namespace kvcluster::frontend {

class StateRecorder {
 public:
  // `header` is that of the next frame. The arguments must outlive this object.
  StateRecorder(const StreamContext& context, const InputSpan& span, wire::StreamFrame& header)
      : context_(context), span_(span), header_(header) {}

  // These two take only the client's commands. A command that waits begins again.
  void begin_command();
  void end_command(CommandKind kind, Args args, bool has_failed);

  // Advances the header past the commands whose replies are in the output.
  void update_header(bool has_restored_state);
  // Returns true if all parsed commands are answered, and no transaction is open.
  [[nodiscard]] bool is_between_commands() const;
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
  // What a command has changed.
  struct Change {
    std::optional<Bytes> state;
    std::optional<wire::Invalidation> invalidation;
    Journal::Update journal;

    [[nodiscard]] std::size_t bytes() const {
      return sizeof(*this) + (state ? state->size() : 0) + journal.commands.size();
    }
  };
  struct Command {
    std::uint64_t next_reply = 0;  // the command is answered once the earlier replies are sent
    std::uint64_t start = 0;       // see wire::StreamPlace
    std::uint64_t end = 0;
    Index parsed_at;  // the applied index
    bool has_failed_transaction = false;
    wire::Invalidation as_target{};  // before the command
    std::unique_ptr<Change> change{};
  };
  // The parts of the state and the journal that can change without a command.
  using Surroundings =
      std::tuple<std::shared_ptr<const kv::UserPermissions>, StreamTraits::Redirectors, bool>;

  [[nodiscard]] Index applied() const;
  // The entry through which the client's messages have been put into its reply queue.
  [[nodiscard]] Index delivered() const;
  // Modifies the Change of the last command.
  void record(const auto& modify);
  void capture_state();
  void capture_surroundings();
  void answer(Command& command);
  void report_redirect_target();
  void update_listening();
  void check_login();

  const StreamContext& context_;
  const ClientState& client_ = context_.client;
  const InputSpan& span_;
  wire::StreamFrame& header_;
  std::deque<Command> unanswered_;
  std::size_t change_bytes_ = 0;  // in unanswered_
  Journal journal_;
  Surroundings surroundings_{nullptr, StreamTraits::Redirectors::kNone, false};
  std::optional<Bytes> state_;  // the last one captured
  std::uint64_t transaction_begin_ = span_.begin();
  // AccessControl::login_rules() at the last check_login(), or 0 if another check is due.
  std::uint64_t login_rules_ = context_.parts.access.login_rules();
  bool ends_a_mode_ = false;           // the current command may end MULTI or CLIENT REPLY SKIP
  bool understood_kv_errors_ = false;  // before the current command
  wire::Invalidation as_target_{};     // before the current command
  bool is_state_outdated_ = false;
  const bool was_tied_ = header_.place.ends_at_move;  // on the previous node
  bool is_tied_ = was_tied_;  // the last state that was captured cannot move
  bool may_listen_ = header_.place.listening.has_value();  // now, or at the answered position
};

}  // namespace kvcluster::frontend
