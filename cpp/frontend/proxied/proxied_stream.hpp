// The node's end of a connection that a proxy can move to another node. docs/internals/proxy.md
// explains the protocol.
//
// A new stream starts as kRunning. A resumed stream passes through all phases:
//
//   kRestoring   runs the commands of its state, without replies
//   kRestored    waits for a login, without which it must not write to the log
//   kFencing     waits until this node has applied the proxy's epoch
//   kConfirming  waits until the pops that the stream delivers are confirmed
//   kRunning     runs the input: the open transaction without replies, and then the rest
//
// Thread-safety: none.
#pragma once

#include <memory>
#include <optional>

#include "frontend/proxied/framer.hpp"
#include "frontend/proxied/input_in_doubt.hpp"

namespace kvcluster::frontend {

// Returns nullopt if this node accepts no streams, as below feature level 6.
[[nodiscard]] std::optional<wire::StreamOffer> stream_offer(const NodeView& view);

class ProxiedStream final : StreamHooks {
 public:
  struct Context {
    Parts& parts;
    ClientState& client;
    ReplyQueue& queue;
    const PopDelivery& pops;
    RequestSubmitter& submitter;
    const Blocker& blocker;
  };
  ProxiedStream(const Context& context, wire::StreamHello hello);

  // --- The input. A command that waits begins again.

  // The parser has found the end of a command, valid or not, `bytes` after the consumed input.
  void begin_command(std::size_t bytes);
  enum class Admission : std::uint8_t { kAdmitted, kWaits, kHandled };
  // Handles KV.STREAM, and makes a resumed stream wait for its fence.
  [[nodiscard]] Admission admit(Args args);
  // Returns false if it has answered the command instead. `command` is nullptr if it is unknown.
  [[nodiscard]] bool may_run(const CommandCall& call, const kv::Command* command);
  void suspend_command() { command_ = nullptr; }
  void end_command(bool has_failed);
  void consume(std::size_t bytes);

  // --- The output.

  void on_completion(replica::Completion& completion);
  void on_outage() override;
  void flush();
  // Sends the last frame.
  void end(CloseReason reason);
  // Like end(), for a connection whose commands may still be running.
  void abort() { framer_.end(wire::FrameKind::kMoveOrEnd); }
  [[nodiscard]] std::size_t memory_bytes() const;

 private:
  enum class Phase : std::uint8_t { kRestoring, kRestored, kFencing, kConfirming, kRunning };
  using Fate = InputInDoubt::Fate;

  [[nodiscard]] bool may_block(bool is_write) const override;
  [[nodiscard]] std::int64_t remaining_ms(std::int64_t timeout_ms) const override;
  [[nodiscard]] BytesView resolved() const override;
  bool prepare(std::uint64_t id, Mode mode) override;
  void on_write() override;

  // Returns true once the stream is kRunning.
  [[nodiscard]] bool resume();
  // Adds the open request of the batch as a write without a reply.
  void commit_own_write();
  void await_own_writes();
  [[nodiscard]] std::uint64_t stored_epoch() const;
  [[nodiscard]] bool is_replayed() const { return end_ <= hello_.place.answered; }
  [[nodiscard]] bool is_first_unanswered() const { return begin_ == hello_.place.answered; }
  // Ends the stream without another reply.
  void give_up(wire::FrameKind kind, BytesView reason = {});
  void check_login();

  const Context context_;
  NodeView& view_ = context_.parts.view;
  replica::RequestBatch& batch_ = context_.parts.batch;
  ClientState& client_ = context_.client;
  const wire::StreamHello hello_;
  Framer framer_{context_.parts, client_, context_.queue, context_.blocker, hello_.place};
  InputInDoubt doubt_{view_, client_, hello_};
  Phase phase_ = hello_.is_resumed ? Phase::kRestoring : Phase::kRunning;

  std::uint64_t consumed_ = hello_.place.start;
  std::uint64_t begin_ = consumed_;  // of the current command
  std::uint64_t end_ = consumed_;
  std::uint64_t transaction_begin_ = consumed_;
  // This node may have run a write or a command of its own before this position.
  std::uint64_t acted_until_ = 0;
  std::optional<std::uint64_t> attempt_;  // the request of a blocking write, until it finds nothing
  const kv::Command* command_ = nullptr;  // set from may_run() to end_command(), like args_
  Args args_;
  // AccessControl::login_rules() at the last check_login(), or 0 if another check is due.
  std::uint64_t login_rules_ = context_.parts.access.login_rules();
  bool is_input_ = false;  // the current command is the client's
  bool may_change_state_ = false;
  bool understood_kv_errors_ = false;  // before the current command
  bool has_checked_epoch_ = false;
  bool has_said_move_ = false;  // for the current command
  Bytes tag_;                   // reused to avoid allocations
};

}  // namespace kvcluster::frontend
