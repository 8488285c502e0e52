// The node's end of a connection that a proxy can move to another node. docs/internals/proxy.md
// explains the protocol. This class tags the stream's writes, and connects four parts:
//
//   InputSpan      knows the position and the origin of the current command
//   Resumption     continues a stream that has moved here, and ends when it is done
//   StateRecorder  puts the answered position and its state into the next frame's header
//   Framer         sends the frames
//
// Thread-safety: none.
#pragma once

#include <memory>
#include <optional>

#include "frontend/proxied/resumption.hpp"
#include "frontend/proxied/state_recorder.hpp"

namespace kvcluster::frontend {

// Returns nullopt if this node accepts no streams, as below feature level 6.
[[nodiscard]] std::optional<wire::StreamOffer> stream_offer(const NodeView& view);

class ProxiedStream final : StreamHooks {
 public:
  ProxiedStream(const StreamContext& context, wire::StreamHello hello);

  // --- The input. A command that waits begins again.

  // The parser has found the end of a command, valid or not, `bytes` after the consumed input.
  void begin_command(std::size_t bytes);
  // Handles KV.STREAM, and makes a resumed stream wait for its fence.
  [[nodiscard]] Admission admit(Args args) {
    return resumption_ ? resumption_->admit(args) : Admission::kAdmitted;
  }
  // Returns true if it has paused the input, because a local command cannot run yet.
  [[nodiscard]] bool must_wait(const kv::Command& command, Args args);
  // Returns false if it has answered the command instead. `command` is nullptr if it is unknown.
  [[nodiscard]] bool may_run(const CommandCall& call, const kv::Command* command);
  void suspend_command() { current_ = {}; }
  void end_command(bool has_failed);
  void consume(std::size_t bytes) {
    span_.consume(bytes, !resumption_ || resumption_->is_state_complete());
  }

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
  // The command from may_run() to end_command().
  struct Current {
    CommandKind kind = CommandKind::kNone;
    const kv::Command* command = nullptr;
    Args args{};
  };

  [[nodiscard]] bool may_block(bool is_write) const override {
    return !resumption_ || resumption_->may_block(is_write);
  }
  [[nodiscard]] std::int64_t remaining_ms(std::int64_t timeout_ms) const override;
  [[nodiscard]] BytesView resolved() const override;
  [[nodiscard]] std::optional<Index> next_write() const override {
    return resumption_ ? resumption_->next_write() : std::nullopt;
  }
  bool prepare(std::uint64_t id, Mode mode) override;
  void on_write() override;

  void check_level();
  void send_frame();
  [[nodiscard]] bool is_decided() const {
    return !resumption_ || framer_.header().place.answered >= resumption_->undecided_until();
  }

  const StreamContext context_;
  ClientState& client_ = context_.client;
  const wire::StreamHello hello_;
  InputSpan span_{hello_};
  Framer framer_{context_, hello_.place};
  StateRecorder recorder_{context_, span_, framer_.header()};
  std::unique_ptr<Resumption> resumption_;
  Current current_;

  // This node may have run a write or a command of its own before this position.
  std::uint64_t acted_until_ = 0;
  std::optional<std::uint64_t> attempt_;  // the request of a blocking write, until it finds nothing
  bool has_checked_epoch_ = false;
  Bytes tag_;  // reused to avoid allocations
};

}  // namespace kvcluster::frontend
